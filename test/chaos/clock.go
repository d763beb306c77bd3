package main

import (
	_ "embed"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

//go:embed shim/clock.c
var shimSource []byte

const shimLibrary = workDir + "/clock.so"

// sharedClock is memory shared with a member's preloaded library; see struct shared_clock in shim/clock.c.
type sharedClock struct {
	offsetNanos atomic.Int64
	reads       atomic.Int64
}

func (c *sharedClock) set(offset time.Duration) { c.offsetNanos.Store(int64(offset)) }

func resetClock(m *member) error {
	m.clock.set(0)
	return nil
}

func compileClockShim() error {
	source := filepath.Join(workDir, "clock.c")
	if err := os.WriteFile(source, shimSource, 0o600); err != nil {
		return err
	}
	return commands("cc -shared -fPIC -O1 -o " + shimLibrary + " " + source + " -ldl")
}

// newSharedClock returns a clock and the environment variables that make a process use it.
func newSharedClock(name string) (*sharedClock, []string, error) {
	const size = unsafe.Sizeof(sharedClock{})
	f, err := os.Create(filepath.Join(workDir, name+".clock"))
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	if err := f.Truncate(int64(size)); err != nil {
		return nil, nil, err
	}
	memory, err := unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, nil, err
	}
	environment := []string{"LD_PRELOAD=" + shimLibrary, "CHAOS_CLOCK_FILE=" + f.Name()}
	return (*sharedClock)(unsafe.Pointer(&memory[0])), environment, nil
}

// probeClocks verifies that the running Cairn members read the time through the library.
func probeClocks(c *cluster) error {
	for _, m := range c.members {
		if m.clock != nil && m.clock.reads.Load() == 0 {
			return errors.New("the server ignores the preloaded clock library; it may be linked statically")
		}
	}
	return nil
}
