package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// operationsBetweenEpisodes is the number of key-value operations that must succeed after each recovery.
const operationsBetweenEpisodes = 100

// runTest runs the whole test inside the sandbox and returns the exit status.
func runTest(cfg *config) int {
	kinds, omitted := selectFaults(cfg)
	versions, err := serverVersions(cfg)
	if err != nil {
		fatal(exitUsage, err)
	}
	r := &recorder{start: time.Now(), history: history{Title: cfg.String(), Versions: versions, Omitted: omitted,
		Facts: initialFacts()}}
	c, err := newCluster(cfg, r)
	if err != nil {
		fatal(exitUnsupported, fmt.Errorf("cannot create the test's network and disks: %w", err))
	}
	if err := c.start(); err != nil {
		fatal(exitFail, fmt.Errorf("cannot start the cluster: %w. The logs are in %s", err, cfg.out))
	}
	for _, kind := range kinds {
		if kind.probe != nil {
			if err := kind.probe(c); err != nil {
				fatal(exitUnsupported, fmt.Errorf("cannot inject %s: %w. Use -skip to run without it", kind.name, err))
			}
		}
	}

	var backup *backupMonitor
	if cfg.hasCairn() {
		r.history.Backup = &backupHistory{MaxAge: cfg.backupWindow() + cfg.backupSlack, Polls: map[string]int{}}
		if backup, err = newBackupMonitor(c); err != nil {
			fatal(exitFail, err)
		}
	}
	w := startWorkload(c, backup)
	err = w.exercise(newScheduler(cfg.seed, cfg.members, kinds))
	w.stopClients()
	if err == nil {
		err = w.finish()
	}
	w.stopMonitor()
	w.stopWatchers()
	thawAllDisks()
	kill(c.machines()...)
	h := &r.history
	h.Duration = r.now()
	for _, m := range c.members {
		starts, logErr := m.loggedStarts()
		h.Starts, err = append(h.Starts, starts...), errors.Join(err, logErr)
	}
	if err != nil {
		h.Aborts = append(h.Aborts, err.Error())
	} else if cfg.hasCairn() {
		h.Restores = append(h.Restores, restoreBackups(c, h.FinalRevision)...)
		if cfg.isProduction {
			h.Restores = append(h.Restores, c.restoreCluster(h.FinalRevision)...)
		}
	}
	for _, m := range c.machines() {
		if err := m.loggedCrash(); err != nil {
			h.Aborts = append(h.Aborts, err.Error())
		}
	}
	if err := h.save(filepath.Join(cfg.out, "history.json.gz")); err != nil {
		fatal(exitFail, err)
	}
	status := report(h, cfg.out, cfg.selfTest)
	if status != exitPass {
		if _, err := command("cp", "-a", "--sparse=always", mountsDir, filepath.Join(cfg.out, "disks")); err != nil {
			fmt.Fprintln(os.Stderr, "chaos: cannot keep the disks:", err)
		}
	}
	return status
}

func serverVersions(cfg *config) (versions []string, err error) {
	for _, program := range []struct {
		path   string
		isUsed bool
	}{{cfg.program("cairn"), cfg.hasCairn()}, {cfg.etcd, cfg.etcdMembers > 0}} {
		if program.isUsed {
			output, err := command(program.path, "--version")
			if err != nil {
				return nil, err
			}
			versions = append(versions, strings.ReplaceAll(strings.TrimSpace(output), "\n", "; "))
		}
	}
	return versions, nil
}

// exercise runs episodes until the configured duration has passed.
func (w *workload) exercise(s *scheduler) error {
	if err := errors.Join(w.writeStaticKeys(), w.awaitRecovery()); err != nil {
		return fmt.Errorf("before the first fault: %w", err)
	}
	end := w.history.now() + w.cluster.cfg.duration
	for number := 1; number == 1 || w.history.now() < end; number++ {
		episode := s.nextEpisode()
		if !w.cluster.cfg.isProduction && slices.ContainsFunc(episode, func(f plannedFault) bool { return f.kind.needsJoin }) {
			if err := w.enableJoin(); err != nil {
				return fmt.Errorf("before episode %d: %w", number, err)
			}
		}
		if err := w.runEpisode(number, episode); err != nil {
			return fmt.Errorf("in episode %d: %w", number, err)
		}
		if err := w.awaitRecovery(); err != nil {
			return fmt.Errorf("after episode %d: %w", number, err)
		}
		if slices.ContainsFunc(episode, func(f plannedFault) bool { return f.kind.awaitsRestore }) {
			w.backup.awaitRestore(3 * w.cluster.cfg.backupWindow())
		}
	}
	return errors.Join(awaitIncrease("lease", &w.leaseSuccesses, 1), awaitIncrease("lock", &w.lockSuccesses, 2))
}

