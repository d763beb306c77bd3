package main

// The backup rule: whenever the status has been green for three intervals, `latest` must equal the true keys, users and
// leases of at most that long ago.
//
// The history bounds the moment of each change from both sides. The keys, the users and the leases of a restore each
// yield the moments at which the cluster may have had them, and the three must share a moment in the window. Delays and
// unknown outcomes only add moments, so a slow machine cannot cause a violation.

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// longRun is the duration from which a run must check the rule while it injects faults, and not only at its end.
const longRun = 2 * time.Minute

// moments is a union of spans.
type moments []span

func (m moments) intersect(other ...span) (result moments) {
	for _, a := range m {
		for _, b := range other {
			if s := (span{max(a.From, b.From), min(a.To, b.To)}); s.From <= s.To {
				result = append(result, s)
			}
		}
	}
	return result
}

func (s span) String() string {
	if s.To == never {
		return fmt.Sprintf("%.2fs or later, if at all", s.From.Seconds())
	}
	return fmt.Sprintf("%.2fs to %.2fs", s.From.Seconds(), s.To.Seconds())
}

// A truth bounds when each revision was committed, and when each fact was created and removed.
type truth struct {
	log           *eventLog
	commits       []span // by revision, up to log.head+1
	users, leases map[string]fact
}

func newTruth(h *history, log *eventLog) *truth {
	t := &truth{log: log, commits: make([]span, log.head+2), users: map[string]fact{}, leases: map[string]fact{}}
	for _, op := range h.Operations {
		next := op.Revision + 1 // the first revision that was committed after the call
		if op.Wrote {
			next = op.Revision
		}
		if op.Error == "" && next <= log.head+1 {
			t.commits[next].From = max(t.commits[next].From, op.Call)
		}
	}
	for revision := int64(1); revision <= log.head+1; revision++ {
		t.commits[revision].From = max(t.commits[revision].From, t.commits[revision-1].From)
	}
	t.commits[log.head+1].To = never
	for revision := log.head; revision >= 0; revision-- {
		t.commits[revision].To = t.commits[revision+1].To
		if seen, isKnown := log.firstSeen[revision]; isKnown {
			t.commits[revision].To = min(t.commits[revision].To, seen)
		}
	}
	for name, recorded := range h.Facts {
		f := *recorded
		id, isLease := strings.CutPrefix(name, leaseFactPrefix)
		if !isLease {
			t.users[name] = f
			continue
		}
		if events := log.byKey[leasePrefix+id+"/a"]; len(events) == 2 { // a lease ends together with its keys
			end := t.commits[events[1].Revision]
			f.Removed = span{max(f.Removed.From, end.From), min(f.Removed.To, end.To)}
		}
		t.leases[name] = f
	}
	return t
}

// keyMoments returns when the cluster may have had exactly these keys. Several revisions can match, because a deletion
// leaves no trace. The text explains why the keys are not those of the window.
func (t *truth) keyMoments(keys map[string]cell) (result moments, text string) {
	first := int64(firstRevision - 1)
	for _, c := range keys {
		first = max(first, c.Mod)
	}
	different := map[string]bool{}
	compare := func(key string, revision int64) {
		if different[key] = true; keys[key] == t.log.cellAt(key, revision) {
			delete(different, key)
		}
	}
	for _, key := range slices.AppendSeq(slices.Clone(t.log.keys), maps.Keys(keys)) {
		compare(key, first)
	}
	for revision := first; revision <= t.log.head; revision++ {
		for _, e := range t.log.revisions[revision] {
			compare(e.Key, revision)
		}
		if len(different) == 0 {
			result = append(result, span{t.commits[revision].From, t.commits[revision+1].To})
			text = fmt.Sprintf("they are those of revision %d, which was current within %v", revision, result[len(result)-1])
		}
	}
	if result == nil {
		text = fmt.Sprintf("they match no revision; at %d, %s", first, t.log.difference("", first, keys))
	}
	return result, text
}

