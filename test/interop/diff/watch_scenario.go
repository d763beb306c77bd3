// The watch scenario: random watch, lease and KV operations, with compactions and restarts.
package main

import (
	"errors"
	"fmt"
	"sort"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

const (
	streamCount           = 4
	watchesMax            = 12 // per stream
	progressRetryInterval = 150 * time.Millisecond
	recentMax             = 60
	watchParts            = 6 // the servers restart after each part
	bigKeys               = 12
	bigValue              = 60000 // bytes; with --max-request-bytes 65536, 12 such values exceed one response
	bigEvery              = 1500
	expireEvery           = 2500
	barrierEvery          = 8
)

// scenario is the state of a watch and lease run: unary requests, plus the open watch streams.
type scenario struct {
	run     *runner
	streams [streamCount]*pairStream
	witness *pairStream
	history []*mvccpb.Event
	expired int
	recent  []string
}

func (st *scenario) trace(format string, args ...any) {
	st.recent = append(st.recent, cut(fmt.Sprintf(format, args...)))
	if len(st.recent) > recentMax {
		st.recent = st.recent[1:]
	}
}

func (st *scenario) do(r request) error {
	st.trace("rev %d: %s", st.run.gen.rev, r.print())
	return st.run.do(r)
}

func (st *scenario) rnd(n int) int { return st.run.gen.rnd.Intn(n) }

// differ prints a difference found outside a unary response, with the most recent requests.
func (st *scenario) differ(stream int, err error) error {
	fmt.Printf("DIFFERENCE at request %d: stream %d: %v\nrevision %d, compacted %d\nlast requests:\n", st.run.number, stream, err,
		st.run.gen.rev, st.run.gen.compacted)
	for _, line := range st.recent {
		fmt.Println("  " + line)
	}
	return differs{st.run.number}
}

// ---- event comparison ----

// barrier waits until all watches have received their expected events, and compares them.
func (st *scenario) barrier() error {
	if err := st.extend(); err != nil {
		return st.differ(-1, err)
	}
	for i, s := range st.streams {
		if err := st.compare(s); err != nil {
			return st.differ(i, err)
		}
	}
	return nil
}

// extend appends the witness's new events to the history.
func (st *scenario) extend() error {
	w := st.witness.watches[0]
	for i := range w.received {
		err := st.witness.until(i, hangLimit, func() bool {
			t := w.received[i]
			return st.run.gen.rev < w.from || (len(t.events) > 0 && t.events[len(t.events)-1].Kv.ModRevision >= st.run.gen.rev)
		})
		if err != nil {
			return fmt.Errorf("the witness at %s: %w", name(i), err)
		}
	}
	theirs, mine := w.received[ref].events, w.received[ours].events
	if len(theirs) != len(mine) {
		return fmt.Errorf("the witness received %d events from the reference, %d from ours", len(theirs), len(mine))
	}
	for i := range theirs {
		if !proto.Equal(theirs[i], mine[i]) {
			return fmt.Errorf("the witness's events differ:\n%s\n%s", text(theirs[i]), text(mine[i]))
		}
		st.countEvent(theirs[i])
		st.history = append(st.history, theirs[i])
	}
	w.received[ref].events, w.received[ours].events = nil, nil
	w.received[ref].last, w.received[ours].last = nil, nil
	w.from = st.run.gen.rev + 1
	return nil
}

func (st *scenario) compare(s *pairStream) error {
	for _, w := range s.sorted() {
		w.learn(st.history)
		for i := range w.received {
			err := s.until(i, hangLimit, func() bool { return len(w.received[i].events) >= len(w.want) })
			if err != nil && !errors.Is(err, errTimeout) {
				return err
			}
		}
	}
	if err := s.drain(); err != nil {
		return err
	}
	for _, w := range s.sorted() {
		isNew := len(w.want) > w.checked
		if err := w.eventsDifference(); err != nil {
			return err
		}
		w.isSynced = w.isSynced || isNew
		st.countWatch(w, isNew)
	}
	return st.checkProgress(s)
}

// checkProgress verifies that no event at or below a progress notification's revision arrived after it.
func (st *scenario) checkProgress(s *pairStream) error {
	for i := range s.progress {
		for _, p := range s.progress[i] {
			for id, count := range p.counts {
				w := s.watches[id]
				if w == nil || w.isDead {
					continue
				}
				before := sort.Search(len(w.want), func(k int) bool { return w.want[k].Kv.ModRevision > p.rev })
				if count < before {
					return fmt.Errorf("%s: progress to %d overtook events of watch %d: %d of %d", name(i), p.rev, id, count, before)
				}
			}
		}
		s.progress[i] = nil
	}
	return nil
}

func (s *pairStream) sorted() []*watch {
	out := make([]*watch, 0, len(s.watches))
	for _, w := range s.watches {
		if !w.isDead {
			out = append(out, w)
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].id < out[j].id })
	return out
}

