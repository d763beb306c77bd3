package main

// Each member gets a memory cgroup. It also limits the kernel's page cache, so reads are cold, and the kernel kills a
// member that exceeds it. Namespaces do not release cgroups, so the supervisor removes them.

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
)

// memoryGroups returns the start of the paths of this run's cgroups, and the name of the file with the limit.
func memoryGroups(out string) (prefix, limitFile string) {
	name := fmt.Sprintf("cairn-chaos-%08x-", crc32.ChecksumIEEE([]byte(out)))
	if _, err := os.Stat("/sys/fs/cgroup/memory/memory.limit_in_bytes"); err == nil {
		return "/sys/fs/cgroup/memory/" + name, "memory.limit_in_bytes"
	}
	return "/sys/fs/cgroup/" + name, "memory.max"
}

// limitMemory makes the member start in a new cgroup.
func (m *member) limitMemory(out string, limitBytes int) error {
	prefix, limitFile := memoryGroups(out)
	group := prefix + m.name
	m.commandLine = append([]string{"sh", "-c", `echo 0 > "$0/cgroup.procs" && exec "$@"`, group}, m.commandLine...)
	if err := os.Mkdir(group, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(group, limitFile), fmt.Append(nil, limitBytes), 0o644)
}

func removeMemoryGroups(out string) {
	prefix, _ := memoryGroups(out)
	groups, _ := filepath.Glob(prefix + "*")
	for _, group := range groups {
		if err := retry(adminTimeout, func() error { return os.Remove(group) }); err != nil {
			fmt.Fprintln(os.Stderr, "chaos:", err)
		}
	}
}
