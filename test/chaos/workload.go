package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	kvClientsPerMember = 2

	staticKeysPerDir   = 25
	compactionInterval = 4 * time.Second
	revisionsKept      = 500
)

// A workload is the set of clients. Each client uses one member.
type workload struct {
	cluster  *cluster
	history  *recorder
	started  atomic.Int64   // key-value operations; selects the group of keys
	lastName atomic.Int64   // numbers the leases, users and roles
	backup   *backupMonitor // nil if the run does not check the backup rule

	// Set by faults.
	isQuiet      atomic.Bool // no client changes anything
	keepsHistory atomic.Bool // no compactions

	// Progress so far, for the waits after an episode.
	kvSuccesses, leaseSuccesses, lockSuccesses atomic.Int64
	watched                                    map[*member]*atomic.Int64 // highest revision received

	stopClients, stopWatchers, stopMonitor func()
}

// goroutines returns a function that starts a goroutine, and one that cancels all of them and waits.
func goroutines() (spawn func(func(context.Context)), stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	spawn = func(body func(context.Context)) { running.Go(func() { body(ctx) }) }
	return spawn, func() { cancel(); running.Wait() }
}

func startWorkload(c *cluster, backup *backupMonitor) *workload {
	w := &workload{cluster: c, history: c.history, backup: backup, watched: map[*member]*atomic.Int64{}}
	for _, m := range c.members {
		w.watched[m] = &atomic.Int64{}
	}
	var spawnClient, spawnWatcher, spawnMonitor func(func(context.Context))
	spawnClient, w.stopClients = goroutines()
	spawnWatcher, w.stopWatchers = goroutines()
	spawnMonitor, w.stopMonitor = goroutines()
	stream := uint64(0)
	spawn := func(m *member, client func(context.Context, *member, *rand.Rand)) {
		stream++
		rng := rand.New(rand.NewPCG(c.cfg.seed, stream))
		spawnClient(func(ctx context.Context) { client(ctx, m, rng) })
	}
	for i, m := range c.members {
		spawnWatcher(func(ctx context.Context) { w.watch(ctx, m) })
		for j := range kvClientsPerMember {
			spawn(m, func(ctx context.Context, m *member, rng *rand.Rand) { w.runKV(ctx, m, rng, i*kvClientsPerMember+j) })
		}
		spawn(m, w.runSerializableReads)
		spawn(m, w.runLeases)
		spawn(m, w.runLocks)
		spawn(m, w.runContender)
	}
	if c.standby != nil {
		spawn(c.standby, w.runSerializableReads)
	}
	spawnClient(w.runCompactions)
	if backup != nil {
		for _, next := range []func() lifecycle{w.newAccount, w.newAccount, w.newKeylessLease, w.newKeylessLease} {
			spawn(nil, func(ctx context.Context, _ *member, rng *rand.Rand) { w.runLifecycles(ctx, rng, next) })
		}
		for _, m := range c.members {
			if !m.isEtcd {
				spawnMonitor(func(ctx context.Context) { backup.poll(ctx, m) })
			}
		}
	}
	return w
}

// pace waits for d, and then until the end of a quiet phase. It returns false if the context ended first.
func (w *workload) pace(ctx context.Context, d time.Duration) bool {
	for sleep(ctx, d) {
		if !w.isQuiet.Load() {
			return true
		}
		d = retryInterval
	}
	return false
}

func staticDirectory(number int) string { return fmt.Sprintf("%s%d/", staticPrefix, number) }

// staticShape returns the number of directories and the size of a value. In production, they exceed the memory limit.
func (c *config) staticShape() (directories, valueBytes int) {
	if c.isProduction {
		return 400, memoryLimitBytes * 9 / 8 / (400 * staticKeysPerDir)
	}
	return 40, 1000
}

// writeStaticKeys gives the database a tree of several levels and pages to corrupt. These keys never change.
func (w *workload) writeStaticKeys() error {
	directories, valueBytes := w.cluster.cfg.staticShape()
	for dir := range directories {
		var puts []clientv3.Op
		if dir == 0 {
			puts = append(puts, clientv3.OpPut(forgedKey, forgedValue))
		}
		for i := range staticKeysPerDir {
			key, word := fmt.Sprint(staticDirectory(dir), i), fmt.Sprintf("s%d.%d ", dir, i)
			puts = append(puts, clientv3.OpPut(key, strings.Repeat(word, valueBytes/len(word))))
		}
		err := eventually(func(ctx context.Context) error {
			_, err := w.cluster.members[0].client.Txn(ctx).Then(puts...).Commit()
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot write the static keys: %w", err)
		}
	}
	return nil
}

// request runs one request of the workload with its timeout.
func request[R any](ctx context.Context, call func(context.Context) (R, error)) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return call(ctx)
}

// jitter returns a random duration with this mean.
func jitter(rng *rand.Rand, mean time.Duration) time.Duration {
	return time.Duration(rng.Float64() * 2 * float64(mean))
}

// runSerializableReads reads without consensus. The result may be old, but must be the state at its revision.
func (w *workload) runSerializableReads(ctx context.Context, m *member, rng *rand.Rand) {
	for sleep(ctx, jitter(rng, 400*time.Millisecond)) {
		prefix := groupKeyPrefix(int(w.started.Load() / operationsPerGroup))
		if rng.IntN(2) == 0 {
			directories, _ := w.cluster.cfg.staticShape()
			prefix = staticDirectory(rng.IntN(directories))
		}
		request(ctx, func(ctx context.Context) (any, error) {
			return nil, w.readRange(ctx, m, prefix, clientv3.WithSerializable())
		})
	}
}

func (w *workload) readRange(ctx context.Context, m *member, prefix string, options ...clientv3.OpOption) error {
	response, err := m.client.Get(ctx, prefix, append(options, clientv3.WithPrefix())...)
	if err != nil {
		return err
	}
	read := rangeRead{Member: m.name, Prefix: prefix, Revision: response.Header.Revision, Keys: map[string]cell{}}
	for _, kv := range response.Kvs {
		read.Keys[string(kv.Key)] = cellOf(kv)
	}
	w.history.update(func(h *history) { h.Reads = append(h.Reads, read) })
	return nil
}

// runCompactions compacts only revisions that some watcher has received. Slow watchers are canceled, but all watchers
// together still record every revision.
func (w *workload) runCompactions(ctx context.Context) {
	for round, last := 0, int64(0); w.pace(ctx, compactionInterval); round++ {
		revision := int64(0)
		for _, watched := range w.watched {
			revision = max(revision, watched.Load()-revisionsKept)
		}
		if revision <= last || w.keepsHistory.Load() {
			continue
		}
		last = revision
		w.history.update(func(h *history) { h.Compactions = append(h.Compactions, revision) })
		via := w.cluster.members[round%len(w.cluster.members)].admin
		request(ctx, func(ctx context.Context) (any, error) { return via.Compact(ctx, revision) })
	}
}
