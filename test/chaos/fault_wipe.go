package main

// The fault wipe erases a member, which must then replace itself through --join. The test sends no membership change.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// interruptions are the faults that hit the leader or the joining machine during a replacement.
var interruptions = []faultKind{
	{name: "kill", inject: injectKill},
	{name: "power-cut", inject: injectPowerCut},
	{name: "partition-drop", inject: partition(drop)},
	{name: "partition-reject", inject: partition(reject)},
}

// enableJoin restarts the members that run without --join. Founders and members that the test has added cannot have
// that flag at their first start.
func (w *workload) enableJoin() error {
	var entries []string
	c := w.cluster
	for _, m := range c.members {
		entries = append(entries, fmt.Sprintf("%s=%s:%d", m.name, m.address, peerPort))
	}
	flags := []string{"--join=" + strings.Join(entries, ","), "--peer-cert-allowed-cn=" + names(c.members)}
	for _, m := range c.members {
		if m.replaceBootstrap(flags) {
			kill(m)
			if _, err := w.barrier(); err != nil { // starts the member
				return err
			}
		}
	}
	return nil
}

// injectWipe may interrupt the replacement twice: around the machine's first request, and while it is a learner.
func injectWipe(f *fault) error {
	c, m := f.cluster, f.targets[0]
	var oldID uint64
	for _, voter := range append(c.except(m), m) { // the other members must have every acknowledged write
		var err error
		if oldID, err = c.awaitVoter(voter); err != nil {
			return fmt.Errorf("before the wipe: %w", err)
		}
	}
	if c.members[c.leader()] == m {
		f.detail = "as leader, "
	}
	if err := m.erase(); err != nil {
		return err
	}
	wiped := time.Now()
	if err := f.startAndInterrupt(m, "start", 200*time.Millisecond); err != nil {
		return err
	}
	err := eventually(func(ctx context.Context) error {
		entry, err := listedEntry(ctx, c.except(m)[0], m)
		if err == nil && entry.ID == oldID {
			err = fmt.Errorf("%s is still listed with its old ID %x", m.name, oldID)
		}
		return errors.Join(err, startAll(c.members))
	})
	if err != nil {
		return err
	}
	f.detail += fmt.Sprintf("admitted by %.1fs, ", time.Since(wiped).Seconds())
	if f.rng.IntN(6) == 0 {
		f.detail += "wiped again, "
		if err := m.erase(); err != nil {
			return err
		}
	}
	if err := f.startAndInterrupt(m, "admission", 3*time.Second); err != nil {
		return err
	}
	newID, err := c.awaitVoter(m)
	if err != nil {
		return err
	}
	if newID == oldID {
		return fmt.Errorf("%s votes under its old ID %x", m.name, oldID)
	}
	f.detail += fmt.Sprintf("voter by %.1fs", time.Since(wiped).Seconds())
	return nil
}

// startAndInterrupt starts m unless it is running. In two of three cases, it injects an interruption within maxDelay.
func (f *fault) startAndInterrupt(m *member, phase string, maxDelay time.Duration) error {
	c, kind := f.cluster, interruptions[f.rng.IntN(len(interruptions))]
	delay, victim, role := time.Duration(f.rng.Int64N(int64(maxDelay))), m, "joiner"
	switch f.rng.IntN(3) {
	case 0:
		return m.start()
	case 1:
		err := retry(hangTimeout, func() error {
			if leader, found := c.findLeader(); found {
				victim, role = c.members[leader], "leader"
				return nil
			}
			return errors.New("the cluster has no leader")
		})
		if err != nil {
			return err
		}
	}
	if err := m.start(); err != nil {
		return err
	}
	time.Sleep(delay)
	text := fmt.Sprintf("%s of %s %s after %s", kind.name, role, victim.name, phase)
	c.annotateLogs(text)
	f.detail += text + ", "
	return kind.inject(&fault{cluster: c, targets: []*member{victim}, hold: f.hold / 2, rng: f.rng})
}

// awaitVoter returns m's ID when m serves linearizable reads and is a voter under that ID.
func (c *cluster) awaitVoter(m *member) (id uint64, err error) {
	err = eventually(func(ctx context.Context) error {
		if err := startAll(c.members); err != nil { // the exit checker reports a member that needed this
			return err
		}
		read, err := m.admin.Get(ctx, barrierKey)
		if err != nil {
			return err
		}
		id = read.Header.MemberId
		entry, err := listedEntry(ctx, m, m)
		if err == nil && (entry.IsLearner || entry.ID != id) {
			err = fmt.Errorf("it runs as %x and is listed as %v", id, entry)
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("%s is not a voter: %w", m.name, err)
	}
	return id, nil
}

// listedEntry reads the member list through via, and returns m's entry.
func listedEntry(ctx context.Context, via, m *member) (*pb.Member, error) {
	list, err := via.admin.MemberList(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(list.Members, func(e *pb.Member) bool { return slices.Contains(e.PeerURLs, m.peerURL()) })
	if i < 0 {
		return nil, fmt.Errorf("%s is not in the member list", m.name)
	}
	return list.Members[i], nil
}
