// SPDX-License-Identifier: Apache-2.0

// Package embed stands in for etcd's embedded server, as far as the storage tests of Kubernetes use it.
// It runs the program `etcd` from -bin-dir, so those tests need no change.
package embed

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

var binDir = flag.String("bin-dir", "", "directory of the program etcd")

type Config struct {
	Name, Dir, InitialCluster                                                string
	ListenPeerUrls, AdvertisePeerUrls, ListenClientUrls, AdvertiseClientUrls []url.URL
	UnsafeNoFsync                                                            bool
	QuotaBackendBytes                                                        int64
	WatchProgressNotifyInterval                                              time.Duration
	ClientTLSInfo                                                            transport.TLSInfo
	ZapLoggerBuilder                                                         any
}

func NewConfig() *Config          { return &Config{Name: "default"} }
func NewZapLoggerBuilder(any) any { return nil }
func (c *Config) InitialClusterFromName(name string) string {
	return name + "=" + c.AdvertisePeerUrls[0].String()
}

type Etcd struct {
	Server  *Etcd // itself
	url     string
	command *exec.Cmd
	exited  chan struct{}
}

// StartEtcd returns when the server accepts connections.
func StartEtcd(c *Config) (*Etcd, error) {
	if !c.ClientTLSInfo.Empty() {
		return nil, errors.New("TLS is not implemented")
	}
	e := &Etcd{url: c.ListenClientUrls[0].String(), exited: make(chan struct{})}
	e.Server = e
	e.command = exec.Command(filepath.Join(*binDir, "etcd"), "--name", c.Name, "--data-dir", c.Dir, "--log-level=error",
		"--listen-client-urls", e.url, "--advertise-client-urls", e.url, "--initial-cluster", c.InitialCluster,
		"--listen-peer-urls", c.ListenPeerUrls[0].String(), "--initial-advertise-peer-urls", c.AdvertisePeerUrls[0].String(),
		fmt.Sprint("--unsafe-no-fsync=", c.UnsafeNoFsync), fmt.Sprint("--quota-backend-bytes=", c.QuotaBackendBytes),
		fmt.Sprint("--watch-progress-notify-interval=", c.WatchProgressNotifyInterval))
	e.command.Stderr = os.Stderr
	if err := e.command.Start(); err != nil {
		return nil, err
	}
	go func() {
		e.command.Wait()
		fmt.Fprintln(os.Stderr, "the server ended with", e.command.ProcessState) // the runner looks for signals
		close(e.exited)
	}()
	for range 6000 {
		if connection, err := net.Dial("tcp", c.ListenClientUrls[0].Host); err == nil {
			return e, connection.Close()
		}
		time.Sleep(10 * time.Millisecond)
	}
	e.Close()
	return nil, errors.New("the server did not listen within a minute")
}

func closed[T any]() <-chan T {
	c := make(chan T)
	close(c)
	return c
}

func (e *Etcd) ReadyNotify() <-chan struct{} { return closed[struct{}]() }
func (e *Etcd) Err() <-chan error            { return closed[error]() }
func (e *Etcd) Cluster() *Etcd               { return e }
func (e *Etcd) ClientURLs() []string         { return []string{e.url} }
func (e *Etcd) Stop()                        { e.Close() }

func (e *Etcd) Close() {
	e.command.Process.Signal(syscall.SIGTERM)
	<-e.exited
}
