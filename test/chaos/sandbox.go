package main

// The test runs as process 1 of new PID, network and mount namespaces. When it exits, the kernel kills its processes
// and releases its links, firewall rules, mounts and loop devices.
//
// The kernel does not thaw a frozen file system, and a process that is blocked on one cannot be killed. The test and
// its supervisor therefore watch each other through pipes, and the survivor thaws the disks.

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	sandboxVariable = "CHAOS_SANDBOX_OUT"
	livenessFD      = 3 // open for as long as the test runs

	// workDir holds the disk images, mount points and certificates. It is on a tmpfs that only the sandbox sees, so a
	// path below it never reaches a file system of the host.
	workDir = "/run/chaos"
)

func isInSandbox() bool { return os.Getpid() == 1 && os.Getenv(sandboxVariable) != "" }

// enterNamespaces moves the calling goroutine, and the processes that it starts, into new namespaces.
func enterNamespaces() error {
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_NEWNET); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	if err := unix.Mount("chaos", "/run", "tmpfs", 0, "size=6g"); err != nil {
		return err
	}
	// A private /etc takes the sandbox's name server.
	return commands("mkdir -m 700 "+workDir, "mkdir /run/etc /run/etc-work",
		"mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work chaos /etc")
}

// supervise runs this program again in the sandbox and returns its exit status.
func supervise(out string) int {
	if err := enterNamespaces(); err != nil {
		fatal(exitUnsupported, fmt.Errorf("cannot create namespaces: %w. Run the test as root", err))
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(out), 0o755), os.Mkdir(out, 0o755)); err != nil {
		fatal(exitUsage, fmt.Errorf("cannot create the report directory: %w", err))
	}
	liveness, livenessWriter, err := os.Pipe()
	if err != nil {
		fatal(exitFail, err)
	}
	test := exec.Command("/proc/self/exe", os.Args[1:]...)
	test.Env = append(os.Environ(), sandboxVariable+"="+out)
	test.Stdout, test.Stderr, test.ExtraFiles = os.Stdout, os.Stderr, []*os.File{livenessWriter}
	// In its own process group, the test survives a SIGKILL to the supervisor's group and can thaw the disks.
	test.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, Setpgid: true}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, unix.SIGINT, unix.SIGTERM, unix.SIGHUP)
	if _, err = test.StdinPipe(); err == nil {
		err = test.Start()
	}
	if err != nil {
		fatal(exitUnsupported, fmt.Errorf("cannot start the test in a PID namespace: %w", err))
	}
	livenessWriter.Close()
	go func() {
		<-signals
		test.Process.Kill()
	}()

	io.Copy(io.Discard, liveness)
	thawAllDisks()
	test.Wait()
	removeMemoryGroups(out)
	os.RemoveAll(filepath.Join(out, imagesDir))
	if !test.ProcessState.Exited() {
		fmt.Fprintln(os.Stderr, "chaos: interrupted; nothing was checked")
		return exitInterrupted
	}
	return test.ProcessState.ExitCode()
}

// attachToSupervisor makes the test exit when the supervisor dies. It returns the report directory.
func attachToSupervisor() string {
	unix.CloseOnExec(livenessFD)
	signal.Ignore(unix.SIGPIPE) // the reader of the output may die together with the supervisor
	go func() {
		io.Copy(io.Discard, os.Stdin)
		freezeMutex.Lock()
		thawAllDisks()
		os.Exit(exitInterrupted)
	}()
	return os.Getenv(sandboxVariable)
}

// command runs a program to completion and returns its output. The error includes that output.
func command(args ...string) (string, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = childEnvironment()
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(output)))
	}
	return string(output), err
}

// commands runs each line, split at spaces, and stops at the first failure.
func commands(lines ...string) error {
	for _, line := range lines {
		if _, err := command(strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// childEnvironment omits the caller's variables, such as ETCD_* and proxy settings. A sanitizer's finding
// becomes a crash. LeakSanitizer would need a /proc of the PID namespace.
func childEnvironment() []string {
	return append([]string{"PATH=" + os.Getenv("PATH"), "UBSAN_OPTIONS=halt_on_error=1:abort_on_error=1:print_stacktrace=1",
		"ASAN_OPTIONS=abort_on_error=1:detect_leaks=0:verify_asan_link_order=0"}, s3Environment...)
}
