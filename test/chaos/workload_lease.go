package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

const lockTTLSeconds = 3

// runLeases attaches two keys to a lease and renews it for a while. It revokes every third lease and lets the others
// expire.
func (w *workload) runLeases(ctx context.Context, m *member, rng *rand.Rand) {
	for count := 1; w.pace(ctx, jitter(rng, 200*time.Millisecond)); {
		ttlSeconds := 2 + rng.Int64N(3)
		l := lease{RenewedAt: w.history.now(), TTL: time.Duration(ttlSeconds) * time.Second}
		id, err := w.grant(ctx, m, ttlSeconds)
		if err != nil {
			continue
		}
		var puts []clientv3.Op
		for _, suffix := range []string{"a", "b"} {
			key := fmt.Sprintf("%s%x/%s", leasePrefix, id, suffix)
			l.Keys, puts = append(l.Keys, key), append(puts, clientv3.OpPut(key, "", clientv3.WithLease(id)))
		}
		_, err = request(ctx, func(ctx context.Context) (any, error) { return m.client.Txn(ctx).Then(puts...).Commit() })
		if err == nil {
			w.leaseSuccesses.Add(1)
			w.renew(ctx, m, rng, id, &l)
			if count%3 == 0 {
				l.RevokedAt = w.history.now()
				w.revoke(ctx, m, id)
			}
			count++
		}
		w.history.update(func(h *history) { h.Leases = append(h.Leases, l) })
	}
}

func (w *workload) renew(ctx context.Context, m *member, rng *rand.Rand, id clientv3.LeaseID, l *lease) {
	for renewals := rng.IntN(8); renewals > 0 && sleep(ctx, jitter(rng, l.TTL/5)) && !w.isQuiet.Load(); renewals-- {
		sent := w.history.now()
		_, err := request(ctx, func(ctx context.Context) (any, error) { return m.client.KeepAliveOnce(ctx, id) })
		if err == nil {
			l.RenewedAt = sent
		}
	}
}

// runLocks competes for one lock through the server's Lock service, with a new lease for each attempt.
func (w *workload) runLocks(ctx context.Context, m *member, rng *rand.Rand) {
	locks := v3lockpb.NewLockClient(m.client.ActiveConnection())
	for w.pace(ctx, jitter(rng, 500*time.Millisecond)) {
		id, err := w.grant(ctx, m, lockTTLSeconds)
		if err != nil {
			continue
		}
		locked, err := request(ctx, func(ctx context.Context) (*v3lockpb.LockResponse, error) {
			return locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(lockName), Lease: int64(id)})
		})
		if err == nil {
			w.updateProtectedKey(ctx, m, rng, locked)
			request(ctx, func(ctx context.Context) (any, error) {
				return locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: locked.Key})
			})
		}
		w.revoke(ctx, m, id)
	}
}

// runContender competes with Lock and Campaign in one queue. A third of its leases end while the call may be waiting.
func (w *workload) runContender(ctx context.Context, m *member, rng *rand.Rand) {
	for w.pace(ctx, jitter(rng, 100*time.Millisecond)) {
		id, err := w.grant(ctx, m, lockTTLSeconds)
		if err != nil {
			continue
		}
		dropOut := time.AfterFunc(jitter(rng, 20*time.Millisecond), func() {
			w.revoke(ctx, m, id)
			w.history.update(func(h *history) { h.Dropouts++ })
		})
		if rng.IntN(3) != 0 {
			dropOut.Stop()
		}
		isCampaign := rng.IntN(2) == 0 && !m.isEtcd // etcd lets a candidate without a key win
		key, err := request(ctx, func(ctx context.Context) ([]byte, error) { return contend(ctx, m, id, isCampaign) })
		dropOut.Stop()
		if err == nil {
			read, err := request(ctx, func(ctx context.Context) (*clientv3.GetResponse, error) { return m.client.Get(ctx, string(key)) })
			if err == nil {
				w.history.update(func(h *history) { h.Wins = append(h.Wins, win{string(key), read.Header.Revision}) })
			}
			sleep(ctx, jitter(rng, 200*time.Millisecond))
		}
		w.revoke(ctx, m, id)
	}
}

func contend(ctx context.Context, m *member, id clientv3.LeaseID, isCampaign bool) ([]byte, error) {
	connection, name := m.client.ActiveConnection(), []byte(queueName)
	if isCampaign {
		won, err := v3electionpb.NewElectionClient(connection).Campaign(ctx, &v3electionpb.CampaignRequest{Name: name, Lease: int64(id)})
		return won.GetLeader().GetKey(), err
	}
	locked, err := v3lockpb.NewLockClient(connection).Lock(ctx, &v3lockpb.LockRequest{Name: name, Lease: int64(id)})
	return locked.GetKey(), err
}

// updateProtectedKey reads, waits and writes. The write is conditional only on the lock key, which is the fencing that
// a holder needs because its lease may expire at any time.
func (w *workload) updateProtectedKey(ctx context.Context, m *member, rng *rand.Rand, locked *v3lockpb.LockResponse) {
	hold := lockHold{Key: string(locked.Key), Revision: locked.Header.Revision}
	defer w.history.update(func(h *history) { h.Locks = append(h.Locks, hold) })
	read, err := request(ctx, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return m.client.Get(ctx, protectedKey)
	})
	if err != nil {
		return
	}
	if len(read.Kvs) > 0 {
		hold.ReadMod = read.Kvs[0].ModRevision
	}
	sleep(ctx, jitter(rng, 100*time.Millisecond))
	written, err := request(ctx, func(ctx context.Context) (*clientv3.TxnResponse, error) {
		return m.client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(hold.Key), ">", 0)).
			Then(clientv3.OpPut(protectedKey, hold.Key)).Commit()
	})
	if err == nil && written.Succeeded {
		hold.WriteRevision = written.Header.Revision
		w.lockSuccesses.Add(1)
	}
}
