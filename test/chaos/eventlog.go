package main

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"
)

// An eventLog is the cluster's history of changes, merged from all watchers. The watch checker verifies it against
// each watcher and against the clients' writes. The other checkers use it as their reference.
type eventLog struct {
	head      int64
	revisions map[int64][]event
	firstSeen map[int64]time.Duration // a revision was committed before this time
	byKey     map[string][]event
	byValue   map[string][]event // puts of the key-value clients
	keys      []string           // sorted
}

// splitRevisions splits a response into runs of events with the same revision.
func splitRevisions(events []event) (runs [][]event) {
	for len(events) > 0 {
		n := 1
		for n < len(events) && events[n].Revision == events[0].Revision {
			n++
		}
		runs, events = append(runs, events[:n]), events[n:]
	}
	return runs
}

func newEventLog(h *history) *eventLog {
	l := &eventLog{revisions: map[int64][]event{}, firstSeen: map[int64]time.Duration{},
		byKey: map[string][]event{}, byValue: map[string][]event{}}
	for _, session := range h.Watches {
		for _, response := range session.Responses {
			for _, events := range splitRevisions(response.Events) {
				revision := events[0].Revision
				if seen, isKnown := l.firstSeen[revision]; !isKnown || response.At < seen {
					l.revisions[revision], l.firstSeen[revision] = events, response.At
				}
				l.head = max(l.head, revision)
			}
		}
	}
	for _, revision := range slices.Sorted(maps.Keys(l.revisions)) {
		for _, e := range l.revisions[revision] {
			l.byKey[e.Key] = append(l.byKey[e.Key], e)
			if strings.HasPrefix(e.Key, groupPrefix) && e.Cell != (cell{}) {
				l.byValue[e.Cell.Value] = append(l.byValue[e.Cell.Value], e)
			}
		}
	}
	l.keys = slices.Sorted(maps.Keys(l.byKey))
	return l
}

// cellAt returns the state of a key at a revision.
func (l *eventLog) cellAt(key string, revision int64) cell {
	events := l.byKey[key]
	if n := sort.Search(len(events), func(i int) bool { return events[i].Revision > revision }); n > 0 {
		return events[n-1].Cell
	}
	return cell{}
}

// difference describes one way in which `keys` is not the content of a prefix at a revision, or returns "".
func (l *eventLog) difference(prefix string, revision int64, keys map[string]cell) string {
	if revision > l.head {
		return fmt.Sprintf("no watcher received revision %d", revision)
	}
	first, _ := slices.BinarySearch(l.keys, prefix)
	for _, key := range l.keys[first:] {
		if !strings.HasPrefix(key, prefix) {
			break
		}
		if expected := l.cellAt(key, revision); keys[key] != expected {
			return fmt.Sprintf("%s is %+v, expected %+v", key, keys[key], expected)
		}
	}
	for key := range keys {
		if !strings.HasPrefix(key, prefix) || l.byKey[key] == nil {
			return fmt.Sprintf("unexpected key %q", key)
		}
	}
	return ""
}
