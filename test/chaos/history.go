package main

// The history is everything that a run observed. The checkers use nothing else. All times are on the test's monotonic
// clock, relative to the start of the run.

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The workload writes only below rootPrefix, so a watch on it receives every revision.
const (
	rootPrefix    = "/chaos/"
	groupPrefix   = rootPrefix + "kv/"
	staticPrefix  = rootPrefix + "static/"
	leasePrefix   = rootPrefix + "lease/"
	queueName     = leasePrefix + "queue"
	lockName      = rootPrefix + "lock"
	protectedKey  = rootPrefix + "protected"
	barrierKey    = rootPrefix + "barrier"
	backlogKey    = rootPrefix + "backlog"
	forgedKey     = rootPrefix + "forged" // only the final reads include it
	forgedValue   = "original value, which the fault diverge changes on one member"
	firstRevision = 2

	keysPerGroup = 4
)

type history struct {
	Title         string
	Versions      []string
	Duration      time.Duration
	FinalRevision int64 // 0 if the run was aborted

	Operations  []operation
	Reads       []rangeRead
	Watches     []*watchSession
	Compactions []int64 // requested, whatever the outcome
	Leases      []lease
	Locks       []lockHold
	Wins        []win
	Dropouts    int // leases that were revoked while their Lock or Campaign call waited
	Hashes      [][]memberHash
	Restores    []restore
	Facts       map[string]*fact
	Backup      *backupHistory // nil if the run does not check the backup rule

	Faults  []faultRecord
	Omitted map[string]string // fault name: reason
	Starts  []memberStart
	Exits   []exit
	Aborts  []string // why the run could not continue
}

// A cell is the state of a key. The zero cell is a key that does not exist.
type cell struct {
	Value                string // see digest
	Create, Mod, Version int64
}

type opKind string

const (
	opGet  opKind = "get"
	opList opKind = "list" // reads all keys of the group
	opPut  opKind = "put"
	opCAS  opKind = "cas"  // puts Key if its mod revision is Expect
	opMove opKind = "move" // deletes Key and puts Other, in one transaction
)

// An operation is a linearizable request on one group of keys.
type operation struct {
	Client       int
	Member       string
	Kind         opKind
	Group        int
	Key, Other   int
	Value        string // unique in the run
	Expect       int64
	Call, Return time.Duration

	Error    string // if set, the outcome is unknown and the fields below are empty
	Revision int64
	Wrote    bool
	Seen     [keysPerGroup]cell // Key before the operation; all keys for a list
}

// A rangeRead is the content of a prefix at a revision, as one member returned it.
type rangeRead struct {
	Member   string
	Prefix   string
	Revision int64
	Keys     map[string]cell
}

type event struct {
	Revision int64
	Key      string
	Cell     cell // zero for a deletion
}

// A watchSession is one watch of the client library, including its automatic reconnections.
type watchSession struct {
	Member    string
	Start     int64
	Responses []watchResponse
	Error     string // why it was canceled
}

// A watchResponse has events, a progress notification, or the compaction that canceled the watch.
type watchResponse struct {
	At        time.Duration
	Events    []event
	Progress  int64
	Compacted int64
}

type lease struct {
	Keys      []string // attached in one transaction
	TTL       time.Duration
	RenewedAt time.Duration // when the last successful grant or renewal was sent
	RevokedAt time.Duration // when a revocation was sent, or 0
}

// A lockHold is a successful Lock call, and the read-modify-write of protectedKey under that lock.
type lockHold struct {
	Key           string
	Revision      int64 // of the Lock response
	ReadMod       int64 // the mod revision that the holder read
	WriteRevision int64 // 0 unless the write was acknowledged
}

// A win is a successful Lock or Campaign call on queueName.
type win struct {
	Key string
	By  int64 // the revision of a read right after the call
}

type memberHash struct {
	Member   string
	Revision int64
	Hash     uint32
}

type restore struct {
	Source string
	Target int64 // the requested revision
	// AtLeast accepts any revision from Target on.
	AtLeast  bool
	Error    string
	Revision int64 // the highest one in the restored database
	Keys     map[string]cell
	Facts    []string
}

// A span bounds a moment. Both ends are included.
type span struct{ From, To time.Duration }

const never = time.Duration(math.MaxInt64)

// A fact states that a user, a role, a permission, a user's role or a lease exists. It is created and removed at most
// once. A span starts when the request was sent, and ends with its acknowledgement, or never if the outcome is unknown.
type fact struct{ Created, Removed span }

type backupHistory struct {
	MaxAge   time.Duration  // of `latest`, after a green status
	Polls    map[string]int // by outcome
	Restores []greenRestore
}

// A greenRestore is a restore of `latest` after the backup status was green for three intervals.
type greenRestore struct {
	Member   string // that answered the polls
	Status   backupStatus
	GreenFor time.Duration
	PolledAt time.Duration // when the last poll started
	CopiedAt time.Duration // when the copy of the repository was complete

	Error       string
	ChangedKeys map[string]cell // since the previous successful restore, which keeps the history small
	Facts       []string
}

type faultRecord struct {
	Episode    int
	Name       string
	Targets    string
	Detail     string
	Start, End time.Duration
}

// A memberStart is a start of Raft under a member ID. A machine has a new disk after each erasure.
type memberStart struct{ ID, Disk string }

// An exit is the end of a member's process that the test did not request.
type exit struct {
	Member  string
	At      time.Duration
	Status  string
	Crashed bool   // by a signal, such as a failed assertion
	Cause   string // the fault that allows the exit, or ""
}

// digest shortens a value to its unique name and a checksum.
func digest(value []byte) string {
	name, _, _ := bytes.Cut(value, []byte(" "))
	return fmt.Sprintf("%.32s#%08x", name, crc32.ChecksumIEEE(value))
}

func cellOf(kv *mvccpb.KeyValue) cell {
	if kv == nil {
		return cell{}
	}
	return cell{Value: digest(kv.Value), Create: kv.CreateRevision, Mod: kv.ModRevision, Version: kv.Version}
}

func groupKeyPrefix(group int) string { return fmt.Sprintf("%s%d/", groupPrefix, group) }
func groupKey(group, key int) string  { return fmt.Sprint(groupKeyPrefix(group), key) }

// A recorder guards the history during the run.
type recorder struct {
	start   time.Time
	mutex   sync.Mutex
	history history
}

func (r *recorder) now() time.Duration { return time.Since(r.start) }

func (r *recorder) update(change func(*history)) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	change(&r.history)
}

func (h *history) save(path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	compressed, _ := gzip.NewWriterLevel(f, gzip.BestSpeed)
	return errors.Join(json.NewEncoder(compressed).Encode(h), compressed.Close(), f.Close())
}

func loadHistory(path string) (*history, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	compressed, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	h := &history{}
	return h, json.NewDecoder(compressed).Decode(h)
}
