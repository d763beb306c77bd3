package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	workloadUser     = "workload"
	workloadPassword = "chaos"
)

var workloadFlags = []string{"--bcrypt-cost=4", "--watch-progress-notify-interval=500ms"}

type cluster struct {
	cfg        *config
	history    *recorder
	members    []*member
	repository *disk
	scratch    *disk // for probes
	ca         *tls.Certificate

	// Only in the production profile.
	standby *member
	dns     *nameServer
	s3      *s3Server
}

func (c *cluster) repositoryDir() string { return filepath.Join(c.repository.dir, "backup") }

func (c *cluster) repositoryURL() string {
	if c.cfg.isProduction {
		return s3URL
	}
	return "file://" + c.repositoryDir()
}

// machines returns the members and the standby.
func (c *cluster) machines() []*member {
	if c.standby == nil {
		return c.members
	}
	return append(slices.Clone(c.members), c.standby)
}

func (c *cluster) hideRepository() error {
	return os.Rename(c.repositoryDir(), c.repositoryDir()+".away")
}

func (c *cluster) unhideRepository() error {
	return os.Rename(c.repositoryDir()+".away", c.repositoryDir())
}

// cairnctl runs a command as root through one member.
func (c *cluster) cairnctl(m *member, limit time.Duration, args ...string) (string, error) {
	return command(append([]string{"timeout", fmt.Sprint(limit.Seconds()), c.cfg.program("cairnctl"),
		"--endpoints=" + m.clientURL(), "--cacert=" + certFile("ca"), "--cert=" + certFile("root"),
		"--key=" + keyFile("root")}, args...)...)
}

// newCluster creates the network, the disks and the certificates. It starts no member.
func newCluster(cfg *config, history *recorder) (c *cluster, err error) {
	c = &cluster{cfg: cfg, history: history}
	if c.repository, err = newDisk(c.cfg, "repository"); err != nil {
		return nil, err
	}
	if c.scratch, err = newDisk(c.cfg, "scratch"); err != nil {
		return nil, err
	}
	if err := errors.Join(os.Mkdir(c.repositoryDir(), 0o700), createBridge(), compileShim()); err != nil {
		return nil, err
	}
	for i := range cfg.members {
		m, err := c.newMember(i+1, i >= cfg.members-cfg.etcdMembers)
		if err != nil {
			return nil, err
		}
		c.members = append(c.members, m)
	}
	if cfg.isProduction {
		return c, errors.Join(c.startServices(), c.configureProduction())
	}
	return c, c.configureLikeEtcd()
}

