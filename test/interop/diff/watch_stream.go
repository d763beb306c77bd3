// Reads Watch streams from both servers and dispatches their responses.
package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

const watchMethod = "/etcdserverpb.Watch/Watch"

var bidiDesc = grpc.StreamDesc{ServerStreams: true, ClientStreams: true}

// watchSide is a Watch stream to one server. A goroutine queues the responses for the scenario.
type watchSide struct {
	stream grpc.ClientStream
	cancel context.CancelFunc
	mutex  sync.Mutex
	more   *sync.Cond
	queue  []*pb.WatchResponse
	err    error
}

func openSide(conn *grpc.ClientConn) (*watchSide, error) {
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(context.Background(), "hasleader", "true"))
	stream, err := conn.NewStream(ctx, &bidiDesc, watchMethod)
	if err != nil {
		cancel()
		return nil, err
	}
	s := &watchSide{stream: stream, cancel: cancel}
	s.more = sync.NewCond(&s.mutex)
	go s.read()
	return s, nil
}

func (s *watchSide) read() {
	for {
		var body []byte
		err := s.stream.RecvMsg(&body)
		m := &pb.WatchResponse{}
		if err == nil {
			err = proto.Unmarshal(body, m)
		}
		s.mutex.Lock()
		if err != nil {
			s.err = err
		} else {
			s.queue = append(s.queue, m)
		}
		s.more.Broadcast()
		s.mutex.Unlock()
		if err != nil {
			return
		}
	}
}

// take returns the next response, or nil on timeout.
func (s *watchSide) take(wait time.Duration) (*pb.WatchResponse, error) {
	end := time.Now().Add(wait) // before the timer starts, so that its only wakeup cannot come too early
	timer := time.AfterFunc(wait, func() {
		s.mutex.Lock()
		s.more.Broadcast()
		s.mutex.Unlock()
	})
	defer timer.Stop()
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for len(s.queue) == 0 {
		if s.err != nil {
			return nil, s.err
		}
		if !time.Now().Before(end) {
			return nil, nil
		}
		s.more.Wait()
	}
	m := s.queue[0]
	s.queue = s.queue[1:]
	return m, nil
}

// received holds what one server sent to one watch.
type received struct {
	events    []*mvccpb.Event
	last      *pb.WatchResponse // last response with events
	fragments []int             // number of events in each fragment

}

// watch is one watch that exists on both servers.
type watch struct {
	id        int64
	request   *pb.WatchCreateRequest
	from      int64 // first revision
	isDead    bool  // canceled by a compaction
	isCreated [2]bool
	isSynced  bool // known to be synced on both servers
	received  [2]received
	want      []*mvccpb.Event
	processed int // history events already processed
	checked   int // events already compared
	counted   int
}

type progress struct {
	rev    int64
	counts map[int64]int // events that each watch had received before this notification
}

// pairStream is the same Watch stream on both servers.
type pairStream struct {
	sides           [2]*watchSide
	watches         map[int64]*watch
	pendingProgress [2]int // progress requests without a response
	progress        [2][]progress
	answers         [2][]*pb.WatchResponse // creation and cancellation responses not yet consumed
}

func (p *pair) openStream() (*pairStream, error) {
	s := &pairStream{watches: map[int64]*watch{}}
	for i, conn := range p.conns {
		var err error
		if s.sides[i], err = openSide(conn); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *pairStream) close() {
	for _, side := range s.sides {
		side.cancel()
	}
}

func (s *pairStream) send(m *pb.WatchRequest) error {
	body, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	for _, side := range s.sides {
		if err = side.stream.SendMsg(&body); err != nil {
			return err
		}
	}
	return nil
}

func name(server int) string { return [2]string{"the reference", "ours"}[server] }

// sort dispatches a response to its watch or queue and checks its revisions.
func (s *pairStream) sort(server int, m *pb.WatchResponse) error {
	if m.Created || m.Canceled {
		s.answers[server] = append(s.answers[server], m)
		return nil
	}
	if len(m.Events) == 0 {
		return s.sortProgress(server, m)
	}
	w := s.watches[m.WatchId]
	if w == nil {
		return fmt.Errorf("%s sends events to watch %d, which is not there: %v", name(server), m.WatchId, m)
	}
	t := &w.received[server]
	first, last := m.Events[0].Kv.ModRevision, m.Events[len(m.Events)-1].Kv.ModRevision
	if t.last != nil && !t.last.Fragment && first <= t.events[len(t.events)-1].Kv.ModRevision {
		return fmt.Errorf("%s cuts revision %d of watch %d", name(server), first, m.WatchId)
	}
	if m.Header.Revision < last {
		return fmt.Errorf("%s: a header of revision %d for events to %d", name(server), m.Header.Revision, last)
	}
	if m.Fragment || (t.last != nil && t.last.Fragment) {
		t.fragments = append(t.fragments, len(m.Events))
	}
	t.events = append(t.events, m.Events...)
	t.last = m
	return nil
}

func (s *pairStream) sortProgress(server int, m *pb.WatchResponse) error {
	if m.WatchId != -1 || s.pendingProgress[server] == 0 {
		return fmt.Errorf("%s: unrequested progress notification: %v", name(server), m)
	}
	s.pendingProgress[server]--
	p := progress{rev: m.Header.Revision, counts: map[int64]int{}}
	for id, w := range s.watches {
		if !w.isCreated[server] {
			continue
		}
		p.counts[id] = len(w.received[server].events)
	}
	s.progress[server] = append(s.progress[server], p)
	return nil
}

// until dispatches one server's responses until the condition holds. It returns errTimeout after `wait`.
func (s *pairStream) until(server int, wait time.Duration, is func() bool) error {
	end := time.Now().Add(wait)
	for !is() {
		m, err := s.sides[server].take(time.Until(end))
		if err != nil {
			return fmt.Errorf("%s: the stream has ended: %w", name(server), err)
		}
		if m == nil {
			return errTimeout
		}
		if err = s.sort(server, m); err != nil {
			return err
		}
	}
	return nil
}

var errTimeout = fmt.Errorf("timed out waiting for a watch response")

// answer returns the next creation or cancellation response from each server.
func (s *pairStream) answer() (both [2]*pb.WatchResponse, err error) {
	for i := range s.sides {
		if err = s.until(i, hangLimit, func() bool { return len(s.answers[i]) > 0 }); err != nil {
			return both, fmt.Errorf("%s: %w", name(i), err)
		}
		both[i] = s.answers[i][0]
		s.answers[i] = s.answers[i][1:]
	}
	return both, nil
}

// drain dispatches all queued responses without blocking.
func (s *pairStream) drain() error {
	for i := range s.sides {
		for {
			m, err := s.sides[i].take(0)
			if err != nil {
				return fmt.Errorf("%s: the stream has ended: %w", name(i), err)
			}
			if m == nil {
				break
			}
			if err = s.sort(i, m); err != nil {
				return err
			}
		}
	}
	return nil
}
