// Compares Hash and HashKV around compactions and restarts.
package main

import (
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

const (
	// Number of writes before a phase compacts. It exceeds the reference's deletion batch, so that some hashes are
	// requested while the compaction is running.
	burst = 600
	// Retry limit and interval while waiting for background work on both servers.
	settleTries = 400
	settleWait  = 25 * time.Millisecond
)

// settle retries a Hash request until the responses match. Hash depends on the progress of physical compaction, which
// is asynchronous on both servers.
func (run *runner) settle(r request) (theirs, mine reply, what string) {
	for i := 0; i < settleTries; i++ {
		time.Sleep(settleWait)
		theirs, mine = run.pair.send(r)
		if what = difference(r, theirs, mine); what == "" {
			break
		}
	}
	return theirs, mine, what
}

// hashKey holds the two values that determine a hash: the reported compaction revision and the hashed revision.
type hashKey struct{ compacted, rev int64 }

// hashFacts distinguishes a wrong hash from a difference in compaction timing.
//
// After a compaction to revision R finishes, a member answers HashKV(R) with the hash computed during the compaction
// and reports the previous compaction revision. Until then it computes the hash on demand and reports R. If a
// compaction starts before the previous one finishes, its hash is not cached. The response therefore depends on
// timing, but the hash for each hashKey does not.
type hashFacts struct {
	values     map[hashKey]uint32
	empty      map[int64]bool // revisions without live keys, recorded before they are compacted
	inFlight   bool           // a compaction may be running on either server
	overlapped bool           // compactions have overlapped since the last restart
}

func (f *hashFacts) restarted() { f.inFlight, f.overlapped = true, false }

func (f *hashFacts) learn(r request, theirs reply) {
	if r.method != kv+"Compact" {
		return
	}
	var req pb.CompactionRequest
	if proto.Unmarshal(r.body, &req) != nil {
		return
	}
	if theirs.ok() {
		f.overlapped = f.overlapped || f.inFlight
		f.inFlight = !req.Physical
	} else if req.Physical && theirs.text == compactedText {
		f.inFlight = false
	}
}

// contradicts records the hash and reports whether a different one was seen for the same hashKey.
func (f *hashFacts) contradicts(req *pb.HashKVRequest, resp *pb.HashKVResponse) bool {
	key := hashKey{resp.CompactRevision, req.Revision}
	if key.rev == 0 {
		key.rev = resp.Header.GetRevision()
	}
	known, has := f.values[key]
	f.values[key] = resp.Hash
	return has && known != resp.Hash
}

const compactedText = "etcdserver: mvcc: required revision has been compacted"

// hashDifference checks both HashKV responses against the recorded hashes. It ignores differences that compaction
// timing explains.
func (run *runner) hashDifference(r request, theirs, mine reply, what string) string {
	var req pb.HashKVRequest
	if proto.Unmarshal(r.body, &req) != nil {
		return what
	}
	var answers [2]*pb.HashKVResponse
	isUnsure := false
	for i, answer := range []reply{theirs, mine} {
		if !answer.ok() {
			continue
		}
		m, err := parse(r.method, answer.messages[0])
		if err != nil {
			return "malformed answer"
		}
		answers[i] = m.(*pb.HashKVResponse)
		if run.hashes.contradicts(&req, answers[i]) {
			if isUnsure = run.isEmptyAt(req.Revision); !isUnsure {
				return []string{"the reference", "ours"}[i] + " answers another hash than before (or than the other) here"
			}
		}
	}
	if what != "" && isUnsure && run.hashes.inFlight {
		run.rows.add("hashkv: no key lives, a compaction runs")
		return ""
	}
	if what != "" && (run.hashes.inFlight || run.hashes.overlapped) && isLag(answers, theirs, mine) {
		run.rows.add("hashkv: only one had the compaction's hash")
		return ""
	}
	return what
}

// isEmptyAt reports whether no key is live at the revision. In that case the set of kept revisions is empty and the
// hash skips nothing, so it depends on the progress of physical compaction.
func (run *runner) isEmptyAt(rev int64) bool {
	if run.hashes.empty[rev] || rev == 0 && run.hashes.empty[run.gen.rev] {
		return true
	}
	r := encode(kv+"Range", &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: max(rev, 0), CountOnly: true})
	answer := call(run.pair.conns[ref], r.method, r.body)
	if !answer.ok() {
		return false
	}
	m, err := parse(r.method, answer.messages[0])
	return err == nil && m.(*pb.RangeResponse).Count == 0
}

