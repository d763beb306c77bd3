package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// A member is one machine of the cluster. It keeps its name and address when it rejoins with a new member ID.
type member struct {
	name        string
	address     string
	host        string // in URLs: the address or a DNS name
	isEtcd      bool
	commandLine []string
	environment []string
	disk        *disk
	shim        *shim // nil for etcd
	log         *os.File
	history     *recorder

	admin  *clientv3.Client // root, by certificate
	client *clientv3.Client // the workload's user, by password

	mutex     sync.Mutex
	bootstrap []string // the --initial-cluster flags, or those for --join
	process   *process // nil while the member is down
	isStopped bool     // by the test
	exitCause string   // the fault that allows the member to exit, if any

	hasCorruptPages atomic.Bool // from corrupt-db until the member has hashed its database
}

type process struct {
	pid        int
	lastSignal syscall.Signal // sent by the test
	exited     chan struct{}
}

func (m *member) clientURL() string { return fmt.Sprintf("https://%s:%d", m.host, clientPort) }
func (m *member) peerURL() string   { return fmt.Sprintf("https://%s:%d", m.host, peerPort) }
func (m *member) dataDir() string   { return filepath.Join(m.disk.dir, "data") }

// maintenance uses the admin client's connection. The client's own methods open a new one for each call.
func (m *member) maintenance() pb.MaintenanceClient {
	return pb.NewMaintenanceClient(m.admin.ActiveConnection())
}

// start starts the member unless it is running. It does not wait until the member serves.
func (m *member) start() error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.isStopped = false
	return m.startLocked()
}

// restartAfterExit starts a member that has exited by itself, but not one that a fault has stopped.
func (m *member) restartAfterExit() error {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	if m.isStopped {
		return nil
	}
	return m.startLocked()
}

func (m *member) startLocked() error {
	if m.process != nil {
		return nil
	}
	args := append(inNamespace(m, m.commandLine...), m.bootstrap...)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(childEnvironment(), m.environment...)
	cmd.Stdout, cmd.Stderr = m.log, m.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // signals also reach the member's child processes
	m.annotateLog("start")
	if err := cmd.Start(); err != nil {
		return err
	}
	m.process = &process{pid: cmd.Process.Pid, exited: make(chan struct{})}
	go m.reap(cmd, m.process)
	return nil
}

// reap records the end of a process, unless a signal from the test caused it.
func (m *member) reap(cmd *exec.Cmd, p *process) {
	cmd.Wait()
	syscall.Kill(-p.pid, syscall.SIGKILL)
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.annotateLog(cmd.ProcessState.String())
	status := cmd.ProcessState.Sys().(syscall.WaitStatus)
	isRequested := status.Signaled() &&
		(status.Signal() == p.lastSignal || status.Signal() == syscall.SIGTERM && p.lastSignal == syscall.SIGKILL)
	if !isRequested {
		m.history.update(func(h *history) {
			h.Exits = append(h.Exits, exit{Member: m.name, At: m.history.now(), Status: cmd.ProcessState.String(),
				Crashed: status.Signaled(), Cause: m.exitCause})
		})
	}
	m.process = nil
	close(p.exited)
}

// signal returns a channel that is closed when the current process has exited.
func (m *member) signal(s syscall.Signal) <-chan struct{} {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.isStopped = m.isStopped || s == syscall.SIGKILL || s == syscall.SIGTERM
	if m.process == nil {
		exited := make(chan struct{})
		close(exited)
		return exited
	}
	m.process.lastSignal = s
	syscall.Kill(-m.process.pid, s)
	return m.process.exited
}

// kill sends SIGKILL to all members at once, and waits until they have exited.
func kill(members ...*member) {
	var exits []<-chan struct{}
	for _, m := range members {
		exits = append(exits, m.signal(syscall.SIGKILL))
	}
	for _, exited := range exits {
		<-exited
	}
}

// allowExit names the fault that may make the member exit. An empty cause forbids exits again.
func (m *member) allowExit(cause string) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.exitCause = cause
}

// setBootstrap sets the flags for a start without data. state is "new" or "existing".
func (m *member) setBootstrap(state, initialCluster string) {
	m.replaceBootstrap([]string{"--initial-cluster-state=" + state, "--initial-cluster=" + initialCluster})
}

func (m *member) replaceBootstrap(flags []string) (isChanged bool) {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	isChanged = !slices.Equal(m.bootstrap, flags)
	m.bootstrap = flags
	return isChanged
}

// erase kills the member and deletes its data directory.
func (m *member) erase() error {
	kill(m)
	m.annotateLog(erasedNote)
	// Without the sync, a power cut would bring the data back.
	return errors.Join(os.RemoveAll(m.dataDir()), commands("sync --file-system "+filepath.Dir(m.dataDir())))
}

const erasedNote = "data directory erased"

var startOrErasure = regexp.MustCompile(`starting local member.*?local-member-id\W+([0-9a-f]+)|` + erasedNote)

// loggedStarts reads the member's starts from its log, which also has those that were too short to serve a client.
func (m *member) loggedStarts() (starts []memberStart, err error) {
	text, err := os.ReadFile(m.log.Name())
	disk := 1
	for _, match := range startOrErasure.FindAllSubmatch(text, -1) {
		if match[1] == nil {
			disk++
		} else {
			starts = append(starts, memberStart{ID: string(match[1]), Disk: fmt.Sprintf("disk %d of %s", disk, m.name)})
		}
	}
	return starts, err
}

var crashLine = regexp.MustCompile(`cairn: fatal signal .*|ERROR: AddressSanitizer.*`)

// loggedCrash also finds the crash of a child process, such as the backup verifier, which the member survives.
func (m *member) loggedCrash() error {
	text, err := os.ReadFile(m.log.Name())
	if line := crashLine.Find(text); line != nil {
		return fmt.Errorf("%s has a crash: %s", m.log.Name(), line)
	}
	return err
}

// annotateLog adds a line with the test's time to the member's log, whose own timestamps follow the clock jumps.
func (m *member) annotateLog(text string) {
	fmt.Fprintf(m.log, "=== chaos %.3fs: %s\n", m.history.now().Seconds(), text)
}