// factMoments returns the moments of the window at which exactly the restored facts may have been true. If there are
// none, the text names a fact that excludes them.
func factMoments(facts map[string]fact, restored []string, window span) (result moments, text string) {
	for _, name := range restored {
		if _, isKnown := facts[name]; !isKnown {
			return nil, fmt.Sprintf("%s was never created", name)
		}
	}
	result = moments{window}
	for _, name := range slices.Sorted(maps.Keys(facts)) {
		f := facts[name]
		state, possible := "missing", []span{{0, f.Created.To}, {f.Removed.From, never}}
		if slices.Contains(restored, name) {
			state, possible = "present", []span{{f.Created.From, f.Removed.To}}
		} else if f.Removed.From <= f.Created.To {
			continue // it may have been absent at any moment
		}
		if result = result.intersect(possible...); result != nil {
			continue
		}
		history := fmt.Sprintf("%s is %s; it was created at %v", name, state, f.Created)
		if f.Removed.From != never {
			history += fmt.Sprintf(", and removed at %v", f.Removed)
		}
		if (moments{window}).intersect(possible...) == nil {
			return nil, history
		} else if text == "" {
			text = history + "; that contradicts others of them"
		}
	}
	return result, text
}

// violations returns what is wrong with a restored state, by kind.
func (t *truth) violations(keys map[string]cell, facts []string, window span) map[string]string {
	found := map[string]string{}
	ofKeys, text := t.keyMoments(keys)
	if ofKeys == nil {
		found["wrong keys"] = text
	} else if ofKeys = ofKeys.intersect(window); ofKeys == nil {
		found["keys outside the window"] = text
	}
	isLease := func(name string) bool { return strings.HasPrefix(name, leaseFactPrefix) }
	ofUsers, text := factMoments(t.users, slices.DeleteFunc(slices.Clone(facts), isLease), window)
	if ofUsers == nil {
		found["wrong users"] = text
	}
	isNoLease := func(name string) bool { return !isLease(name) }
	ofLeases, text := factMoments(t.leases, slices.DeleteFunc(slices.Clone(facts), isNoLease), window)
	if ofLeases == nil {
		found["wrong leases"] = text
	}
	if len(found) == 0 && ofKeys.intersect(ofUsers...).intersect(ofLeases...) == nil {
		found["mixed moments"] = fmt.Sprintf("keys of %v, users of %v, leases of %v", ofKeys, ofUsers, ofLeases)
	}
	return found
}

// window returns the moments that a restore may show. It starts relative to the start of the last poll, which is the
// earliest moment at which the member can have evaluated that poll.
func (b *backupHistory) window(r greenRestore) span { return span{r.PolledAt - b.MaxAge, r.CopiedAt} }

// checkBackup reports the first violation of each kind, because one defect usually affects many restores.
func checkBackup(h *history, log *eventLog) (v verdict) {
	if h.Backup == nil {
		return verdict{summary: "not checked in this configuration"}
	}
	t, keys := newTruth(h, log), map[string]cell{}
	first, counts := map[string]string{}, map[string]int{}
	checked, beforeLastFault := 0, 0
	for _, r := range h.Backup.Restores {
		if h.FinalRevision == 0 && r.CopiedAt > log.firstSeen[log.head] {
			break // an aborted run does not wait for the watchers
		}
		checked++
		if len(h.Faults) > 0 && r.PolledAt < h.Faults[len(h.Faults)-1].End {
			beforeLastFault++
		}
		found := map[string]string{"failed restore": r.Error}
		if r.Error == "" {
			maps.Copy(keys, r.ChangedKeys)
			maps.DeleteFunc(keys, func(_ string, c cell) bool { return c == cell{} })
			found = t.violations(keys, r.Facts, h.Backup.window(r))
		}
		for kind, text := range found {
			if counts[kind]++; counts[kind] == 1 {
				first[kind] = fmt.Sprintf("window %v, green through %s for %.1fs (revision %d, %d ms old, uploader %s): %s",
					h.Backup.window(r), r.Member, r.GreenFor.Seconds(), r.Status.Revision, r.Status.AgeMs,
					r.Status.Uploader, text)
			}
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		v.failf("%s in %d restores, first in the %s", kind, counts[kind], first[kind])
	}
	v.summary = fmt.Sprintf("%d restores after a green status, %d of them before the last fault ended; polls: %s",
		checked, beforeLastFault, formatCounts(h.Backup.Polls))
	v.requireEvidence("restores after a green status", checked, 1)
	if len(h.Faults) > 0 && h.Faults[len(h.Faults)-1].End >= longRun {
		v.requireEvidence("restores before the last fault ended", beforeLastFault, 1)
	}
	return v
}
