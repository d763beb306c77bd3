package main

// A write that failed may still take effect. Leaving that open makes Porcupine's search exponential, so the event log
// decides it: every value is unique, and a write took effect exactly if a watcher received its value. etcd's own
// robustness tests do the same. A wrong event log causes a violation here or in the watch checker.

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const porcupineTimeout = 5 * time.Minute // per group

// groupState is the sequential specification of one group of keys.
type groupState struct {
	revision int64 // the highest revision in any response so far
	writes   int   // applied so far
	cells    [keysPerGroup]cell
}

func (s groupState) put(key int, op operation) groupState {
	s.writes++
	c := &s.cells[key]
	if c.Version == 0 {
		c.Create = op.Revision
	}
	c.Value, c.Mod, c.Version = op.Value, op.Revision, c.Version+1
	return s
}

// step returns whether the operation's result is possible in this state, and the next state.
func (s groupState) step(op operation) (bool, groupState) {
	var visible [keysPerGroup]cell
	if visible[op.Key] = s.cells[op.Key]; op.Kind == opList {
		visible = s.cells
	}
	writes := op.Kind == opPut || op.Kind == opMove || op.Kind == opCAS && s.cells[op.Key].Mod == op.Expect
	if op.Error == "" && op.Seen != visible || op.Wrote != writes {
		return false, s
	}
	if op.Revision < s.revision || writes && op.Revision == s.revision {
		return false, s
	}
	s.revision = op.Revision
	switch {
	case op.Kind == opMove:
		s.cells[op.Key] = cell{}
		return true, s.put(op.Other, op)
	case writes:
		return true, s.put(op.Key, op)
	}
	return true, s
}

var groupModel = porcupine.Model{
	Init: func() any { return groupState{} },
	Step: func(state, input, earlierWrites any) (bool, any) {
		s := state.(groupState)
		if s.writes != earlierWrites.(int) {
			return false, s
		}
		return s.step(input.(operation))
	},
	DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
	DescribeState:     func(state any) string { return fmt.Sprintf("%+v", state) },
}

func checkLinearizability(h *history, log *eventLog) (v verdict) {
	groups := map[int][]porcupine.Operation{}
	checked, resolved := 0, 0
	for _, op := range h.Operations {
		if op.Error != "" {
			events := log.byValue[op.Value]
			if len(events) == 0 {
				continue
			}
			op.Wrote, op.Revision, op.Return = true, events[0].Revision, log.firstSeen[events[0].Revision]
			resolved++
		}
		checked++
		groups[op.Group] = append(groups[op.Group],
			porcupine.Operation{ClientId: op.Client, Input: op, Call: int64(op.Call), Return: int64(op.Return)})
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		countEarlierWrites(groups[group])
		v.checkGroup(groupModel, group, groups[group], porcupineTimeout)
	}
	v.summary = fmt.Sprintf("%d operations, including %d writes that failed but took effect", checked, resolved)
	return v
}

// countEarlierWrites sets each operation's Output to the number of writes that its revision places before it. The model
// would reject any other order anyway, but only after trying every subset of the concurrent writes.
func countEarlierWrites(ops []porcupine.Operation) {
	var revisions []int64
	for _, entry := range ops {
		if op := entry.Input.(operation); op.Wrote {
			revisions = append(revisions, op.Revision)
		}
	}
	slices.Sort(revisions)
	for i, entry := range ops {
		op := entry.Input.(operation)
		limit := op.Revision + 1
		if op.Wrote {
			limit = op.Revision
		}
		ops[i].Output, _ = slices.BinarySearch(revisions, limit)
	}
}

func (v *verdict) checkGroup(model porcupine.Model, group int, ops []porcupine.Operation, timeout time.Duration) {
	switch porcupine.CheckOperationsTimeout(model, ops, timeout) {
	case porcupine.Ok:
	case porcupine.Illegal:
		v.failf("the operations on %s between %.1fs and %.1fs are not linearizable", groupKeyPrefix(group),
			time.Duration(ops[0].Call).Seconds(), time.Duration(ops[len(ops)-1].Return).Seconds())
		if v.visualize == nil {
			v.visualize = func(path string) error {
				_, info := porcupine.CheckOperationsVerbose(model, ops, timeout)
				return porcupine.VisualizePath(model, info, path)
			}
		}
	default:
		v.failf("inconclusive: Porcupine did not finish %s within %v", groupKeyPrefix(group), timeout)
	}
}
