package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

type faultKind struct {
	name   string
	scope  scope
	claims claim
	// losesData marks faults that destroy a member's state. An episode has at most one, on one member.
	losesData bool
	// isAlone marks a fault that no other fault may overlap.
	isAlone bool
	// awaitsRestore makes the run wait for a check of the backup rule after the episode.
	awaitsRestore bool
	// needsJoin makes all members run with --join before the episode.
	needsJoin bool
	// extraEpisodes is the number of additional episodes that the fault gets in each round of all faults.
	extraEpisodes int
	// inject applies the fault, holds it and heals it.
	inject func(*fault) error
	// probe verifies, on the running cluster, that this machine supports the fault. It may be nil.
	probe func(*cluster) error
	// unsuitable returns why the fault does not apply to a configuration, or "". It may be nil.
	unsuitable func(*config) string
}

// A fault is one injection.
type fault struct {
	cluster  *cluster
	workload *workload
	name     string
	targets  []*member
	hold     time.Duration
	rng      *rand.Rand
	detail   string // set by inject, for the report
}

const claimMachine = claimProcess | claimDisk

var faultKinds = []*faultKind{
	{name: "kill", scope: scopeAny, claims: claimProcess, inject: injectKill},
	{name: "terminate", scope: scopeAny, claims: claimProcess, inject: injectTerminate},
	{name: "pause", scope: scopeAny, claims: claimProcess, inject: injectPause},
	{name: "power-cut", scope: scopeAny, claims: claimProcess, inject: injectPowerCut, probe: probePowerCut},
	{name: "partition-drop", scope: scopeMinority, inject: partition(drop), probe: probeFirewall},
	{name: "partition-reject", scope: scopeMinority, inject: partition(reject), probe: probeFirewall},
	{name: "one-way-drop", scope: scopeMinority, inject: oneWayPartition(drop), probe: probeFirewall},
	{name: "one-way-reject", scope: scopeMinority, inject: oneWayPartition(reject), probe: probeFirewall},
	{name: "disk-frozen", scope: scopeAny, claims: claimMachine, inject: injectFrozenDisk, probe: probeFreeze},
	{name: "disk-full", scope: scopeAny, claims: claimDisk, inject: injectFullDisk},
	{name: "corrupt-db", claims: claimMachine, losesData: true, inject: injectCorruptDatabase, unsuitable: needsChecksums},
	{name: "corrupt-wal", claims: claimMachine, losesData: true, inject: injectCorruptWAL},
	{name: "clock-jump", scope: scopeAny, claims: claimClock, inject: injectClockJump, probe: probeShims,
		unsuitable: needsPreload},
	{name: "member-replace", claims: claimMachine, losesData: true, inject: injectReplacement},
	{name: "member-remove", claims: claimMachine, losesData: true, inject: injectRemoval},
	// This fault injects its own kills and partitions, because they depend on the progress of the replacement.
	{name: "wipe", losesData: true, isAlone: true, needsJoin: true, extraEpisodes: 3, inject: injectWipe,
		probe: probePowerCut, unsuitable: needsCairnLeader},
	{name: "repository-missing", scope: scopeAll, claims: claimRepository, inject: injectMissingRepository,
		unsuitable: needsBackup},
	{name: "repository-full", scope: scopeAll, claims: claimRepository, inject: injectFullRepository,
		unsuitable: needsBackup},
	// A process that is blocked on the frozen repository cannot be killed, so this fault claims all processes.
	{name: "repository-frozen", scope: scopeAll, claims: claimRepository | claimProcess, inject: injectFrozenRepository,
		probe: probeFreeze, unsuitable: needsBackup},
	{name: "repository-backlog", scope: scopeAll, claims: claimRepository | claimClients, awaitsRestore: true,
		inject: injectBacklog, unsuitable: needsBackup},
	{name: "idle", scope: scopeAll, claims: claimClients, inject: injectIdle, unsuitable: needsBackup},
	// The uploader is not known in advance, so this fault claims all machines.
	{name: "uploader-frozen", scope: scopeAll, claims: claimMachine | claimClients, awaitsRestore: true,
		inject: injectFrozenUploader, probe: probeFreeze, unsuitable: needsBackup},
	// Another fault could make the diverged member send its database to a peer, which gives the wrong value a majority.
	{name: "diverge", losesData: true, isAlone: true, awaitsRestore: true, inject: injectDivergence,
		unsuitable: needsDivergenceCheck},
	{name: "clock-start-behind", scope: scopeAny, claims: claimProcess | claimClock, awaitsRestore: true,
		inject: injectStartInThePast, probe: probeShims, unsuitable: needsAllClocks},
	{name: "clock-skew", scope: scopeAny, claims: claimClock, inject: injectClockSkew, probe: probeShims,
		unsuitable: needsPreload},
	{name: "disk-slow", scope: scopeAny, inject: injectSlowDisk, probe: probeShims, unsuitable: needsPreload},
	{name: "packet-loss", scope: scopeAny, inject: injectPacketLoss, probe: probeFirewall},
	{name: "link-slow", scope: scopeMinority, inject: injectSlowLink},
	{name: "dns-slow", scope: scopeAny, inject: injectSlowDNS, unsuitable: needsProduction},
	{name: "repository-slow", scope: scopeAll, inject: injectSlowS3, unsuitable: needsProduction},
	{name: "standby-power-cut", inject: injectStandbyPowerCut, probe: probePowerCut, unsuitable: needsProduction},
	{name: "standby-verify", isAlone: true, extraEpisodes: 2, inject: injectStandbyCheck, unsuitable: needsProduction},
}

