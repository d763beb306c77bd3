package main

// The self-test plants one anomaly at a time in a copy of a real history that passed. The checker in charge must then
// report the expected violation.

import (
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

var plants = []struct {
	checker, name, expected string
	plant                   func(*history, *eventLog)
}{
	{"linearizability", "stale read", "not linearizable", plantStaleRead},
	{"linearizability", "write applied twice", "not linearizable", func(h *history, _ *eventLog) {
		op := find(h.Operations, func(op operation) bool { return op.Kind == opPut && op.Seen[op.Key].Version > 0 })
		op.Seen[op.Key].Version++
	}},
	{"watch", "missing revision", "expected", func(h *history, _ *eventLog) {
		r := eventResponses(h)
		r[0].Events, r[1].Events = r[1].Events, nil
	}},
	{"watch", "reordered events", "expected", func(h *history, _ *eventLog) {
		r := eventResponses(h)
		r[0].Events, r[1].Events = r[1].Events, r[0].Events
	}},
	{"watch", "duplicate events", "expected", func(h *history, _ *eventLog) {
		r := eventResponses(h)
		r[1].Events = slices.Concat(r[0].Events, r[1].Events)
	}},
	{"watch", "partial transaction", "another watcher", func(h *history, _ *eventLog) {
		for _, r := range eventResponses(h) {
			r.Events = slices.DeleteFunc(r.Events, func(e event) bool { return e.Key == staticDirectory(0)+"0" })
		}
	}},
	{"watch", "early progress notification", "progress", func(h *history, _ *eventLog) {
		eventResponses(h)[0].Progress = h.FinalRevision + 10
	}},
	{"watch", "lost write", "has no event", func(h *history, _ *eventLog) {
		find(h.Operations, func(op operation) bool { return op.Wrote }).Value = "lost"
	}},
	{"reads", "corrupt value", "expected", func(h *history, _ *eventLog) {
		h.Reads[len(h.Reads)-1].Keys[barrierKey] = cell{Value: "corrupt"}
	}},
	{"leases", "early expiry", "expired early", func(h *history, log *eventLog) {
		l := find(h.Leases, func(l lease) bool { return len(log.byKey[l.Keys[0]]) == 2 })
		l.RevokedAt, l.RenewedAt = 0, log.firstSeen[log.byKey[l.Keys[0]][1].Revision]-l.TTL+time.Millisecond
	}},
	{"leases", "no expiry", "never expired", func(h *history, _ *eventLog) { dropDeletions(h, leasePrefix, "") }},
	{"leases", "partial expiry", "not deleted with", func(h *history, _ *eventLog) { dropDeletions(h, leasePrefix, "/b") }},
	{"locks", "two holders", "the owner was", func(h *history, _ *eventLog) { dropDeletions(h, h.Locks[0].Key, "") }},
	{"locks", "lost update", "lost update", func(h *history, _ *eventLog) {
		find(h.Locks, func(hold lockHold) bool { return hold.WriteRevision != 0 && hold.ReadMod != 0 }).ReadMod = 0
	}},
	{"winners", "winner without a key", "not been the oldest", func(h *history, _ *eventLog) { h.Wins[0].Key += "x" }},
	{"winners", "early winner", "not been the oldest", func(h *history, _ *eventLog) { h.Wins[0].By = firstRevision }},
	{"hashes", "diverged member", "differ", func(h *history, _ *eventLog) { h.Hashes[0][1].Hash++ }},
	{"restores", "missing key", "expected", func(h *history, _ *eventLog) { delete(h.Restores[0].Keys, barrierKey) }},
	{"restores", "later revision", "requested", func(h *history, _ *eventLog) {
		h.Restores[0].AtLeast, h.Restores[0].Target = false, h.Restores[0].Revision-1
	}},
	{"restores", "failed restore", "broken", func(h *history, _ *eventLog) { h.Restores[0].Error = "broken" }},
	{"backup", "stale keys", "keys outside the window", plantStaleKeys},
	{"backup", "wrong value", "wrong keys", func(h *history, log *eventLog) {
		forged := log.cellAt(forgedKey, log.head)
		forged.Value = "forged"
		lastGreenRestore(h).ChangedKeys[forgedKey] = forged
	}},
	{"backup", "deleted user that is back", "user alice is present", func(h *history, _ *eventLog) {
		plantFact(h, userFact("alice"), true, func(window span) fact { return fact{Removed: span{0, window.From - 1}} })
	}},
	{"backup", "user from the future", "user mallory is present", func(h *history, _ *eventLog) {
		plantFact(h, userFact("mallory"), true, func(window span) fact {
			return fact{span{window.To + 1, never}, span{never, never}}
		})
	}},
	{"backup", "missing role of a user", "role root of user root is missing", func(h *history, _ *eventLog) {
		r := lastGreenRestore(h)
		r.Facts = slices.DeleteFunc(r.Facts, func(name string) bool { return name == userRoleFact("root", "root") })
	}},
	{"backup", "missing lease", "lease 0 is missing", func(h *history, _ *eventLog) {
		plantFact(h, leaseFact(0), false, func(span) fact { return fact{Removed: span{never, never}} })
	}},
	{"backup", "revoked lease that is back", "lease 0 is present", func(h *history, _ *eventLog) {
		plantFact(h, leaseFact(0), true, func(window span) fact { return fact{Removed: span{0, window.From - 1}} })
	}},
	{"backup", "users and leases of different moments", "mixed moments", plantMixedMoments},
	{"backup", "failed restore", "broken", func(h *history, _ *eventLog) { lastGreenRestore(h).Error = "broken" }},
	{"backup", "no restore", "inconclusive", func(h *history, _ *eventLog) { h.Backup.Restores = nil }},
	{"backup", "no restore during a long run", "inconclusive", func(h *history, _ *eventLog) {
		h.Faults[len(h.Faults)-1].End = longRun
		for i := range h.Backup.Restores {
			h.Backup.Restores[i].PolledAt += longRun
		}
	}},
	{"identities", "old ID on an empty disk", "two disks", func(h *history, _ *eventLog) {
		h.Starts = append(h.Starts, memberStart{ID: h.Starts[0].ID, Disk: "an empty disk"})
	}},
	{"exits", "exit without a cause", "without a", func(h *history, _ *eventLog) { h.Exits = []exit{{Member: "m1"}} }},
	{"exits", "crash during a fault", "crashed", func(h *history, _ *eventLog) {
		h.Exits = []exit{{Member: "m1", Crashed: true, Cause: "disk-full"}}
	}},
	{"progress", "no recovery", "stuck", func(h *history, _ *eventLog) { h.Aborts = []string{"stuck"} }},
	{"progress", "too few operations", "inconclusive", func(h *history, _ *eventLog) { h.Operations = h.Operations[:10] }},
}

// find returns the first match. Every run that passes has the operations that the plants look for.
func find[T any](list []T, matches func(T) bool) *T { return &list[slices.IndexFunc(list, matches)] }

// plantStaleRead adds a read that is correct for its revision, but starts after a newer write was acknowledged.
func plantStaleRead(h *history, _ *eventLog) {
	put := *find(h.Operations, func(op operation) bool { return op.Kind == opPut && op.Wrote })
	h.Operations = append(h.Operations, operation{Kind: opGet, Group: put.Group, Key: put.Key,
		Call: put.Return + 1, Return: put.Return + 2, Revision: put.Revision - 1, Seen: put.Seen})
}

func lastGreenRestore(h *history) *greenRestore { return &h.Backup.Restores[len(h.Backup.Restores)-1] }

// plantStaleKeys moves the last restore's window to just after the last write, which follows every restore.
func plantStaleKeys(h *history, log *eventLog) {
	r := lastGreenRestore(h)
	r.PolledAt = log.firstSeen[log.head] + h.Backup.MaxAge + 1
	r.CopiedAt = r.PolledAt
}

// plantFact adds a fact whose times depend on the last restore's window.
func plantFact(h *history, name string, isRestored bool, times func(window span) fact) {
	r := lastGreenRestore(h)
	f := times(h.Backup.window(*r))
	h.Facts[name] = &f
	if isRestored {
		r.Facts = append(r.Facts, name)
	}
}

// plantMixedMoments restores a user that was deleted just before a restored lease was granted. Each is plausible alone.
func plantMixedMoments(h *history, _ *eventLog) {
	r := lastGreenRestore(h)
	middle := h.Backup.window(*r).From + h.Backup.MaxAge/2
	h.Facts, r.Facts = map[string]*fact{}, nil
	plantFact(h, userFact("alice"), true, func(span) fact { return fact{Removed: span{middle, middle}} })
	plantFact(h, leaseFact(0), true, func(span) fact { return fact{span{middle + 1, middle + 1}, span{never, never}} })
}

// eventResponses returns the responses with events of the longest watch that started at the first revision.
func eventResponses(h *history) (longest []*watchResponse) {
	for _, session := range h.Watches {
		var responses []*watchResponse
		for i, response := range session.Responses {
			if len(response.Events) > 0 {
				responses = append(responses, &session.Responses[i])
			}
		}
		if session.Start == firstRevision && len(responses) > len(longest) {
			longest = responses
		}
	}
	return longest
}

// dropDeletions makes it appear that the matching keys were never deleted.
func dropDeletions(h *history, prefix, suffix string) {
	for _, session := range h.Watches {
		for i := range session.Responses {
			r := &session.Responses[i]
			r.Events = slices.DeleteFunc(r.Events, func(e event) bool {
				return e.Cell == cell{} && strings.HasPrefix(e.Key, prefix) && strings.HasSuffix(e.Key, suffix)
			})
		}
	}
}

// selfTest prints one line per test and returns whether all passed.
func selfTest(out io.Writer, h *history, log *eventLog) bool {
	encoded, _ := json.Marshal(h)
	passed := true
	result := func(ok bool, text string) {
		passed = passed && ok
		fmt.Fprintf(out, "  %-4s  %s\n", passOrFail(ok), text)
	}
	for _, checker := range checkers {
		if checker.name == "backup" && h.Backup == nil {
			continue
		}
		count := 0
		for _, p := range plants {
			if p.checker == checker.name {
				count++
				planted := &history{}
				json.Unmarshal(encoded, planted)
				p.plant(planted, log)
				violations := strings.Join(checker.check(planted, newEventLog(planted)).violations, "\n")
				result(strings.Contains(violations, p.expected), checker.name+" detects: "+p.name)
			}
		}
		if count == 0 {
			result(false, checker.name+" has no planted fault")
		}
	}
	result(timeoutIsAFailure(), "a Porcupine timeout is not a pass")
	result(stretchIsConservative(), "a green stretch excludes the duration of its polls, and restarts after a gap")
	result(scheduleIsSound(), "the schedule is reproducible, combines faults and never destroys a majority")
	return passed
}

func timeoutIsAFailure() bool {
	release := make(chan struct{})
	defer close(release)
	endless := groupModel
	endless.Step = func(state, _, _ any) (bool, any) { <-release; return true, state }
	var v verdict
	v.checkGroup(endless, 0, []porcupine.Operation{{Return: 1}}, time.Millisecond)
	return len(v.violations) == 1
}

func stretchIsConservative() bool {
	var s greenStretch
	const maxGap = 10
	lengths := []time.Duration{
		s.add(span{1, 3}, true, maxGap), s.add(span{7, 9}, true, maxGap), s.add(span{10, 11}, false, maxGap),
		s.add(span{12, 13}, true, maxGap), s.add(span{15, 16}, true, maxGap), s.add(span{17, 26}, true, maxGap)}
	return slices.Equal(lengths, []time.Duration{0, 4, 0, 0, 2, 0})
}

func scheduleIsSound() bool {
	a, b := newScheduler(1, 3, faultKinds), newScheduler(1, 3, faultKinds)
	combined := map[string]bool{}
	for range 1000 {
		episode, destroyed := a.nextEpisode(), 0
		for _, f := range episode {
			if f.kind.losesData {
				destroyed += len(f.ranks)
			}
			if f.kind.isAlone && len(episode) > 1 {
				return false
			}
			if len(episode) > 1 || f.kind.isAlone {
				combined[f.kind.name] = true
			}
		}
		if len(episode) == 0 || destroyed > 1 || !reflect.DeepEqual(episode, b.nextEpisode()) {
			return false
		}
	}
	return len(combined) == len(faultKinds)
}
