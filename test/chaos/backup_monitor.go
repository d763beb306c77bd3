package main

// The backup monitor polls `backup status` through every Cairn member. Whenever the status through one member has been
// green for three intervals, it copies the repository and restores `latest` from the copy. checkBackup judges the result.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	greenIntervals = 3
	statusGreen    = "green"
	statusFailed   = "no answer"
)

// A backupStatus is the output of `cairnctl backup status -w json`.
type backupStatus struct {
	Revision int64
	AgeMs    int64  `json:"age_ms"`
	Uploader string `json:"shipper"`
	Findings []struct{ Problem string }
}

// backupStatus returns the status through m, and statusGreen, statusFailed or the name of the most severe problem.
func (c *cluster) backupStatus(m *member) (status backupStatus, outcome string) {
	output, err := c.cairnctl(m, adminTimeout, "backup", "status", "-w", "json")
	_, object, _ := strings.Cut(output, `{"store"`) // warnings may precede it
	switch {
	case json.NewDecoder(strings.NewReader(`{"store"`+object)).Decode(&status) != nil:
		return status, statusFailed
	case err == nil:
		return status, statusGreen
	case len(status.Findings) > 0:
		return status, status.Findings[0].Problem
	}
	return status, statusFailed
}

// A greenStretch measures for how long consecutive polls have been green. A member evaluates a poll at an unknown moment
// between its start and its end, so the stretch lasts from the end of the first poll to the start of the last.
type greenStretch struct {
	isGreen         bool
	since, lastSent time.Duration
}

// add returns the stretch's length after a poll. The stretch also restarts if the status may have been unobserved for
// longer than maxGap.
func (s *greenStretch) add(poll span, isGreen bool, maxGap time.Duration) time.Duration {
	if !isGreen || !s.isGreen || poll.To-s.lastSent > maxGap {
		s.since = poll.To
	}
	s.isGreen, s.lastSent = isGreen, poll.From
	return max(0, poll.From-s.since)
}

type backupMonitor struct {
	cluster    *cluster
	repository *os.Root     // follows the directory when a fault renames it
	lastPoll   atomic.Int64 // time.Duration: the start of the poll that caused the last restore

	restoring sync.Mutex
	keys      map[string]cell // of the last successful restore
}

func newBackupMonitor(c *cluster) (*backupMonitor, error) {
	repository, err := os.OpenRoot(c.repositoryDir())
	return &backupMonitor{cluster: c, repository: repository}, err
}

// poll follows the status through one member. Each member has its own stretch, because an operator may ask only that
// member, and because the rule must also be checked while another member is down.
func (b *backupMonitor) poll(ctx context.Context, m *member) {
	cfg, clock := b.cluster.cfg, b.cluster.history
	var stretch greenStretch
	var restores sync.WaitGroup
	defer restores.Wait()
	for sleep(ctx, cfg.backupInterval/4) {
		sent := clock.now()
		status, outcome := b.cluster.backupStatus(m)
		green := stretch.add(span{sent, clock.now()}, outcome == statusGreen, 2*cfg.backupInterval)
		clock.update(func(h *history) { h.Backup.Polls[outcome]++ })
		if outcome == "unverified" && cfg.isProduction && b.restoring.TryLock() {
			restores.Go(func() {
				defer b.restoring.Unlock()
				// The members have too little memory to verify the backup, so follow their advice.
				command(append([]string{"timeout", fmt.Sprint(scanTimeout.Seconds()), cfg.program("cairnctl"), "backup", "check",
					s3URL, "--file=" + workDir + "/check.db"}, backupKeyFlags...)...)
				sleep(ctx, cfg.backupWindow())
			})
		}
		isDue := sent-time.Duration(b.lastPoll.Load()) >= cfg.restoreInterval()
		if green >= cfg.backupWindow() && isDue && b.restoring.TryLock() {
			restores.Go(func() {
				defer b.restoring.Unlock()
				b.restore(greenRestore{Member: m.name, PolledAt: sent, GreenFor: green, Status: status})
				b.lastPoll.Store(int64(sent))
			})
		}
	}
}

// awaitRestore waits until a poll that starts from now on has caused a restore, or until the limit. It does not fail,
// because some findings last until an operator acts.
func (b *backupMonitor) awaitRestore(limit time.Duration) {
	start := b.cluster.history.now()
	retry(limit, func() error {
		if time.Duration(b.lastPoll.Load()) < start {
			return errors.New("no restore")
		}
		return nil
	})
}

// restore uses a copy, because a restore writes a reservation into the repository, and because the copy ends the
// rule's window earlier.
func (b *backupMonitor) restore(g greenRestore) {
	dir := filepath.Join(workDir, "repository-copy")
	defer os.RemoveAll(dir)
	err := copyRepository(b.repository.FS(), dir)
	g.CopiedAt = b.cluster.history.now()
	if err != nil {
		g.Error = "cannot copy the repository: " + err.Error()
	} else if r := restoreBackup(b.cluster, "file://"+dir, "latest"); r.Error != "" {
		g.Error = r.Error
	} else {
		g.Facts, g.ChangedKeys = r.Facts, changedKeys(b.keys, r.Keys)
		b.keys = r.Keys
	}
	b.cluster.history.update(func(h *history) { h.Backup.Restores = append(h.Backup.Restores, g) })
}

func changedKeys(before, after map[string]cell) map[string]cell {
	changed := maps.Clone(after)
	for key, c := range before {
		if changed[key] = after[key]; after[key] == c {
			delete(changed, key)
		}
	}
	return changed
}

// copyRepository copies the objects that the repository held at one moment. A listing is not atomic and could contain a
// segment without its predecessor, so the copy is complete only when a new listing equals it. Objects are immutable.
// Hard links would need a write to the repository's disk, which may be full or frozen.
func copyRepository(repository fs.FS, dir string) error {
	var copied []string
	for deadline := time.Now().Add(hangTimeout); time.Now().Before(deadline); {
		var listed []string
		err := fs.WalkDir(repository, ".", func(path string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				listed = append(listed, path)
			}
			return err
		})
		if err == nil && slices.Equal(listed, copied) {
			return nil
		}
		for _, path := range copied {
			if !slices.Contains(listed, path) {
				os.Remove(filepath.Join(dir, path))
			}
		}
		copied = slices.DeleteFunc(listed, func(path string) bool {
			return copyObject(repository, path, filepath.Join(dir, path)) != nil // deleted since the listing
		})
	}
	return fmt.Errorf("no two listings were equal within %v", hangTimeout)
}

// copyObject keeps the modification time, which is the repository's clock. It skips an object that is already copied.
func copyObject(repository fs.FS, path, to string) error {
	info, err := fs.Stat(repository, path)
	if err != nil {
		return err
	}
	if existing, err := os.Stat(to); err == nil && existing.Size() == info.Size() {
		return nil
	}
	content, err := fs.ReadFile(repository, path)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, content, 0o600),
		os.Chtimes(to, info.ModTime(), info.ModTime()))
}
