package main

import (
	"fmt"
	"strings"
)

// checkLeases verifies that a lease's keys are deleted together, not before the TTL has passed, and eventually.
//
// The TTL is counted from when the client sent the last successful renewal, until a watcher received the deletion.
// Delays only lengthen that interval, so a slow machine cannot cause a violation.
func checkLeases(h *history, log *eventLog) (v verdict) {
	expired, revoked := 0, 0
	for _, l := range h.Leases {
		events := log.byKey[l.Keys[0]]
		if len(events) < 2 {
			continue // never attached, or never deleted; see below
		}
		revision := events[1].Revision
		deletedAt := log.firstSeen[revision]
		for _, key := range l.Keys {
			if log.cellAt(key, revision-1) == (cell{}) || log.cellAt(key, revision) != (cell{}) {
				v.failf("%s was not deleted with its lease at revision %d", key, revision)
			}
		}
		if l.RevokedAt != 0 && l.RevokedAt < deletedAt {
			revoked++
			continue
		}
		expired++
		if deletedAt < l.RenewedAt+l.TTL {
			v.failf("%s expired early: renewed at %.3fs for %v, deleted by %.3fs at revision %d",
				l.Keys[0], l.RenewedAt.Seconds(), l.TTL, deletedAt.Seconds(), revision)
		}
	}
	for _, key := range log.keys {
		hasLease := strings.HasPrefix(key, leasePrefix) || strings.HasPrefix(key, lockName)
		if hasLease && log.cellAt(key, h.FinalRevision) != (cell{}) {
			v.failf("%s never expired", key)
		}
	}
	v.summary = fmt.Sprintf("%d expired, %d revoked", expired, revoked)
	v.requireEvidence("expired leases", expired, 1)
	return v
}

// checkLocks verifies mutual exclusion in two ways. A successful Lock call must return the oldest key in the lock's
// queue, and no write may fall between a holder's read and its write.
func checkLocks(h *history, log *eventLog) (v verdict) {
	owners := lockOwners(log, lockName)
	updates := 0
	for _, hold := range h.Locks {
		if h.FinalRevision == 0 && max(hold.Revision, hold.WriteRevision) > log.head {
			continue // an aborted run does not wait for the watchers
		}
		if owner := owners[hold.Revision]; owner != hold.Key {
			v.failf("%s acquired the lock at revision %d, but the owner was %q", hold.Key, hold.Revision, owner)
		}
		if hold.WriteRevision == 0 {
			continue
		}
		updates++
		if previous := log.cellAt(protectedKey, hold.WriteRevision-1); previous.Mod != hold.ReadMod {
			v.failf("lost update: %s read revision %d and overwrote revision %d", hold.Key, hold.ReadMod, previous.Mod)
		}
	}
	v.summary = fmt.Sprintf("%d acquisitions, %d protected updates", len(h.Locks), updates)
	v.requireEvidence("protected updates", updates, 1)
	return v
}

// checkWinners verifies that the key of each successful Lock or Campaign call existed and was the oldest by then.
func checkWinners(h *history, log *eventLog) (v verdict) {
	oldestSince := map[string]int64{}
	for revision, key := range lockOwners(log, queueName) {
		if since, isKnown := oldestSince[key]; !isKnown || revision < since {
			oldestSince[key] = revision
		}
	}
	for _, w := range h.Wins {
		if since, isKnown := oldestSince[w.Key]; w.By <= log.head && (!isKnown || since > w.By) {
			v.failf("%s won by revision %d, but had not been the oldest key", w.Key, w.By)
		}
	}
	v.summary = fmt.Sprintf("%d winners, %d leases ended during a call", len(h.Wins), h.Dropouts)
	v.requireEvidence("winners", len(h.Wins), 1)
	return v
}

// lockOwners returns the oldest key in a queue at each revision.
func lockOwners(log *eventLog, name string) map[int64]string {
	owners := map[int64]string{}
	var queue []event
	for revision := int64(firstRevision); revision <= log.head; revision++ {
		for _, e := range log.revisions[revision] {
			if strings.HasPrefix(e.Key, name) && e.Cell.Version == 1 {
				queue = append(queue, e)
			}
		}
		for len(queue) > 0 && log.cellAt(queue[0].Key, revision).Create != queue[0].Revision {
			queue = queue[1:]
		}
		if len(queue) > 0 {
			owners[revision] = queue[0].Key
		}
	}
	return owners
}