func needsProduction(cfg *config) string {
	if !cfg.isProduction {
		return "it needs the production profile"
	}
	return ""
}

func probeFreeze(c *cluster) error { return c.scratch.probeFreeze() }

func probePowerCut(c *cluster) error { return errors.Join(c.scratch.probePowerCut(), probeFirewall(c)) }

func needsChecksums(cfg *config) string {
	if cfg.etcdMembers > 0 {
		return "pages that etcd wrote have no checksums, and its snapshots carry them to every member"
	}
	return ""
}

func needsCairnLeader(cfg *config) string {
	if cfg.etcdMembers > 0 {
		return "an etcd leader cannot admit a machine that uses --join"
	}
	return ""
}

func needsPreload(cfg *config) string {
	if !cfg.hasCairn() {
		return "etcd is a Go program and bypasses the preloaded library"
	}
	if isStatic(cfg.program("cairn")) {
		return "a static program cannot preload a library; `make chaos-dynamic` injects this fault"
	}
	return ""
}

func needsBackup(cfg *config) string {
	if !cfg.hasCairn() {
		return "etcd has no continuous backup"
	}
	return ""
}

func needsDivergenceCheck(cfg *config) string {
	if cfg.etcdMembers > 0 {
		return "etcd takes no part in the divergence check"
	}
	return needsBackup(cfg)
}

// needsAllClocks is for a fault that claims processes. It cannot move from an etcd member to one that it has not claimed.
func needsAllClocks(cfg *config) string {
	if cfg.etcdMembers > 0 {
		return "the clock of an etcd member cannot be moved"
	}
	return needsPreload(cfg)
}

func faultNames() (names []string) {
	for _, kind := range faultKinds {
		names = append(names, kind.name)
	}
	return names
}

// selectFaults returns the kinds to inject, and the reason for each other kind.
func selectFaults(cfg *config) (selected []*faultKind, omitted map[string]string) {
	omitted = map[string]string{}
	for _, kind := range faultKinds {
		switch {
		case slices.Contains(cfg.skip, kind.name) || len(cfg.only) > 0 && !slices.Contains(cfg.only, kind.name):
			omitted[kind.name] = "excluded on the command line"
		case kind.unsuitable != nil && kind.unsuitable(cfg) != "":
			omitted[kind.name] = kind.unsuitable(cfg)
		default:
			selected = append(selected, kind)
		}
	}
	return selected, omitted
}

func validateFaultSelection(cfg *config) error {
	for _, name := range slices.Concat(cfg.only, cfg.skip) {
		if !slices.Contains(faultNames(), name) {
			return fmt.Errorf("unknown fault %q; -help lists the faults", name)
		}
	}
	if selected, omitted := selectFaults(cfg); len(selected) == 0 {
		return fmt.Errorf("no fault is left to inject: %v", omitted)
	}
	return nil
}

// holdOn applies a change to each target, waits, and reverts it.
func (f *fault) holdOn(apply, revert func(*member) error) (err error) {
	for _, m := range f.targets {
		err = errors.Join(err, apply(m))
	}
	time.Sleep(f.hold)
	for _, m := range f.targets {
		err = errors.Join(err, revert(m))
	}
	return err
}