func isLag(answers [2]*pb.HashKVResponse, theirs, mine reply) bool {
	if answers[ref] != nil && answers[ours] != nil {
		return answers[ref].CompactRevision != answers[ours].CompactRevision &&
			answers[ref].Header.GetRevision() == answers[ours].Header.GetRevision()
	}
	return theirs.text+mine.text == compactedText
}

// barrier waits until no compaction is running on either server. It repeats the last compaction as a physical one,
// which fails only after all earlier compactions finish. It does nothing during a CORRUPT alarm, which rejects all
// compactions.
func (run *runner) barrier() error {
	if !run.hashes.inFlight || run.gen.compacted < 0 || run.gen.isCorrupt() {
		return nil
	}
	return run.compactAt(run.gen.compacted, true)
}

// begin reads the initial revision of both servers.
func (run *runner) begin() error {
	return run.do(encode(maintenance+"Status", &pb.StatusRequest{}))
}

// everyHash compares HashKV at every readable revision and at one more on each end.
func (run *runner) everyHash(when string) error {
	for rev := max(run.gen.compacted-1, 1); rev <= run.gen.rev+1; rev++ {
		if err := run.do(encode(maintenance+"HashKV", &pb.HashKVRequest{Revision: rev})); err != nil {
			return fmt.Errorf("%s: %w", when, err)
		}
	}
	run.rows.add("hashkv: every revision %s", when)
	return run.do(encode(maintenance+"HashKV", &pb.HashKVRequest{}))
}

func (run *runner) disarm() error {
	for len(run.gen.alarms) > 0 {
		if err := run.do(encode(maintenance+"Alarm", run.gen.disarmRequest())); err != nil {
			return err
		}
	}
	return nil
}

// fill writes puts and deletes, so that the next compaction finds tombstones.
func (run *runner) fill() error {
	for i := 0; i < burst; i++ {
		r := encode(kv+"Put", &pb.PutRequest{Key: run.gen.key(), Value: run.gen.value()})
		if run.gen.oneIn(4) {
			r = encode(kv+"DeleteRange", &pb.DeleteRangeRequest{Key: run.gen.key()})
		}
		if err := run.do(r); err != nil {
			return err
		}
	}
	return nil
}

func (run *runner) compactAt(rev int64, isPhysical bool) error {
	return run.do(encode(kv+"Compact", &pb.CompactionRequest{Revision: rev, Physical: isPhysical}))
}

// phase runs after each part of the generated requests. It compares HashKV around either a compaction or a restart
// (clean or kill -9), and then the Hash of the whole database.
func (run *runner) phase(part int) error {
	steps := []func() error{run.disarm, run.fill}
	if part == 0 {
		steps = append(steps, run.sizes)
	}
	if part%2 == 0 {
		steps = append(steps, run.hashesAroundCompaction)
	} else {
		steps = append(steps, run.hashesAroundRestart(part))
	}
	if part == 1 {
		steps = append(steps, run.hashesOfEmptyStore)
	}
	steps = append(steps, func() error { return run.do(encode(maintenance+"Hash", &pb.HashRequest{})) })
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// sizes finds the largest accepted value by binary search. The limit applies to the size of the Raft entry, which
// includes a request ID that each server generates itself.
func (run *runner) sizes() error {
	refused := requestMax
	for taken := requestMax - 128; refused-taken > 1; {
		n := (taken + refused) / 2
		r := encode(kv+"Put", &pb.PutRequest{Key: []byte("a"), Value: make([]byte, n)})
		if err := run.do(r); err != nil {
			return err
		}
		if run.lastCode == 0 {
			taken = n
		} else {
			refused = n
		}
	}
	run.rows.addIf(refused < requestMax, "large request: the limit to the byte")
	return run.do(encode(kv+"DeleteRange", &pb.DeleteRangeRequest{Key: []byte("a")}))
}

func (run *runner) hashesAroundCompaction() error {
	if err := run.everyHash("before a compaction"); err != nil {
		return err
	}
	if err := run.barrier(); err != nil {
		return err
	}
	at := run.gen.rev - burst/6
	if err := run.compactAt(at, false); err != nil {
		return err
	}
	if err := run.everyHash("during a compaction"); err != nil {
		return err
	}
	// Wait for the physical compaction to finish.
	if err := run.barrier(); err != nil {
		return err
	}
	return run.everyHash("after a compaction")
}

func (run *runner) hashesAroundRestart(part int) func() error {
	how, when := "stop", "after an orderly restart"
	if part%4 == 3 {
		how, when = "kill", "after kill -9"
	}
	return func() error {
		// The compaction may still be running at shutdown. It must resume after the restart.
		if err := run.compactAt(run.gen.rev-burst/6, false); err != nil {
			return err
		}
		if err := run.restart(how); err != nil {
			return err
		}
		return run.everyHash(when)
	}
}