// configureLikeEtcd gives the members certificate files and --initial-cluster.
func (c *cluster) configureLikeEtcd() (err error) {
	if c.ca, err = issueCertificate(nil, "ca"); err != nil {
		return err
	}
	var peers []string
	for _, m := range c.members {
		peers = append(peers, m.name+"="+m.peerURL())
	}
	for _, m := range c.members {
		m.commandLine = c.commandLine(m)
		m.setBootstrap("new", strings.Join(peers, ","))
		if _, err = issueCertificate(c.ca, m.name, net.ParseIP(m.address)); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) newMember(number int, isEtcd bool) (m *member, err error) {
	m = &member{name: fmt.Sprint("m", number), address: fmt.Sprint(subnet, number), isEtcd: isEtcd, history: c.history}
	if m.disk, err = newDisk(c.cfg, m.name); err != nil {
		return nil, err
	}
	m.log, err = os.OpenFile(filepath.Join(c.cfg.out, m.name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	if !isEtcd {
		if m.shim, m.environment, err = newShim(m.name); err != nil {
			return nil, err
		}
	}
	if m.host = m.address; c.cfg.isProduction {
		m.host = m.name + domain
	}
	return m, attachToBridge(m)
}

func (c *cluster) commandLine(m *member) []string {
	args := []string{c.cfg.etcd}
	if !m.isEtcd {
		args = []string{c.cfg.program("cairn"), "--backup-to=" + c.repositoryURL(),
			"--backup-interval=" + c.cfg.backupInterval.String()}
	}
	args = append(args, "--name="+m.name, "--data-dir="+m.dataDir(),
		"--listen-client-urls="+m.clientURL(), "--advertise-client-urls="+m.clientURL(),
		"--listen-peer-urls="+m.peerURL(), "--initial-advertise-peer-urls="+m.peerURL(),
		// A member that was away for a few seconds needs a snapshot.
		"--snapshot-count=300", "--snapshot-catchup-entries=200", "--max-wals=2")
	for _, prefix := range []string{"--", "--peer-"} {
		args = append(args, prefix+"cert-file="+certFile(m.name), prefix+"key-file="+keyFile(m.name),
			prefix+"trusted-ca-file="+certFile("ca"), prefix+"client-cert-auth")
	}
	return slices.Concat(args, workloadFlags, c.cfg.serverFlags)
}

// start starts all members, enables authentication and connects the clients.
func (c *cluster) start() error {
	rootTLS, rootErr := clientTLS(c.ca, "root")
	userTLS, userErr := clientTLS(c.ca, "not-a-user")
	err := errors.Join(rootErr, userErr, startAll(c.members))
	if err == nil && c.cfg.isProduction {
		err = retry(hangTimeout, func() error {
			_, err := c.cairnctl(c.members[0], hangTimeout, "bootstrap")
			return err
		})
	}
	if err != nil {
		return err
	}
	for _, m := range c.machines() {
		if m.admin, err = connect(m, rootTLS, "", ""); err != nil {
			return err
		}
	}
	if err := enableAuthentication(c.members[0].admin); err != nil {
		return fmt.Errorf("cannot enable authentication: %w", err)
	}
	for _, m := range c.members {
		err := eventually(func(ctx context.Context) (err error) {
			// After a linearizable read, the member knows that authentication is on and issues a token.
			if _, err = m.admin.Get(ctx, rootPrefix); err == nil {
				m.client, err = connect(m, userTLS, workloadUser, workloadPassword)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot log in at %s: %w", m.name, err)
		}
	}
	if c.standby == nil {
		return nil
	}
	c.standby.client = c.standby.admin
	return c.standby.start()
}

// connect returns a client that uses only this member, so that isolated members keep receiving requests.
// The member is listed twice, because only a client with several endpoints retries without a pause, as in production.
func connect(m *member, tlsConfig *tls.Config, user, password string) (*clientv3.Client, error) {
	reconnect := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.5, MaxDelay: time.Second / 2},
		MinConnectTimeout: adminTimeout,
	}
	return clientv3.New(clientv3.Config{
		Endpoints: []string{m.clientURL(), m.clientURL()}, TLS: tlsConfig, Username: user, Password: password,
		DialTimeout: adminTimeout, DialOptions: []grpc.DialOption{grpc.WithConnectParams(reconnect)},
		BackoffWaitBetween: 100 * time.Millisecond, Logger: zap.NewNop(),
	})
}

func enableAuthentication(admin *clientv3.Client) error {
	readWrite, end := clientv3.PermissionType(clientv3.PermReadWrite), clientv3.GetPrefixRangeEnd(rootPrefix)
	for _, step := range []func(context.Context) (any, error){
		func(ctx context.Context) (any, error) { return admin.UserAdd(ctx, "root", workloadPassword+"-root") },
		func(ctx context.Context) (any, error) { return admin.UserGrantRole(ctx, "root", "root") },
		func(ctx context.Context) (any, error) { return admin.UserAdd(ctx, workloadUser, workloadPassword) },
		func(ctx context.Context) (any, error) { return admin.RoleAdd(ctx, workloadUser) },
		func(ctx context.Context) (any, error) {
			return admin.RoleGrantPermission(ctx, workloadUser, rootPrefix, end, readWrite)
		},
		func(ctx context.Context) (any, error) { return admin.UserGrantRole(ctx, workloadUser, workloadUser) },
		func(ctx context.Context) (any, error) { return admin.AuthEnable(ctx) },
	} {
		err := eventually(func(ctx context.Context) error {
			// An attempt that timed out may have taken effect.
			if _, err := step(ctx); err != nil && !strings.Contains(err.Error(), "already exists") {
				return err
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func startAll(members []*member) (err error) {
	for _, m := range members {
		err = errors.Join(err, m.start())
	}
	return err
}

// leader returns the index of a member that considers itself the leader, or 0 if there is none.
func (c *cluster) leader() int {
	index, _ := c.findLeader()
	return index
}

func (c *cluster) findLeader() (index int, found bool) {
	for i, m := range c.members {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		status, err := m.maintenance().Status(ctx, &pb.StatusRequest{})
		cancel()
		if err == nil && status.Leader == status.Header.MemberId {
			return i, true
		}
	}
	return 0, false
}

func (c *cluster) except(excluded ...*member) []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return slices.Contains(excluded, m) })
}
