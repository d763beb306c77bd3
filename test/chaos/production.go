package main

// The production profile sets the cluster up as the documentation does, with every feature on. See docs/internals/chaos.md.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	pkiDir           = workDir + "/pki"
	memoryLimitBytes = 128 << 20
)

var backupKeyFlags = []string{"--backup-key=" + keyFile("backup"), "--backup-auth-key-file=" + pkiDir + "/backup-auth.key"}

// startServices creates the keys, and starts DNS and S3. The test's clients get their certificates from the same CA.
func (c *cluster) startServices() error {
	if _, err := command(c.cfg.program("cairnctl"), "pki", "init", "--dir="+pkiDir); err != nil {
		return err
	}
	ca, caErr := tls.LoadX509KeyPair(pkiDir+"/member/ca.crt", pkiDir+"/member/ca.key")
	dns, dnsErr := startNameServer()
	s3, s3Err := startS3(c.repositoryDir())
	c.ca, c.dns, c.s3 = &ca, dns, s3
	return errors.Join(caErr, dnsErr, s3Err, os.Symlink(pkiDir+"/member/ca.crt", certFile("ca")), commands(
		"openssl req -x509 -newkey rsa:3072 -nodes -subj /CN=backup -keyout "+keyFile("backup")+" -out "+certFile("backup")))
}

// configureProduction gives the members their settings, and creates the standby's machine.
func (c *cluster) configureProduction() (err error) {
	var hosts, endpoints []string
	for _, m := range c.members {
		hosts, endpoints = append(hosts, m.host), append(endpoints, m.clientURL())
	}
	for _, m := range c.members {
		err := c.install(m, "CAIRN_JOIN="+strings.Join(hosts, ","), "CAIRN_BACKUP_TO="+s3URL,
			"CAIRN_BACKUP_ENCRYPT_TO="+certFile("backup"), "CAIRN_BACKUP_INTERVAL="+c.cfg.backupInterval.String())
		if err != nil {
			return err
		}
	}
	if c.standby, err = c.newMember(len(c.members)+1, false); err != nil {
		return err
	}
	return c.install(c.standby, "CAIRN_JOIN="+c.standby.host, "CAIRN_STANDBY_OF="+strings.Join(endpoints, ","),
		"CAIRN_STANDBY_CACERT="+certFile("ca"), "CAIRN_STANDBY_CERT="+pkiDir+"/admin.pem",
		"CAIRN_STANDBY_KEY="+pkiDir+"/admin.pem", "CAIRN_STANDBY_SNAPSHOT_INTERVAL=30s")
}

// install passes the settings as variables, as the systemd unit does. `cairnctl restore` reads them too.
func (c *cluster) install(m *member, settings ...string) error {
	m.environment = slices.Concat(m.environment, settings, []string{"ETCD_NAME=" + m.name, "ETCD_DATA_DIR=" + m.dataDir(),
		"CAIRN_PKI_DIR=" + pkiDir + "/member", "CAIRN_PKI_CERT_VALIDITY=1m", "GLIBC_TUNABLES=glibc.malloc.hugetlb=1"})
	m.commandLine = slices.Concat([]string{c.cfg.program("cairn")}, workloadFlags, c.cfg.serverFlags)
	if c.cfg.isSanitized { // the sanitizer's own memory exceeds the limit, but the cache is as small
		m.commandLine = append(m.commandLine, fmt.Sprint("--page-cache=", memoryLimitBytes*3/4/8))
		return nil
	}
	return m.limitMemory(c.cfg.out, memoryLimitBytes)
}

func injectStandbyPowerCut(f *fault) error {
	f.targets = []*member{f.cluster.standby}
	return injectPowerCut(f)
}

// checkStandby waits until the standby has all writes, and records its keys. The clients must be quiet, because a
// standby serves no keys while its users are stale.
func (w *workload) checkStandby(prefix string) error {
	c := w.cluster
	revision, err := w.barrier()
	if err != nil {
		return err
	}
	return eventuallyWithin(hangTimeout, func(ctx context.Context) error {
		if _, err := c.cairnctl(c.standby, hangTimeout, "standby", "verify"); err != nil {
			return errors.Join(err, c.standby.start(), c.reseedIfForged(ctx))
		}
		if _, err := c.standby.admin.Get(ctx, barrierKey, clientv3.WithSerializable(), clientv3.WithRev(revision)); err != nil {
			return fmt.Errorf("the standby lacks revision %d: %w", revision, err)
		}
		return w.readRange(ctx, c.standby, prefix, clientv3.WithSerializable())
	})
}

// reseedIfForged repairs a standby whose snapshot came from the diverged member. Any other difference fails the run.
func (c *cluster) reseedIfForged(ctx context.Context) error {
	response, err := c.standby.admin.Get(ctx, forgedKey, clientv3.WithSerializable())
	if err == nil && len(response.Kvs) == 1 && string(response.Kvs[0].Value) == string(forgery()) {
		_, err = c.cairnctl(c.standby, hangTimeout, "standby", "reseed")
	}
	return err
}

// injectStandbyCheck is not a fault, but needs an episode to itself.
func injectStandbyCheck(f *fault) error {
	f.targets = []*member{f.cluster.standby}
	defer f.quiet()()
	return f.workload.checkStandby(groupPrefix)
}

// restoreCluster loses the data of all stopped members, runs `cairnctl restore`, and returns what each member then serves.
func (c *cluster) restoreCluster(finalRevision int64) (restores []restore) {
	c.annotateLogs("all disks lost")
	var err error
	for _, m := range c.members {
		err = errors.Join(err, os.Rename(m.dataDir(), m.dataDir()+".lost"), m.start()) // kept in case a checker fails
	}
	defer kill(c.members...)
	err = errors.Join(err, c.runRestore(c.members[0]))
	for _, m := range c.members {
		r := restore{Source: "cairnctl restore, read from " + m.name, Target: finalRevision, AtLeast: true}
		if err == nil {
			err = errors.Join(r.readMember(c, m), awaitBackup(c))
		}
		if err != nil {
			r.Error = err.Error()
			return append(restores, r)
		}
		restores = append(restores, r)
	}
	return restores
}

func (c *cluster) runRestore(m *member) error {
	args := inNamespace(m, "timeout", fmt.Sprint(2*hangTimeout.Seconds()), c.cfg.program("cairnctl"), "restore", "--to=latest",
		"--backup-key="+keyFile("backup"), "--no-service", "--yes")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(childEnvironment(), m.environment...)
	output, err := cmd.CombinedOutput()
	fmt.Printf("cairnctl restore:\n%s", output)
	if err != nil {
		return fmt.Errorf("%s: %w", output, err)
	}
	return nil
}

// readMember uses the workload's old client, so the user and its password must have been restored too.
func (r *restore) readMember(c *cluster, m *member) error {
	if _, err := c.awaitVoter(m); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	response, err := m.client.Get(ctx, rootPrefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	r.Keys = map[string]cell{}
	for _, kv := range response.Kvs {
		r.Keys[string(kv.Key)], r.Revision = cellOf(kv), max(r.Revision, kv.ModRevision)
	}
	if _, err := m.client.Get(ctx, barrierKey, clientv3.WithRev(r.Revision)); !errors.Is(err, rpctypes.ErrCompacted) {
		return fmt.Errorf("revision %d of the old cluster is not compacted: %v", r.Revision, err)
	}
	return nil
}

// restoreInterval limits the CPU time that the backup monitor takes from the members.
func (c *config) restoreInterval() time.Duration {
	if c.isProduction {
		return 4 * c.backupInterval
	}
	return c.backupInterval / 2
}