// ---- requests ----

func (st *scenario) createRequest() *pb.WatchCreateRequest {
	g := st.run.gen
	r := &pb.WatchCreateRequest{PrevKv: g.oneIn(2), ProgressNotify: g.oneIn(4), Fragment: g.oneIn(4)}
	r.Key, r.RangeEnd = g.span()
	switch g.rnd.Intn(12) {
	case 0, 1, 2, 3:
	case 4:
		r.StartRevision = g.rev + 1
	case 5:
		r.StartRevision = g.rev + 2 + int64(g.rnd.Intn(30))
	case 6:
		r.StartRevision = g.compacted
	case 7:
		r.StartRevision = max(g.compacted-1-int64(g.rnd.Intn(20)), 1)
	case 8:
		r.StartRevision = []int64{-1, -5, g.rev}[g.rnd.Intn(3)]
	default:
		r.StartRevision = g.pastRevision()
	}
	for n := [6]int{0, 0, 0, 1, 1, 2}[g.rnd.Intn(6)]; n > 0; n-- {
		r.Filters = append(r.Filters, []pb.WatchCreateRequest_FilterType{0, 1, 0, 1, 7}[g.rnd.Intn(5)])
	}
	if g.oneIn(5) {
		r.WatchId = []int64{1, 2, 3, 7, 40, -3, -9}[g.rnd.Intn(7)]
	}
	return r
}

func (st *scenario) create(i int, r *pb.WatchCreateRequest) error {
	s := st.streams[i]
	st.run.number++
	st.trace("rev %d: stream %d create %s", st.run.gen.rev, i, text(r))
	if err := s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}); err != nil {
		return err
	}
	// Register the watch before reading further, because its events may follow immediately.
	w, err := st.created(s, r)
	if err != nil {
		return st.differ(i, err)
	}
	st.countCreate(s, r, w)
	if w != nil && st.isCompacted(r) {
		w.isDead = true
		both, err := s.answer()
		if err == nil {
			err = answersDifference(both)
		}
		if err == nil && (!both[ours].Canceled || both[ours].CompactRevision != st.run.gen.compacted) {
			err = fmt.Errorf("expected a compaction error: %v", both[ours])
		}
		if err != nil {
			return st.differ(i, err)
		}
		st.run.rows.add("watch: canceled by compaction")
	}
	return nil
}

func (st *scenario) isCompacted(r *pb.WatchCreateRequest) bool {
	return r.StartRevision > 0 && r.StartRevision < st.run.gen.compacted
}

