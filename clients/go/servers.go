package tiercel

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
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
// the others of their cluster. All calls use the same one until it fails.
type servers struct {
	mu      sync.Mutex
	all     []*url.URL
	named   int // the first named entries come from the user
	current int
	learned bool
}

func parseServers(text string) (*servers, error) {
	s := &servers{}
	for _, one := range strings.Split(text, ",") {
		u, err := parseServer(strings.TrimSpace(one))
		if err != nil {
			return nil, err
		}
		s.all = append(s.all, u)
	}
	s.named = len(s.all)
	return s, nil
}

func (s *servers) now() *url.URL {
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
	if s.all[s.current] == from {
		s.current = (s.current + 1) % len(s.all)
	}
	return len(s.all) > 1
}

// forget drops a server that the user did not name, and reports whether it did.
func (s *servers) forget(u *url.URL) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.all, u)
	if i < s.named {
		return false
	}
	s.all = slices.Delete(s.all, i, i+1)
	s.current = 0
	return true
}

// add adds the addresses that a server reported. Since they get the token, they must use that server's scheme, and may
// be loopback only if it is.
func (s *servers) add(source *url.URL, addresses []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, text := range addresses {
		u, err := parseServer(text)
		if err != nil || u.Scheme != source.Scheme || isLoopback(u) && !isLoopback(source) {
			continue
		}
		if !slices.ContainsFunc(s.all, func(known *url.URL) bool { return known.Host == u.Host }) {
			s.all = append(s.all, u)
		}
	}
}

func isLoopback(u *url.URL) bool {
	return u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
}

// names lists the servers for a message.
func (s *servers) names() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := make([]string, len(s.all))
	for i, u := range s.all {
		names[i] = u.String()
	}
	return strings.Join(names, ", ")
}

// learn asks for the other nodes of the cluster, once, when the client has been in use for a while. If the token may
// not list them, the client keeps the servers that the user named.
func (c *Client) learn() {
	c.servers.mu.Lock()
	first := !c.servers.learned
	c.servers.learned = true
	c.servers.mu.Unlock()
	if !first {
		return
	}
	time.AfterFunc(learnAfter, func() {
		ctx, cancel := context.WithTimeout(c.life, firstStallTimeout)
		defer cancel()
		k := &call{op: "workers", method: http.MethodGet, path: "/cluster/workers"}
		resp, err := c.send(ctx, k)
		if err != nil {
			return
		}
		defer resp.Body.Close()
		var list api.WorkerList
		if json.NewDecoder(resp.Body).Decode(&list) != nil {
			return
		}
		var addresses []string
		for _, w := range list.Workers {
			if w.HTTPAddress != nil && w.State == "healthy" {
				addresses = append(addresses, *w.HTTPAddress)
			}
		}
		c.servers.add(k.server, addresses)
	})
}

// stallTimeout is the least time that attempt number may stand still before another server is tried.
func (c *Client) stallTimeout(number int) time.Duration {
	n := c.servers.count()
	if n == 1 {
		return c.timeout
	}
	return min(c.timeout, firstStallTimeout<<min(20, (number-1)/n))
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
