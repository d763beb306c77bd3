package main

// Partitions affect only peer traffic. Clients still reach the isolated members, which must not serve stale data.

import (
	"errors"
	"fmt"
	"time"
)

// otherSide returns all members except the targets or, for a partial partition, only one of them.
func (f *fault) otherSide() []*member {
	others := f.cluster.except(f.targets...)
	if f.rng.IntN(4) == 0 {
		return []*member{others[f.rng.IntN(len(others))]}
	}
	return others
}

func partition(verdict string) func(*fault) error {
	return func(f *fault) error {
		var rules firewall
		others := f.otherSide()
		f.detail = "from " + names(others)
		err := errors.Join(rules.block(f.targets, others, "", verdict), rules.block(others, f.targets, "", verdict))
		time.Sleep(f.hold)
		return errors.Join(err, rules.remove())
	}
}

// oneWayPartition blocks one direction. It blocks either all packets, or only the connections that one side opens. In
// the second case, the connections that the other side opens keep working.
func oneWayPartition(verdict string) func(*fault) error {
	return func(f *fault) error {
		sources, destinations := f.targets, f.otherSide()
		if f.rng.IntN(2) == 0 {
			sources, destinations = destinations, sources
		}
		what, match := "packets", ""
		if f.rng.IntN(3) > 0 {
			what, match = "connections", fmt.Sprint("tcp dport ", peerPort)
		}
		f.detail = fmt.Sprintf("%s from %s to %s", what, names(sources), names(destinations))
		var rules firewall
		err := rules.block(sources, destinations, match, verdict)
		time.Sleep(f.hold)
		return errors.Join(err, rules.remove())
	}
}