// created waits for both creation responses and returns the watch, or nil if it was rejected. Each server's responses
// are ordered, so the watch is registered before its first event is dispatched.
func (st *scenario) created(s *pairStream, r *pb.WatchCreateRequest) (*watch, error) {
	w := &watch{request: r, from: r.StartRevision, isSynced: r.StartRevision == 0 || r.StartRevision > st.run.gen.rev}
	if r.StartRevision == 0 {
		w.from = st.run.gen.rev + 1
	}
	w.processed = sort.Search(len(st.history), func(k int) bool { return st.history[k].Kv.ModRevision >= w.from })
	var both [2]*pb.WatchResponse
	for i := range s.sides {
		if err := s.until(i, hangLimit, func() bool { return len(s.answers[i]) > 0 }); err != nil {
			return nil, fmt.Errorf("%s: %w", name(i), err)
		}
		both[i] = s.answers[i][0]
		s.answers[i] = s.answers[i][1:]
		if i == ref && !both[i].Canceled {
			w.id = both[i].WatchId
			s.watches[w.id] = w
		}
		w.isCreated[i] = true
	}
	if err := answersDifference(both); err != nil {
		return nil, err
	}
	if !both[ours].Created || both[ours].Header.Revision != st.run.gen.rev {
		return nil, fmt.Errorf("not what was asked for: %v", both[ours])
	}
	if both[ours].Canceled {
		return nil, nil
	}
	return w, nil
}

func answersDifference(both [2]*pb.WatchResponse) error {
	for _, m := range both {
		mask(m)
	}
	if proto.Equal(both[ref], both[ours]) {
		return nil
	}
	return fmt.Errorf("other answers\n--- reference\n%s\n--- ours\n%s", text(both[ref]), text(both[ours]))
}

func (st *scenario) cancel(i int, id int64) error {
	s := st.streams[i]
	w := s.watches[id]
	if w != nil {
		// The reference would deliver a canceled watch's pending events to the next watch with the same ID.
		if err := st.barrier(); err != nil {
			return err
		}
	}
	st.run.number++
	st.trace("rev %d: stream %d cancel %d", st.run.gen.rev, i, id)
	err := s.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}})
	if err != nil {
		return err
	}
	if w == nil {
		st.run.rows.add("watch: cancel of an unknown id")
		return nil
	}
	both, err := s.answer()
	if err == nil {
		err = answersDifference(both)
	}
	if err == nil && (!both[ours].Canceled || both[ours].WatchId != id) {
		err = fmt.Errorf("not the answer to a cancel: %v", both[ours])
	}
	if err != nil {
		return st.differ(i, err)
	}
	st.run.rows.addIf(!w.isDead, "watch: cancelled")
	st.run.rows.addIf(w.isDead, "watch: cancelled after it was compacted")
	delete(s.watches, id)
	return nil
}

// progress requests a progress notification. If one is expected, it retries until both servers send it. An unexpected
// one is detected when later responses are read.
func (st *scenario) progress(i int) error {
	s := st.streams[i]
	isDue := len(s.watches) > 0
	isFuture, isDead := false, false
	for _, w := range s.watches {
		isFuture, isDead = isFuture || w.from > st.run.gen.rev+1, isDead || w.isDead
		isFuture = isFuture || w.request.StartRevision > st.run.gen.rev
	}
	isDue = isDue && !isFuture && !isDead
	st.run.number++
	st.trace("rev %d: stream %d progress, due %v", st.run.gen.rev, i, isDue)
	progressRequest := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	if !isDue {
		st.run.rows.addIf(len(s.watches) == 0, "progress: no watches")
		st.run.rows.addIf(isFuture, "progress: a watch from the future")
		st.run.rows.addIf(isDead, "progress: a compacted watch")
		return s.send(progressRequest)
	}
	st.run.rows.add("progress: answered")
	for end := time.Now().Add(hangLimit); ; {
		if err := s.send(progressRequest); err != nil {
			return err
		}
		s.pendingProgress[ref]++
		s.pendingProgress[ours]++
		has := func(k int) func() bool {
			return func() bool {
				n := len(s.progress[k])
				return n > 0 && s.progress[k][n-1].rev == st.run.gen.rev
			}
		}
		timedOut := false
		for k := range s.sides {
			err := s.until(k, progressRetryInterval, has(k))
			if err != nil && !errors.Is(err, errTimeout) {
				return st.differ(i, err)
			}
			timedOut = timedOut || err != nil
		}
		if !timedOut {
			break
		}
		if time.Now().After(end) {
			return st.differ(i, fmt.Errorf("no progress: answered %v", s.progress))
		}
	}
	for _, w := range s.watches {
		w.isSynced = true
	}
	return nil
}

