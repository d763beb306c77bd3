// SPDX-License-Identifier: Apache-2.0
//
// An in-memory connection for TLS handshakes.

package main

import (
	"bytes"
	"io"
	"net"
	"sync"
	"time"
)

// pipe is one end of a buffered connection. Data written before Close stays readable, so alerts are delivered.
type pipe struct {
	net.Conn // nil; the remaining methods are never called
	in, out  *queue
}

type queue struct {
	lock   sync.Mutex
	moved  *sync.Cond
	bytes  bytes.Buffer
	closed bool
}

func newQueue() *queue {
	q := &queue{}
	q.moved = sync.NewCond(&q.lock)
	return q
}

func newPipe() (a, b *pipe) {
	x, y := newQueue(), newQueue()
	return &pipe{in: x, out: y}, &pipe{in: y, out: x}
}

func (p *pipe) Read(to []byte) (int, error) {
	p.in.lock.Lock()
	defer p.in.lock.Unlock()
	for p.in.bytes.Len() == 0 {
		if p.in.closed {
			return 0, io.EOF
		}
		p.in.moved.Wait()
	}
	return p.in.bytes.Read(to)
}

func (p *pipe) Write(from []byte) (int, error) {
	p.out.lock.Lock()
	defer p.out.lock.Unlock()
	p.out.moved.Broadcast()
	return p.out.bytes.Write(from)
}

func (p *pipe) Close() error {
	p.out.lock.Lock()
	defer p.out.lock.Unlock()
	p.out.closed = true
	p.out.moved.Broadcast()
	return nil
}

func (p *pipe) SetDeadline(time.Time) error      { return nil }
func (p *pipe) SetWriteDeadline(time.Time) error { return nil }
