package main

import (
	"fmt"
	"slices"
)

// minimumSuccesses is the number of successful key-value operations below which a run shows nothing.
const minimumSuccesses = 200

// A verdict is the result of one checker. It is a pass if there are no violations.
type verdict struct {
	summary    string // what was checked
	violations []string
	// visualize writes Porcupine's view of a violation to an HTML file. It may be nil.
	visualize func(path string) error
}

func (v *verdict) failf(format string, args ...any) {
	v.violations = append(v.violations, fmt.Sprintf(format, args...))
}

// requireEvidence fails a checker that had too little to check.
func (v *verdict) requireEvidence(what string, count, minimum int) {
	if count < minimum {
		v.failf("inconclusive: %d %s, and at least %d are needed", count, what, minimum)
	}
}

var checkers = []struct {
	name  string
	check func(*history, *eventLog) verdict
}{
	{"linearizability", checkLinearizability},
	{"watch", checkWatches},
	{"reads", checkReads},
	{"leases", checkLeases},
	{"locks", checkLocks},
	{"winners", checkWinners},
	{"hashes", checkHashes},
	{"restores", checkRestores},
	{"backup", checkBackup},
	{"identities", checkIdentities},
	{"exits", checkExits},
	{"progress", checkProgress},
}

func checkReads(h *history, log *eventLog) (v verdict) {
	for _, read := range h.Reads {
		if difference := log.difference(read.Prefix, read.Revision, read.Keys); difference != "" {
			v.failf("read from %s at revision %d: %s", read.Member, read.Revision, difference)
		}
	}
	v.summary = fmt.Sprintf("%d serializable and final range reads", len(h.Reads))
	v.requireEvidence("reads", len(h.Reads), 1)
	return v
}

func checkHashes(h *history, _ *eventLog) (v verdict) {
	for _, hashes := range h.Hashes {
		if slices.ContainsFunc(hashes, func(m memberHash) bool { return m.Hash != hashes[0].Hash }) {
			v.failf("hashes differ: %+v", hashes)
		}
	}
	v.summary = fmt.Sprintf("%d comparisons of all members", len(h.Hashes))
	v.requireEvidence("comparisons", len(h.Hashes), 1)
	return v
}

// checkRestores accepts a refusal only for a random revision, and only if the nearest recovery point is restorable
// or a diverged member uploaded the revision.
func checkRestores(h *history, log *eventLog) (v verdict) {
	refused := 0
	for _, r := range h.Restores {
		switch {
		case r.Source == sourceRandomRevision && (gapRefusal.MatchString(r.Error) || distrustRefusal.MatchString(r.Error)):
			refused++
		case r.Error != "":
			v.failf("%s, revision %d: %s", r.Source, r.Target, r.Error)
		case r.Revision > r.Target && !r.AtLeast:
			v.failf("%s: requested revision %d, restored %d", r.Source, r.Target, r.Revision)
		default:
			// The highest record is below the target if the last revisions only deleted keys. Compare the content.
			revision := max(r.Revision, r.Target)
			if difference := log.difference("", revision, r.Keys); difference != "" {
				v.failf("%s, revision %d: %s", r.Source, revision, difference)
			}
		}
	}
	v.summary = fmt.Sprintf("%d restores compared, %d refused in a gap", len(h.Restores)-refused, refused)
	v.requireEvidence("restores", len(h.Restores)-refused, 1)
	return v
}

// checkIdentities requires that no member ID starts on two disks. The second disk would lack the first one's votes.
func checkIdentities(h *history, _ *eventLog) (v verdict) {
	disks := map[string]string{}
	for _, s := range h.Starts {
		if disk, isKnown := disks[s.ID]; isKnown && disk != s.Disk {
			v.failf("member ID %s started on two disks: %s and %s", s.ID, disk, s.Disk)
		}
		disks[s.ID] = s.Disk
	}
	v.summary = fmt.Sprintf("%d starts of %d member IDs", len(h.Starts), len(disks))
	v.requireEvidence("starts", len(h.Starts), 1)
	return v
}

func checkExits(h *history, _ *eventLog) (v verdict) {
	causes := map[string]int{}
	for _, e := range h.Exits {
		if e.Crashed {
			v.failf("%s crashed at %.1fs: %s", e.Member, e.At.Seconds(), e.Status)
		} else if e.Cause == "" {
			v.failf("%s exited at %.1fs without a scheduled cause: %s", e.Member, e.At.Seconds(), e.Status)
		} else {
			causes[e.Cause]++
		}
	}
	v.summary = "exits with a cause: " + formatCounts(causes)
	return v
}

func checkProgress(h *history, _ *eventLog) (v verdict) {
	v.violations = slices.Clone(h.Aborts)
	successes := 0
	for _, op := range h.Operations {
		if op.Error == "" {
			successes++
		}
	}
	v.summary = fmt.Sprintf("%d of %d key-value operations succeeded", successes, len(h.Operations))
	v.requireEvidence("successful operations", successes, minimumSuccesses)
	v.requireEvidence("faults", len(h.Faults), 1)
	return v
}