func (st *scenario) sendEmptyRequest(i int) error {
	st.run.number++
	st.trace("stream %d: an empty request", i)
	st.run.rows.add("watch: an empty request")
	return st.streams[i].send(&pb.WatchRequest{})
}

// reopen closes a stream with all its watches and opens a new one.
func (st *scenario) reopen(i int) error {
	st.trace("stream %d reopened", i)
	st.streams[i].close()
	var err error
	st.streams[i], err = st.run.pair.openStream()
	return err
}

// ---- compaction and restarts ----

// compact first cancels the watches that may still be unsynced, because timing decides whether a compaction cancels
// them.
func (st *scenario) compact() error {
	g := st.run.gen
	r := &pb.CompactionRequest{Revision: g.revision(), Physical: g.oneIn(3)}
	if g.rev-r.Revision < 40 && !g.oneIn(4) {
		r.Revision = g.rev - 40
	}
	if r.Revision <= 0 {
		return nil
	}
	if err := st.barrier(); err != nil { // previous values are read when events are sent, so deliver them first
		return err
	}
	for i, s := range st.streams {
		for _, w := range s.sorted() {
			if !w.isSynced && w.from < r.Revision {
				if err := st.cancel(i, w.id); err != nil {
					return err
				}
			}
		}
	}
	return st.do(encode(kv+"Compact", r))
}

