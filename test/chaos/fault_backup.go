package main

// These faults aim at the backup rule. Each lasts for longer than the rule's window, so that a status that wrongly stays
// green causes a restore.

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

const (
	backlogOutage     = 20 * time.Second
	backlogWrites     = 32
	backlogValueBytes = 256 << 10

	// quietTime exceeds the longest TTL of a lease with keys, whose expiry is a write.
	quietTime = 5 * time.Second
	// resyncTime is the time that a diverged member gets for its resync before it is restarted again.
	resyncTime = 20 * time.Second
)

// outlastWindow waits until a change that is made now must be in the backup, and then for the next restores.
func (f *fault) outlastWindow() {
	time.Sleep(f.cluster.cfg.backupWindow() + 2*f.cluster.cfg.backupInterval)
}

// quiet stops the clients that write, and waits until their last changes can be uploaded.
func (f *fault) quiet() (resume func()) {
	f.workload.isQuiet.Store(true)
	time.Sleep(quietTime + f.cluster.cfg.backupInterval)
	return func() { f.workload.isQuiet.Store(false) }
}

func (f *fault) anyMember() *member { return f.cluster.members[f.rng.IntN(len(f.cluster.members))] }

// run sends each step once, until one has an unknown outcome.
func (f *fault) run(steps []step) {
	for _, s := range steps {
		if !s(context.Background(), f.anyMember()) {
			return
		}
	}
}

// uploader returns the member that uploads the backup, or m1 if no member names one.
func (c *cluster) uploader() *member {
	for _, via := range c.withShims(c.members) {
		status, _ := c.backupStatus(via)
		if i := slices.IndexFunc(c.members, func(m *member) bool { return m.name == status.Uploader }); i >= 0 {
			return c.members[i]
		}
	}
	return c.members[0]
}

// injectIdle changes users and leases while no key changes. The order is random, because the upload of one change may
// carry the earlier ones with it.
func injectIdle(f *fault) error {
	w := f.workload
	oldAccount, oldLease, newAccount, newLease := w.newAccount(), w.newKeylessLease(), w.newAccount(), w.newKeylessLease()
	f.run(oldAccount.creations)
	f.run(oldLease.creations)
	resume := f.quiet()
	names := []string{"delete user", "revoke lease", "add user", "grant lease"}
	changes := [][]step{oldAccount.deletions, oldLease.deletions, newAccount.creations, newLease.creations}
	var order []string
	for _, i := range f.rng.Perm(len(changes)) {
		time.Sleep(jitter(f.rng, f.cluster.cfg.backupInterval/2))
		f.run(changes[i])
		order = append(order, names[i])
	}
	f.detail = strings.Join(order, ", ")
	f.outlastWindow()
	resume()
	f.run(newAccount.deletions)
	f.run(newLease.deletions)
	return nil
}

// injectFrozenUploader freezes the uploader's disk while it has nothing to write, so that it notices nothing. The
// clients then write through the other members.
func injectFrozenUploader(f *fault) error {
	resume := f.quiet()
	m := f.cluster.uploader()
	f.targets = []*member{m}
	err := m.disk.freeze()
	resume()
	f.outlastWindow()
	time.Sleep(f.hold)
	return errors.Join(err, m.disk.thaw())
}

// injectBacklog writes 8 MiB during an outage of the repository, and then replaces a user. Compactions stop, so the
// uploader must catch up through the change log instead of a new base backup.
func injectBacklog(f *fault) error {
	w := f.workload
	w.keepsHistory.Store(true)
	defer w.keepsHistory.Store(false)
	deleted, added := w.newAccount(), w.newAccount()
	f.run(deleted.creations)
	if err := f.cluster.hideRepository(); err != nil {
		return err
	}
	end, written := time.Now().Add(backlogOutage), 0
	for i := 0; i < backlogWrites && time.Now().Before(end); i++ {
		value := fmt.Appendf(nil, "backlog%d ", w.lastName.Add(1))
		for len(value) < backlogValueBytes {
			value = append(value, byte(f.rng.Uint32())) // incompressible
		}
		_, err := request(context.Background(), func(ctx context.Context) (any, error) {
			return f.anyMember().client.Put(ctx, backlogKey, string(value))
		})
		if err == nil {
			written += len(value)
		}
		time.Sleep(backlogOutage / 2 / backlogWrites)
	}
	f.detail = fmt.Sprintf("%d KiB written", written>>10)
	f.run(deleted.deletions)
	f.run(added.creations)
	time.Sleep(time.Until(end))
	err := f.cluster.unhideRepository()
	f.outlastWindow()
	f.run(added.deletions)
	return err
}

