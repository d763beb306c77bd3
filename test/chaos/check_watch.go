package main

import (
	"fmt"
	"slices"
)

// checkWatches verifies etcd's watch guarantees: events are ordered, unique, complete and atomic, all members send the
// same ones, and a progress notification never overtakes an event.
func checkWatches(h *history, log *eventLog) (v verdict) {
	events := 0
	for _, session := range h.Watches {
		if violation := checkSession(session, h, log); violation != "" {
			v.failf("watch on %s from revision %d: %s", session.Member, session.Start, violation)
		}
		for _, response := range session.Responses {
			events += len(response.Events)
		}
	}
	for revision := int64(firstRevision); revision <= max(log.head, h.FinalRevision); revision++ {
		if log.revisions[revision] == nil {
			v.failf("no watcher received revision %d", revision)
			break
		}
	}
	checkEventsMatchWrites(h, log, &v)
	v.summary = fmt.Sprintf("%d events in %d watches, %d revisions", events, len(h.Watches), len(log.revisions))
	v.requireEvidence("events", events, 1)
	return v
}

// checkSession returns the first violation, or "". Every revision has an event, so revisions must be consecutive.
func checkSession(session *watchSession, h *history, log *eventLog) string {
	next := session.Start
	for _, response := range session.Responses {
		for _, events := range splitRevisions(response.Events) {
			if revision := events[0].Revision; revision != next {
				return fmt.Sprintf("received revision %d at %.1fs, expected %d", revision, response.At.Seconds(), next)
			}
			if !slices.Equal(events, log.revisions[next]) {
				return fmt.Sprintf("received %+v, but another watcher received %+v", events, log.revisions[next])
			}
			next++
		}
		if response.Progress >= next {
			return fmt.Sprintf("progress notification for revision %d before the events of %d", response.Progress, next)
		}
		if c := response.Compacted; c != 0 && (c <= next || !slices.Contains(h.Compactions, c)) {
			return fmt.Sprintf("canceled at revision %d by a compaction at %d that cannot have removed it", next, c)
		}
	}
	return ""
}

// checkEventsMatchWrites requires one event for each acknowledged write, and a write for each event.
func checkEventsMatchWrites(h *history, log *eventLog, v *verdict) {
	mayHaveWritten := map[string]bool{}
	for _, op := range h.Operations {
		mayHaveWritten[op.Value] = op.Wrote || op.Error != ""
		if !op.Wrote || h.FinalRevision == 0 && op.Revision > log.head { // an aborted run does not wait for the watchers
			continue
		}
		key := groupKey(op.Group, op.Key)
		if op.Kind == opMove {
			if log.cellAt(key, op.Revision) != (cell{}) {
				v.failf("the deletion of %s at revision %d has no event", key, op.Revision)
			}
			key = groupKey(op.Group, op.Other)
		}
		if c := log.cellAt(key, op.Revision); c.Mod != op.Revision || c.Value != op.Value {
			v.failf("the acknowledged write of %s at revision %d has no event", op.Value, op.Revision)
		}
	}
	for value, events := range log.byValue {
		if len(events) > 1 {
			v.failf("one write was applied more than once: %+v", events)
		} else if !mayHaveWritten[value] {
			v.failf("no client wrote %+v", events[0])
		}
	}
}