// restart restarts both servers and resumes about half of the watches from their next revision.
func (st *scenario) restart(how string) error {
	if err := st.barrier(); err != nil {
		return err
	}
	var again [streamCount][]*pb.WatchCreateRequest
	for i, s := range st.streams {
		for _, w := range s.sorted() {
			if st.rnd(2) == 0 {
				r := proto.Clone(w.request).(*pb.WatchCreateRequest)
				r.StartRevision = max(r.StartRevision, st.run.gen.rev+1)
				again[i] = append(again[i], r)
			}
		}
		s.close()
	}
	st.witness.close()
	st.trace("restart: %s", how)
	if err := st.run.restart(how); err != nil {
		return err
	}
	st.run.rows.add("restart: %s", how)
	if err := st.open(); err != nil {
		return err
	}
	for i := range again {
		for _, r := range again[i] {
			st.run.rows.add("watch: resumed after a restart")
			if err := st.create(i, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// open creates the streams and the witness.
func (st *scenario) open() error {
	for i := range st.streams {
		var err error
		if st.streams[i], err = st.run.pair.openStream(); err != nil {
			return err
		}
	}
	var err error
	if st.witness, err = st.run.pair.openStream(); err != nil {
		return err
	}
	r := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: st.run.gen.rev + 1, PrevKv: true}
	if err = st.witness.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}); err != nil {
		return err
	}
	_, err = st.created(st.witness, r)
	return err
}

// ---- request mix ----

func (st *scenario) write() error {
	g := st.run.gen
	switch g.rnd.Intn(10) {
	case 0, 1, 2, 3, 4:
		return st.do(encode(kv+"Put", g.putRequest()))
	case 5, 6:
		return st.do(encode(kv+"DeleteRange", g.deleteRequest()))
	}
	for {
		r := encode(kv+"Range", g.rangeRequest())
		if g.oneIn(2) {
			r = g.txn()
		}
		if !g.kills(r) && len(r.body) < bigValue {
			return st.do(r)
		}
	}
}

func (st *scenario) watchOp() error {
	i := st.rnd(streamCount)
	s := st.streams[i]
	switch n := st.rnd(20); {
	case n < 10:
		if len(s.watches) < watchesMax {
			return st.create(i, st.createRequest())
		}
		return st.cancel(i, st.anyID(s))
	case n < 13:
		return st.cancel(i, st.anyID(s))
	case n < 18:
		return st.progress(i)
	case n == 18 && st.rnd(4) == 0:
		return st.reopen(i)
	default:
		return st.sendEmptyRequest(i)
	}
}

func (st *scenario) anyID(s *pairStream) int64 {
	if len(s.watches) == 0 || st.rnd(10) == 0 {
		return []int64{999, -2, 0, 1 << 40}[st.rnd(4)]
	}
	ids := make([]int64, 0, len(s.watches))
	for id := range s.watches {
		ids = append(ids, id)
	}
	sort.Slice(ids, func(a, b int) bool { return ids[a] < ids[b] })
	return ids[st.rnd(len(ids))]
}

// big deletes enough data in one revision to fragment the responses of watches that allow fragmentation.
func (st *scenario) big() error {
	key := func(n int) []byte { return []byte(fmt.Sprintf("big/%02d", n)) }
	if err := st.barrier(); err != nil {
		return err
	}
	for _, fragment := range []bool{true, false} {
		r := &pb.WatchCreateRequest{Key: []byte("big/"), RangeEnd: []byte("big0"), PrevKv: true, Fragment: fragment}
		if err := st.create(0, r); err != nil {
			return err
		}
	}
	for n := 0; n < bigKeys; n++ {
		value := make([]byte, bigValue-st.rnd(1000))
		if err := st.do(encode(kv+"Put", &pb.PutRequest{Key: key(n), Value: value})); err != nil {
			return err
		}
	}
	if err := st.barrier(); err != nil {
		return err
	}
	for _, s := range st.streams {
		for _, w := range s.watches {
			w.received[ref].fragments, w.received[ours].fragments = nil, nil
		}
	}
	if err := st.do(encode(kv+"DeleteRange", &pb.DeleteRangeRequest{Key: []byte("big/"), RangeEnd: []byte("big0")})); err != nil {
		return err
	}
	if err := st.barrier(); err != nil {
		return err
	}
	for i, s := range st.streams {
		for _, w := range s.sorted() {
			if w.received[ref].fragments == nil && w.received[ours].fragments == nil {
				continue
			}
			if !equalInts(w.received[ref].fragments, w.received[ours].fragments) {
				return st.differ(i, fmt.Errorf("watch %d is fragmented differently: %v and %v", w.id, w.received[ref].fragments, w.received[ours].fragments))
			}
			st.run.rows.add("watch: fragments")
		}
	}
	return nil
}

func (st *scenario) step() error {
	n := st.run.number
	switch x := st.rnd(1000); {
	case x < 560:
		return st.write()
	case x < 760:
		return st.watchOp()
	case x < 985:
		return st.leaseOp()
	case x < 990 && n > 100:
		return st.compact()
	default:
		return st.do(encode(maintenanceStatus, &pb.StatusRequest{}))
	}
}

const maintenanceStatus = maintenance + "Status"

// watchScenario sends n requests in several parts, with a clean restart or a kill after each part.
func watchScenario(run *runner, n int) error {
	st := &scenario{run: run}
	run.gen.drawLease = st.drawLease
	if err := run.begin(); err != nil {
		return err
	}
	if err := st.open(); err != nil {
		return err
	}
	nextBig, nextExpire := bigEvery, expireEvery
	for part := 0; part < watchParts; part++ {
		for run.number < n*(part+1)/watchParts {
			if err := st.step(); err != nil {
				return err
			}
			if st.rnd(barrierEvery) == 0 {
				if err := st.barrier(); err != nil {
					return err
				}
			}
			if run.number >= nextBig {
				nextBig += bigEvery
				if err := st.big(); err != nil {
					return err
				}
			}
			if run.number >= nextExpire {
				nextExpire += expireEvery
				if err := st.expire(); err != nil {
					return err
				}
			}
		}
		if err := st.restart([]string{"stop", "kill"}[part%2]); err != nil {
			return err
		}
	}
	return st.barrier()
}
