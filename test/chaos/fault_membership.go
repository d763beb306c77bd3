package main

// Membership changes run concurrently with the episode's other faults. Each step is retried until the member list
// shows its effect, because a request that timed out may or may not have been applied.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// injectReplacement simulates a lost machine.
func injectReplacement(f *fault) error {
	kill(f.targets[0])
	return f.replace(f.targets[0], 0)
}

// injectRemoval removes a running member, runs with the smaller cluster, and adds a new member.
func injectRemoval(f *fault) error { return f.replace(f.targets[0], f.hold/2) }

// replace removes m, erases its data, waits, and adds it again as a learner or directly as a voter. With --join,
// the machine adds itself.
func (f *fault) replace(m *member, pause time.Duration) error {
	m.allowExit(f.name) // a removed member exits, and so does a new one that reaches no peer
	asLearner := f.rng.IntN(3) > 0
	err := f.reconcile(m, "remove", func(ctx context.Context, via *clientv3.Client, entry *pb.Member, _ string) error {
		if entry == nil {
			return nil
		}
		_, err := via.MemberRemove(ctx, entry.ID)
		return err
	})
	if err != nil {
		return err
	}
	time.Sleep(pause)
	if err := m.erase(); err != nil {
		return err
	}
	if f.cluster.cfg.isProduction {
		return f.reconcile(m, "join", func(_ context.Context, _ *clientv3.Client, entry *pb.Member, _ string) error {
			if entry == nil || entry.IsLearner {
				return errors.Join(m.start(), errors.New("it is not a voter"))
			}
			return nil
		})
	}
	err = f.reconcile(m, "add", func(ctx context.Context, via *clientv3.Client, entry *pb.Member, _ string) (err error) {
		if entry == nil && asLearner {
			_, err = via.MemberAddAsLearner(ctx, []string{m.peerURL()})
		} else if entry == nil {
			_, err = via.MemberAdd(ctx, []string{m.peerURL()})
		}
		return err
	})
	if err != nil {
		return err
	}
	return f.reconcile(m, "promote", func(ctx context.Context, via *clientv3.Client, entry *pb.Member, peers string) error {
		if entry == nil {
			return errors.New("the added member is not in the member list")
		}
		m.setBootstrap("existing", peers)
		err := m.start()
		if err == nil && entry.IsLearner {
			_, err = via.MemberPromote(ctx, entry.ID)
		}
		return err
	})
}

// A membershipStep receives the member's entry in the current list, or nil, and that list as --initial-cluster.
type membershipStep func(ctx context.Context, via *clientv3.Client, entry *pb.Member, peers string) error

// reconcile retries a step through the other members in turn.
func (f *fault) reconcile(m *member, action string, step membershipStep) error {
	others, attempt := f.cluster.except(m), 0
	err := eventually(func(ctx context.Context) error {
		attempt++
		for _, other := range others {
			if err := other.restartAfterExit(); err != nil { // the change needs a quorum
				return err
			}
		}
		via := others[attempt%len(others)].admin
		list, err := via.MemberList(ctx)
		if err != nil {
			return err
		}
		var entry *pb.Member
		var peers []string
		for _, machine := range f.cluster.members {
			for _, listed := range list.Members {
				if slices.Contains(listed.PeerURLs, machine.peerURL()) {
					peers = append(peers, machine.name+"="+machine.peerURL())
					if machine == m {
						entry = listed
					}
				}
			}
		}
		return step(ctx, via, entry, strings.Join(peers, ","))
	})
	if err != nil {
		return fmt.Errorf("cannot %s %s: %w", action, m.name, err)
	}
	return nil
}
