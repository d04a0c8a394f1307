package connection

import (
	"context"
	"net"
	"sync"
	"time"

	"tiercel/internal/env"
)

// sampled passes connections to the task that samples them, which sleeps while there are none.
type sampled[T interface{ release() }] struct {
	active []T // owned by the task

	mu    sync.Mutex
	added []T           // since the last sample
	wake  chan struct{} // not nil while the task sleeps
}

func (s *sampled[T]) add(conn T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.added = append(s.added, conn)
	if s.wake != nil {
		close(s.wake)
		s.wake = nil
	}
}

// adopt makes the new connections active. If none is active then, it returns a channel that the next add closes.
func (s *sampled[T]) adopt() (idle <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active = append(s.active, s.added...)
	s.added = nil
	if len(s.active) == 0 {
		s.wake = make(chan struct{})
	}
	return s.wake
}

// run calls sample whenever connections become active, until ctx ends. No connection keeps its limit afterwards.
func (s *sampled[T]) run(ctx context.Context, e env.Env, sample func(context.Context, env.Env)) error {
	defer func() {
		left := s.active
		s.active = nil
		for _, conn := range left {
			conn.release()
		}
	}()
	for ctx.Err() == nil {
		if idle := s.adopt(); idle == nil || e.Wait(ctx, idle) == nil {
			sample(ctx, e)
		}
	}
	return nil
}

// next waits for the next sample. It returns false if no connection is active, or ctx has ended.
// The second adopt includes the connections that were added during the wait.
func (s *sampled[T]) next(ctx context.Context, e env.Env, interval time.Duration) bool {
	return s.adopt() == nil && e.Sleep(ctx, interval) && s.adopt() == nil
}

// onSameHost reports whether the traffic of c does not cross the node's network link, and so needs no limit.
func onSameHost(c net.Conn) bool {
	local, _ := c.LocalAddr().(*net.TCPAddr)
	remote, _ := c.RemoteAddr().(*net.TCPAddr)
	return local == nil || remote == nil || remote.IP.IsLoopback() || remote.IP.Equal(local.IP)
}
