package tiercel

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
)

const (
	// learnAfter is how long a client is in use before it asks for the other nodes: most
	// commands have ended by then.
	learnAfter = time.Second
	// firstStallTimeout bounds the first attempt at a server that does not answer while there
	// are others. It doubles after each stalled attempt, and at least each time all were tried.
	firstStallTimeout = 5 * time.Second
)

// servers are the nodes that a client may speak to: those that the user named, and then
// the others of their cluster. Calls without a route use the same one until it fails.
type servers struct {
	mu      sync.Mutex
	all     []server
	named   int // the first named entries come from the user
	current int
}

type server struct {
	url  *url.URL
	http *http.Client // that of its peer; nil if the user named it
}

func parseServers(text string) (*servers, error) {
	s := &servers{}
	for _, one := range strings.Split(text, ",") {
		u, err := parseServer(strings.TrimSpace(one))
		if err != nil {
			return nil, err
		}
		s.all = append(s.all, server{url: u})
	}
	s.named = len(s.all)
	return s, nil
}

func (s *servers) now() server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[s.current]
}

func (s *servers) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// leave makes the next server the one in use, unless another call has done so already. It
// reports whether there is another.
func (s *servers) leave(from *url.URL) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all[s.current].url == from {
		s.current = (s.current + 1) % len(s.all)
	}
	return len(s.all) > 1
}

// setLearned replaces the servers that the user did not name. The server in use stays if it is among them.
func (s *servers) setLearned(learned []*peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	inUse := s.all[s.current]
	s.all = s.all[:s.named]
	for _, p := range learned {
		// Keep the same entry, because calls in flight pass its url to leave, which compares pointers.
		if p.http == inUse.http {
			s.all = append(s.all, inUse)
		} else if !slices.ContainsFunc(s.all, func(known server) bool { return known.url.Host == p.url.Host }) {
			s.all = append(s.all, server{new(*p.url), p.http}) // a copy, because p.url marks attempts with a route
		}
	}
	// If the server in use is no longer listed, return to the first one that the user named.
	s.current = max(0, slices.Index(s.all, inUse))
}

// names lists the servers for a message.
func (s *servers) names() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := make([]string, len(s.all))
	for i, u := range s.all {
		names[i] = u.url.String()
	}
	return strings.Join(names, ", ")
}

// stallTimeout is the least time that attempt number may stand still before another server is tried. It doubles with
// each round through the servers. A single server gets the whole timeout, because there is no other to try.
func (c *Client) stallTimeout(number int) time.Duration {
	n := c.servers.count()
	if n == 1 {
		return c.timeout
	}
	// The shift is capped so that the duration cannot overflow.
	return min(c.timeout, c.firstStall<<min(20, (number-1)/n))
}

// unreached returns the error to report when all servers have failed.
func (c *Client) unreached(f *failure) error {
	if c.servers.count() == 1 || !f.unreachable {
		return f
	}
	g := *f
	g.err = model.Errorf(f.err.Code, f.err.Op,
		"none of %s can be reached; the last: %s", c.servers.names(), f.err.Message)
	return &g
}

// Alive reports whether the node at a URL answers. It is not sent the token.
func (c *Client) Alive(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/healthz", nil)
	if err != nil {
		return false
	}
	resp, err := c.http.Do(req)
	var certificate *tls.CertificateVerificationError
	if err != nil {
		return errors.As(err, &certificate) // an untrusted server is still alive
	}
	return resp.Body.Close() == nil
}
