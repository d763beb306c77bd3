package main

import (
	"debug/elf"
	_ "embed"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

//go:embed shim/shim.c
var shimSource []byte

const shimLibrary = workDir + "/shim.so"

// A shim is memory shared with a member's preloaded library; see struct controls in shim/shim.c.
type shim struct {
	offsetNanos    atomic.Int64
	reads          atomic.Int64
	syncDelayNanos atomic.Int64
}

func (c *shim) setClock(offset time.Duration) { c.offsetNanos.Store(int64(offset)) }

func resetClock(m *member) error {
	m.shim.setClock(0)
	return nil
}

// isStatic reports whether the program is known to run without the dynamic loader.
func isStatic(program string) bool {
	f, err := elf.Open(program)
	if err != nil {
		return false
	}
	defer f.Close()
	return f.Section(".interp") == nil
}

func compileShim() error {
	source := filepath.Join(workDir, "shim.c")
	if err := os.WriteFile(source, shimSource, 0o600); err != nil {
		return err
	}
	return commands("cc -shared -fPIC -O1 -o " + shimLibrary + " " + source + " -ldl")
}

// newShim returns a shim and the environment variables that make a process use it.
func newShim(name string) (*shim, []string, error) {
	const size = unsafe.Sizeof(shim{})
	f, err := os.Create(filepath.Join(workDir, name+".shim"))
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
	environment := []string{"LD_PRELOAD=" + shimLibrary, "CHAOS_SHIM_FILE=" + f.Name()}
	return (*shim)(unsafe.Pointer(&memory[0])), environment, nil
}

// probeShims verifies that the running Cairn members read the time through the library.
func probeShims(c *cluster) error {
	for _, m := range c.members {
		if m.shim != nil && m.shim.reads.Load() == 0 {
			return errors.New("the server ignores the preloaded clock library")
		}
	}
	return nil
}
