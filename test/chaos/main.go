// Command chaos is a black-box fault injection test in the manner of Jepsen. It runs a cluster of real processes,
// injects a seeded schedule of faults, records what the clients observe, and checks that history. See README.md.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Exit statuses.
const (
	exitPass        = 0
	exitFail        = 1
	exitUsage       = 2
	exitUnsupported = 3 // this machine cannot run the test or inject a selected fault
	exitInterrupted = 130
)

const productionFeatures = "--join with host names, built-in PKI, authentication, encrypted S3 backup, standby"

type config struct {
	seed        uint64
	duration    time.Duration
	members     int
	etcdMembers int
	rate        int
	bin         string
	etcd        string
	out         string
	only        []string
	skip        []string
	serverFlags []string
	selfTest    bool
	recheck     string

	isProduction bool
	isSanitized  bool

	backupInterval time.Duration
	backupSlack    time.Duration
}

func parseConfig() (*config, error) {
	c := &config{}
	list := func(to *[]string) func(string) error {
		return func(text string) error { *to = append(*to, strings.Split(text, ",")...); return nil }
	}
	flag.Uint64Var(&c.seed, "seed", 1, "seed of the fault schedule and the workload")
	flag.DurationVar(&c.duration, "duration", 10*time.Minute, "time during which new faults start")
	flag.IntVar(&c.members, "members", 3, "cluster size: 3 or 5")
	flag.IntVar(&c.etcdMembers, "etcd-members", 0, "members that run etcd; all of them for a control run")
	flag.IntVar(&c.rate, "rate", 100, "limit of key-value operations per second, for all clients together")
	flag.StringVar(&c.bin, "bin", "build/bin", "directory with cairn, cairnctl and cairnutl")
	flag.StringVar(&c.etcd, "etcd", "", "path of etcd 3.6 or later, for -etcd-members")
	flag.StringVar(&c.out, "out", "", "new directory for the report (default build/chaos/SEED-TIME)")
	flag.Func("only", "inject only these `faults`, comma-separated: "+strings.Join(faultNames(), ", "), list(&c.only))
	flag.Func("skip", "do not inject these `faults`, comma-separated", list(&c.skip))
	flag.Func("server-flag", "additional `flag` for every member; repeatable", func(text string) error {
		c.serverFlags = append(c.serverFlags, text)
		return nil
	})
	flag.BoolVar(&c.selfTest, "self-test", false, "also plant faults in the history; each checker must detect its own")
	flag.StringVar(&c.recheck, "recheck", "", "check this history.json.gz again instead of running a cluster")
	flag.DurationVar(&c.backupInterval, "backup-interval", 2*time.Second, "the members' --backup-interval")
	flag.DurationVar(&c.backupSlack, "backup-slack", 0, "age beyond three intervals that the backup rule tolerates")
	flag.BoolVar(&c.isProduction, "production", false, "use the production profile: "+productionFeatures)
	flag.BoolVar(&c.isSanitized, "sanitized", false, "the programs are built with ASan, so their memory cannot be limited")
	flag.Parse()

	switch {
	case flag.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q", flag.Arg(0))
	case c.members != 3 && c.members != 5:
		return nil, errors.New("-members must be 3 or 5")
	case c.etcdMembers < 0 || c.etcdMembers > c.members:
		return nil, errors.New("-etcd-members must be between 0 and -members")
	case c.etcdMembers > 0 && c.etcd == "":
		return nil, errors.New("-etcd-members needs -etcd")
	case c.etcdMembers > 0 && c.isProduction:
		return nil, errors.New("-production uses features that etcd lacks; omit -etcd-members")
	case c.rate < 1 || c.duration <= 0 || c.backupInterval <= 0:
		return nil, errors.New("-rate, -duration and -backup-interval must be positive")
	}
	if c.out == "" {
		c.out = fmt.Sprintf("build/chaos/%d-%s", c.seed, time.Now().Format("20060102-150405"))
	}
	var err error
	c.out, err = filepath.Abs(c.out)
	return c, errors.Join(err, validateFaultSelection(c))
}

func (c *config) program(name string) string { return filepath.Join(c.bin, name) }

func (c *config) hasCairn() bool { return c.etcdMembers < c.members }

// backupWindow is the time for which the backup status must be green, and the age that `latest` may then have.
func (c *config) backupWindow() time.Duration { return greenIntervals * c.backupInterval }

func (c *config) String() string {
	features := "TLS and authentication"
	if c.isProduction && c.isSanitized {
		features = productionFeatures + ", ASan"
	} else if c.isProduction {
		features = fmt.Sprintf("%s, %d MiB of memory", productionFeatures, memoryLimitBytes>>20)
	}
	return fmt.Sprintf("seed %d, %v, %d Cairn and %d etcd members, %s",
		c.seed, c.duration, c.members-c.etcdMembers, c.etcdMembers, features)
}

func fatal(status int, err error) {
	fmt.Fprintln(os.Stderr, "chaos:", err)
	os.Exit(status)
}

func main() {
	cfg, err := parseConfig()
	switch {
	case err != nil:
		fatal(exitUsage, err)
	case cfg.recheck != "":
		h, err := loadHistory(cfg.recheck)
		if err != nil {
			fatal(exitUsage, err)
		}
		os.Exit(report(h, filepath.Dir(cfg.recheck), cfg.selfTest))
	case isInSandbox():
		cfg.out = attachToSupervisor()
		os.Exit(runTest(cfg))
	default:
		os.Exit(supervise(cfg.out))
	}
}