// injectDivergence gives one member a wrong value while a base backup is due, and resyncs that member after it has
// detected the divergence. No client reads that key during an episode, so all other checkers stay in force.
//
// The member is likely to upload the base backup. After a restart of all members, the follower with the lowest ID
// uploads, and a member that has missed writes cannot become the leader.
func injectDivergence(f *fault) error {
	c := f.cluster
	m, err := c.memberWithLowestID()
	if err != nil {
		return err
	}
	f.targets = []*member{m}
	f.workload.keepsHistory.Store(true) // members cannot be compared while they compact (docs/internals/integrity.md)
	defer f.workload.keepsHistory.Store(false)
	m.allowExit(f.name) // it exits if no peer can send a database
	resume := f.quiet() // a member that misses many writes receives a snapshot, which would replace the wrong value
	defer resume()
	kill(m)
	others := c.except(m)
	if err := errors.Join(forge(filepath.Join(m.dataDir(), "member/snap/db")), c.hideRepository()); err != nil {
		return err
	}
	err = f.workload.compactPastBackup(others[0])
	kill(others...)
	if err := errors.Join(err, c.unhideRepository(), startAll(c.members)); err != nil {
		return err
	}
	time.Sleep(quietTime)
	f.detail = "uploader " + c.uploader().name
	resume()
	return c.resync(m)
}

func (c *cluster) memberWithLowestID() (lowest *member, err error) {
	err = eventually(func(ctx context.Context) error {
		list, err := c.members[0].admin.MemberList(ctx)
		if err != nil {
			return err
		}
		entry := list.Members[0]
		for _, other := range list.Members {
			if other.ID < entry.ID {
				entry = other
			}
		}
		lowest = c.members[slices.IndexFunc(c.members, func(m *member) bool { return m.peerURL() == entry.PeerURLs[0] })]
		return nil
	})
	return lowest, err
}

// forge changes forgedValue in a database file.
func forge(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if !bytes.Contains(content, []byte(forgedValue)) {
		return fmt.Errorf("%s does not contain the value of %s", path, forgedKey)
	}
	return os.WriteFile(path, bytes.ReplaceAll(content, []byte(forgedValue), forgery()), 0o600)
}

// forgery adds the generator polynomial to forgedValue, so every CRC32C stays valid.
func forgery() []byte {
	forged := []byte(forgedValue)
	for i, b := range []byte{0xf1, 0x76, 0xec, 0x05, 0x01} {
		forged[len(forged)-5+i] ^= b
	}
	return forged
}

// compactPastBackup compacts revisions that the unavailable repository lacks. The gap makes a base backup due.
func (w *workload) compactPastBackup(via *member) error {
	var revision int64
	for range 3 {
		err := eventually(func(ctx context.Context) error {
			response, err := via.client.Put(ctx, barrierKey, via.name)
			if err == nil {
				revision = response.Header.Revision
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return eventually(func(ctx context.Context) error {
		if w.watched[via].Load() < revision {
			return fmt.Errorf("the watch on %s has not received revision %d", via.name, revision)
		}
		w.history.update(func(h *history) { h.Compactions = append(h.Compactions, revision) })
		if _, err := via.admin.Compact(ctx, revision); err != nil && !strings.Contains(err.Error(), "compacted") {
			return err
		}
		return nil
	})
}

// reportsDivergence asks doctor, because a diverged member closes the connections of etcd's client.
func (c *cluster) reportsDivergence(m *member) bool {
	output, _ := c.cairnctl(m, scanTimeout, "doctor", "-w", "json") // any finding makes it fail
	return strings.Contains(output, `"data_diverged"`)
}

// resync restarts a member after it has detected its divergence, and returns when it serves the correct value.
func (c *cluster) resync(m *member) error {
	var restarted time.Time
	return retry(3*hangTimeout, func() error { // for the last compaction, a pass of the check and the resync
		ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
		defer cancel()
		// Get would retry a closed connection until its deadline.
		response, err := pb.NewKVClient(m.admin.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte(forgedKey), Serializable: true})
		switch {
		case err == nil && len(response.Kvs) == 1 && string(response.Kvs[0].Value) == forgedValue:
			return nil
		case err == nil:
			return fmt.Errorf("%s does not detect its divergence", m.name)
		case time.Since(restarted) > resyncTime && c.reportsDivergence(m):
			kill(m)
			restarted = time.Now()
		}
		return errors.Join(fmt.Errorf("%s is not resynced: %w", m.name, err), m.start())
	})
}

// injectStartInThePast restarts the targets with a clock that is an hour behind, and corrects it a few seconds later.
func injectStartInThePast(f *fault) error {
	f.targets = f.cluster.withShims(f.targets)
	kill(f.targets...)
	f.hold = max(f.hold, 4*time.Second)
	return f.holdOn(func(m *member) error { m.shim.setClock(-time.Hour); return m.start() }, resetClock)
}

// injectClockSkew uses an offset that is small enough to look like a delay.
func injectClockSkew(f *fault) error {
	f.targets = f.cluster.withShims(f.targets)
	f.hold += f.cluster.cfg.backupWindow()
	return f.holdOn(func(m *member) error { m.shim.setClock(-1800 * time.Millisecond); return nil }, resetClock)
}
