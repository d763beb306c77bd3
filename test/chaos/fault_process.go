package main

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// terminateTimeout is the time that a graceful shutdown gets before SIGKILL, as under a service manager.
const terminateTimeout = 15 * time.Second

func injectKill(f *fault) error {
	kill(f.targets...)
	time.Sleep(f.hold)
	return startAll(f.targets)
}

func injectTerminate(f *fault) error {
	var exits []<-chan struct{}
	for _, m := range f.targets {
		exits = append(exits, m.signal(syscall.SIGTERM))
	}
	deadline := time.Now().Add(terminateTimeout)
	for _, exited := range exits {
		select {
		case <-exited:
		case <-time.After(time.Until(deadline)):
			f.detail = "SIGKILL followed"
		}
	}
	return injectKill(f)
}

func injectPause(f *fault) error {
	send := func(s syscall.Signal) func(*member) error {
		return func(m *member) error { m.signal(s); return nil }
	}
	return f.holdOn(send(syscall.SIGSTOP), send(syscall.SIGCONT))
}

// injectPowerCut differs from a kill in two ways: unsynced data is lost, and connections end without a packet.
func injectPowerCut(f *fault) (err error) {
	var silence firewall
	for _, m := range f.targets {
		err = errors.Join(err, silence.add(m, "output", drop))
	}
	kill(f.targets...)
	for _, m := range f.targets {
		err = errors.Join(err, m.disk.cutPower())
	}
	time.Sleep(f.hold)
	return errors.Join(err, silence.remove(), startAll(f.targets))
}

// injectClockJump moves the wall clock of each target by its own amount, and back at the end.
func injectClockJump(f *fault) error {
	f.targets = f.cluster.withShims(f.targets)
	jump := func(m *member) error {
		seconds := []int64{2, 30, 3600, 86400, 400 * 86400}[f.rng.IntN(5)] * int64(1-2*f.rng.IntN(2))
		f.detail += fmt.Sprintf("%s%+ds ", m.name, seconds)
		if f.cluster.cfg.isProduction && seconds <= -86400 {
			m.allowExit(f.name) // it cannot start before its CA is valid
		}
		m.shim.setClock(time.Duration(seconds) * time.Second)
		return nil
	}
	return f.holdOn(jump, resetClock)
}

// withShims drops the etcd members, which bypass the preloaded library. If none is left, it returns m1, which runs Cairn.
func (c *cluster) withShims(members []*member) (result []*member) {
	for _, m := range members {
		if m.shim != nil {
			result = append(result, m)
		}
	}
	if len(result) == 0 {
		return c.members[:1]
	}
	return result
}
