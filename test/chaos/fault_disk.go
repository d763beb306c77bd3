package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func injectFrozenDisk(f *fault) error {
	return f.holdOn(func(m *member) error { return m.disk.freeze() }, func(m *member) error { return m.disk.thaw() })
}

func injectFullDisk(f *fault) error {
	fill := func(m *member) error {
		m.allowExit(f.name)
		return m.disk.fill()
	}
	return f.holdOn(fill, func(m *member) error { return m.disk.free() })
}

func injectMissingRepository(f *fault) error {
	return f.holdOnRepository(f.cluster.hideRepository, f.cluster.unhideRepository)
}

func injectFullRepository(f *fault) error {
	return f.holdOnRepository(f.cluster.repository.fill, f.cluster.repository.free)
}

func injectFrozenRepository(f *fault) error {
	return f.holdOnRepository(f.cluster.repository.freeze, f.cluster.repository.thaw)
}

// holdOnRepository holds an outage twice as long as other faults, so that compactions can overtake the backup.
func (f *fault) holdOnRepository(apply, revert func() error) error {
	if err := apply(); err != nil {
		return err
	}
	time.Sleep(2 * f.hold)
	return revert()
}

// injectCorruptDatabase damages the database file of a running or a stopped member, which must repair it. The member
// restarts in both cases. The hashes after the episode read all keys, so no corrupt record is left for later episodes.
func injectCorruptDatabase(f *fault) error {
	m := f.targets[0]
	m.allowExit(f.name) // it exits if no peer can send a database
	m.hasCorruptPages.Store(true)
	isRunning := f.rng.IntN(2) == 0
	if !isRunning {
		kill(m)
	}
	err := f.corruptPages(filepath.Join(m.dataDir(), "member/snap/db"))
	if isRunning {
		f.detail += " while running"
	}
	time.Sleep(f.hold)
	kill(m)
	return errors.Join(err, m.start())
}

// restartIfUnrepaired follows the member's advice for a page that no peer can supply, such as a branch page.
func restartIfUnrepaired(ctx context.Context, m *member) error {
	if !m.hasCorruptPages.Load() {
		return nil
	}
	status, err := m.maintenance().Status(ctx, &pb.StatusRequest{})
	if err != nil || !strings.Contains(strings.Join(status.Errors, " "), "could not be repaired") {
		return err
	}
	kill(m)
	return m.start()
}

// corruptPages flips bits in, zeroes, or misdirects a number of random pages.
func (f *fault) corruptPages(path string) error {
	const pageBytes = 4096
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	written := len(bytes.TrimRight(content, "\x00")) // the rest is preallocated
	pages, count := max(1, written/pageBytes), 1+f.rng.IntN(40)
	method := []string{"bit flip", "zeroed page", "misdirected write"}[f.rng.IntN(3)]
	f.detail = fmt.Sprintf("%s in %d of %d pages", method, count, pages)
	for range count {
		target := f.rng.IntN(pages) * pageBytes
		switch method {
		case "bit flip":
			target += f.rng.IntN(pageBytes)
			_, err = file.WriteAt([]byte{content[target] ^ 1<<f.rng.IntN(8)}, int64(target))
		case "zeroed page":
			_, err = file.WriteAt(make([]byte, pageBytes), int64(target))
		default:
			_, err = file.WriteAt(content[f.rng.IntN(pages)*pageBytes:][:pageBytes], int64(target))
		}
		if err != nil {
			return err
		}
	}
	return file.Sync()
}

// injectCorruptWAL changes a key inside a WAL record. The member may refuse to start, and must not serve that key. A
// WAL cannot be repaired, so the member is then replaced.
//
// The record's frame stays intact. In the last write, or in the WAL of an etcd member, a damaged frame looks like a torn
// write, and the following entries are dropped.
func injectCorruptWAL(f *fault) error {
	m := f.targets[0]
	m.allowExit(f.name)
	kill(m)
	if err := f.corruptRecord(filepath.Join(m.dataDir(), "member/wal")); err != nil {
		return err
	}
	if err := m.start(); err != nil {
		return err
	}
	time.Sleep(f.hold)
	kill(m)
	return f.replace(m, 0)
}

func (f *fault) corruptRecord(walDir string) error {
	segments, _ := filepath.Glob(filepath.Join(walDir, "*.wal"))
	for _, path := range slices.Backward(segments) {
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		last := bytes.LastIndex(content, []byte(rootPrefix))
		if last < 0 {
			continue
		}
		from := max(0, last-f.rng.IntN(1<<20))
		offset := from + bytes.Index(content[from:], []byte(rootPrefix)) + len(rootPrefix)
		f.detail = fmt.Sprintf("byte %d of %s", offset, filepath.Base(path))
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = file.WriteAt([]byte{content[offset] ^ 1}, int64(offset))
		return errors.Join(err, file.Sync(), file.Close())
	}
	return fmt.Errorf("%s has no record to corrupt", walDir)
}
