package main

// Slow faults leave everything working, but late. They last longer than the others, so that the members can react.

import (
	"errors"
	"fmt"
	"time"
)

const slowExtraHold = 8 * time.Second

// severity selects one of the levels, reports it, and lengthens the fault.
func severity[T any](f *fault, format string, levels ...T) T {
	level := levels[f.rng.IntN(len(levels))]
	f.detail = fmt.Sprintf(format, level)
	f.hold += slowExtraHold
	return level
}

func injectSlowDisk(f *fault) error {
	f.targets = f.cluster.withShims(f.targets)
	set := func(delay time.Duration) func(*member) error {
		return func(m *member) error { m.shim.syncDelayNanos.Store(int64(delay)); return nil }
	}
	return f.holdOn(set(severity(f, "%v per sync", 50*time.Millisecond, 400*time.Millisecond, 2*time.Second)), set(0))
}

func injectSlowDNS(f *fault) error {
	set := func(delay time.Duration) func(*member) error {
		return func(m *member) error { f.cluster.dns.delays.Store(m.address, delay); return nil }
	}
	return f.holdOn(set(severity(f, "%v per query", time.Second, 4*time.Second, time.Minute)), set(0))
}

func injectSlowS3(f *fault) error {
	f.cluster.s3.delayNanos.Store(int64(severity(f, "%v per request", time.Second/2, 3*time.Second, 15*time.Second)))
	time.Sleep(f.hold)
	f.cluster.s3.delayNanos.Store(0)
	return nil
}

func injectPacketLoss(f *fault) (err error) {
	var rules firewall
	rule := fmt.Sprintf("numgen random mod 100 < %d drop", severity(f, "%d %%", 2, 10, 30))
	for _, m := range f.targets {
		err = errors.Join(err, rules.add(m, "input", rule))
	}
	time.Sleep(f.hold)
	return errors.Join(err, rules.remove())
}

// injectSlowLink limits the traffic to each target, at its port of the bridge.
func injectSlowLink(f *fault) error {
	rate := severity(f, "%s", "500kbit", "5mbit")
	return f.holdOn(func(m *member) error {
		return commands("tc qdisc add dev " + m.name + " root tbf burst 32k latency 500ms rate " + rate)
	}, func(m *member) error { return commands("tc qdisc del dev " + m.name + " root") })
}