// runEpisode returns when all of its faults are healed.
func (w *workload) runEpisode(number int, episode []plannedFault) error {
	c := w.cluster
	leader := c.leader()
	errs := make([]error, len(episode))
	var running sync.WaitGroup
	for i, planned := range episode {
		f := &fault{cluster: c, workload: w, name: planned.kind.name, hold: planned.hold,
			rng: rand.New(rand.NewPCG(planned.seed, 0))}
		for _, rank := range planned.ranks {
			f.targets = append(f.targets, c.members[(leader+rank)%len(c.members)])
		}
		running.Go(func() {
			time.Sleep(planned.delay)
			record := faultRecord{Episode: number, Name: f.name, Start: c.history.now()}
			c.annotateLogs("begin " + f.name + " " + names(f.targets))
			if err := planned.kind.inject(f); err != nil {
				errs[i] = fmt.Errorf("%s: %w", f.name, err)
			}
			c.annotateLogs("end " + f.name)
			record.Targets, record.Detail, record.End = names(f.targets), f.detail, c.history.now()
			c.history.update(func(h *history) { h.Faults = append(h.Faults, record) })
			fmt.Println(record)
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func (c *cluster) annotateLogs(text string) {
	for _, m := range c.machines() {
		m.annotateLog(text)
	}
}

// awaitRecovery requires progress from every member, every watcher and the clients, and records the members' hashes.
func (w *workload) awaitRecovery() error {
	if _, err := w.barrier(); err != nil {
		return err
	}
	if err := awaitIncrease("key-value", &w.kvSuccesses, operationsBetweenEpisodes); err != nil {
		return err
	}
	for _, m := range w.cluster.members {
		m.allowExit("")
	}
	return w.recordHashes()
}

// barrier writes through every member and waits until every watcher has received the last write. It returns that
// revision. Like a service manager, it restarts members that have exited.
func (w *workload) barrier() (revision int64, err error) {
	for _, m := range w.cluster.members {
		err := eventually(func(ctx context.Context) error {
			if err := startAll(w.cluster.members); err != nil {
				return err
			}
			response, err := m.client.Put(ctx, barrierKey, m.name)
			if err == nil {
				revision = response.Header.Revision
			}
			return err
		})
		if err != nil {
			return 0, fmt.Errorf("no write through %s succeeds: %w", m.name, err)
		}
	}
	return revision, retry(hangTimeout, func() error {
		for m, watched := range w.watched {
			if watched.Load() < revision {
				return errors.Join(startAll(w.cluster.members),
					fmt.Errorf("the watch on %s is stuck at revision %d of %d", m.name, watched.Load(), revision))
			}
		}
		return nil
	})
}

func awaitIncrease(name string, counter *atomic.Int64, amount int64) error {
	goal := counter.Load() + amount
	return retry(hangTimeout, func() error {
		if counter.Load() < goal {
			return fmt.Errorf("the %s clients make no progress", name)
		}
		return nil
	})
}

// recordHashes gets HashKV at one revision from all members. Hashes are comparable only after the same compaction.
func (w *workload) recordHashes() error {
	w.keepsHistory.Store(true)
	defer w.keepsHistory.Store(false)
	return eventuallyWithin(scanTimeout, func(ctx context.Context) error {
		var hashes []memberHash
		var revision, compacted int64
		for i, m := range w.cluster.members {
			// The linearizable read waits until the member has applied the revision.
			read, err := m.admin.Get(ctx, barrierKey)
			if err != nil {
				return errors.Join(fmt.Errorf("read from %s: %w", m.name, err), startAll(w.cluster.members))
			}
			if i == 0 {
				revision = read.Header.Revision
			}
			response, err := m.maintenance().HashKV(ctx, &pb.HashKVRequest{Revision: revision})
			if err != nil {
				return errors.Join(fmt.Errorf("HashKV of %s: %w", m.name, err), restartIfUnrepaired(ctx, m))
			}
			m.hasCorruptPages.Store(false)
			if i > 0 && response.CompactRevision != compacted {
				return fmt.Errorf("%s is compacted at %d, and m1 at %d", m.name, response.CompactRevision, compacted)
			}
			compacted = response.CompactRevision
			hashes = append(hashes, memberHash{Member: m.name, Revision: revision, Hash: response.Hash})
		}
		w.history.update(func(h *history) { h.Hashes = append(h.Hashes, hashes) })
		return nil
	})
}

// finish lets the leases expire and records the final state. The clients have stopped, and the watchers still run.
func (w *workload) finish() error {
	c := w.cluster
	// The lease checker reports the keys that remain.
	eventually(func(ctx context.Context) error {
		for _, prefix := range []string{leasePrefix, lockName} {
			response, err := c.members[0].admin.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
			if err != nil || response.Count > 0 {
				return errors.New("leases remain")
			}
		}
		return nil
	})
	if c.standby != nil {
		if err := w.checkStandby(rootPrefix); err != nil {
			return err
		}
	}
	revision, err := w.barrier()
	if err != nil {
		return err
	}
	for _, m := range c.members {
		if err := eventuallyWithin(scanTimeout, func(ctx context.Context) error { return w.readRange(ctx, m, rootPrefix) }); err != nil {
			return fmt.Errorf("final read from %s: %w", m.name, err)
		}
	}
	if w.backup != nil { // before awaitBackup, which requests an upload
		limit := 3 * c.cfg.backupWindow()
		if w.backup.lastPoll.Load() == 0 {
			limit = hangTimeout // the checker needs at least one restore
		}
		w.backup.awaitRestore(limit)
		w.stopMonitor()
	}
	if err := errors.Join(w.recordHashes(), recordSnapshot(c, revision), awaitBackup(c)); err != nil {
		return err
	}
	w.history.update(func(h *history) { h.FinalRevision = revision })
	_, err = w.barrier() // the watchers must have received everything that the reads and the backup contain
	return err
}

func names(members []*member) string {
	var list []string
	for _, m := range members {
		list = append(list, m.name)
	}
	return strings.Join(list, ",")
}
