package main

// Each member has its own network namespace, attached to a bridge in the sandbox. The clients use the bridge's
// address. The sandbox has no link to the host.

import (
	"errors"
	"fmt"
	"sync/atomic"
)

const (
	subnet        = "10.215.0."
	clientAddress = subnet + "254"
	clientPort    = 2379
	peerPort      = 2380

	drop   = "drop"
	reject = "meta l4proto tcp reject with tcp reset"
)

func createBridge() error {
	return commands(
		"ip link set lo up",
		"ip link add chaos type bridge",
		"ip addr add "+clientAddress+"/24 dev chaos",
		"ip link set chaos up")
}

func attachToBridge(m *member) error {
	return commands(
		"ip netns add "+m.name,
		"ip link add "+m.name+" type veth peer name eth0 netns "+m.name,
		"ip link set "+m.name+" master chaos up",
		"ip -n "+m.name+" addr add "+m.address+"/24 dev eth0",
		"ip -n "+m.name+" link set eth0 up",
		"ip -n "+m.name+" link set lo up")
}

// inNamespace prefixes a command so that it runs in the member's network namespace. `ip netns exec` would also copy
// the mounts, and the copies would keep the other members' disks mounted during a power cut.
func inNamespace(m *member, args ...string) []string {
	return append([]string{"nsenter", "--net=/run/netns/" + m.name}, args...)
}

var firewallTables atomic.Int64

// A firewall is the set of nftables rules of one fault. Each fault has its own tables, so faults can overlap.
type firewall struct {
	tables map[string]*member
}

// add installs rules in a member's namespace. hook is "input" or "output".
func (f *firewall) add(m *member, hook string, rules ...string) error {
	table := fmt.Sprint("fault", firewallTables.Add(1))
	script := fmt.Sprintf("table ip %s { chain rules { type filter hook %s priority 0;", table, hook)
	for _, rule := range rules {
		script += " " + rule + ";"
	}
	if _, err := command(inNamespace(m, "nft", script+" }; }")...); err != nil {
		return err
	}
	if f.tables == nil {
		f.tables = map[string]*member{}
	}
	f.tables[table] = m
	return nil
}

// block stops the packets from `sources` to `destinations` that satisfy `match`. verdict is drop or reject.
func (f *firewall) block(sources, destinations []*member, match, verdict string) error {
	var rules []string
	for _, source := range sources {
		rules = append(rules, fmt.Sprintf("ip saddr %s %s %s", source.address, match, verdict))
	}
	for _, destination := range destinations {
		if err := f.add(destination, "input", rules...); err != nil {
			return err
		}
	}
	return nil
}

func (f *firewall) remove() (err error) {
	for table, m := range f.tables {
		_, removeErr := command(inNamespace(m, "nft", "delete table ip "+table)...)
		err = errors.Join(err, removeErr)
	}
	return err
}

func probeFirewall(c *cluster) error {
	var f firewall
	return errors.Join(f.block(c.members[:1], c.members[1:2], "", reject), f.remove())
}
