package connection

import (
	"net"
	"sync"
)

// sampled passes connections to a goroutine that samples them, and that runs only while there are any.
type sampled[T any] struct {
	mu      sync.Mutex
	added   []T // since the last sample
	running bool
}

// add starts run unless it is running.
func (s *sampled[T]) add(conn T, run func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.added = append(s.added, conn)
	if !s.running {
		s.running = true
		go run()
	}
}

// adopt appends the new connections. If the result is empty, the goroutine must return.
func (s *sampled[T]) adopt(conns []T) []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	conns, s.added = append(conns, s.added...), nil
	s.running = len(conns) > 0
	return conns
}

func onSameHost(c net.Conn) bool {
	local, _ := c.LocalAddr().(*net.TCPAddr)
	remote, _ := c.RemoteAddr().(*net.TCPAddr)
	return local == nil || remote == nil || remote.IP.IsLoopback() || remote.IP.Equal(local.IP)
}
