package test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const shutdownDelay = time.Second

// service sends each new connection to the next ready pod.
type service struct {
	roots *x509.CertPool
	token string

	mu        sync.Mutex
	endpoints []string
	next      int
	removed   map[string]time.Time
}

func newService(s secrets) *service {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.read("tiercel-tls", "ca.crt"))
	return &service{roots: roots, token: string(s.read("tiercel-admin", "token")), removed: map[string]time.Time{}}
}

func (s *service) add(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endpoints = append(s.endpoints, address)
}

func (s *service) remove(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endpoints = slices.DeleteFunc(s.endpoints, func(a string) bool { return a == address })
	s.removed[address] = time.Now()
}

// client keeps one connection through the service, and repeats no request.
type client struct {
	*service
	http     http.Client
	endpoint string
}

func (s *service) client() *client {
	c := &client{service: s}
	c.http = http.Client{Timeout: time.Minute, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: s.roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			s.mu.Lock()
			s.next++
			c.endpoint = s.endpoints[s.next%len(s.endpoints)]
			s.mu.Unlock()
			return new(net.Dialer).DialContext(ctx, network, c.endpoint)
		},
	}}
	return c
}

func (c *client) do(method, path, body string) (*http.Response, error) {
	req := must(http.NewRequest(method, "https://tiercel.tiercel.svc:8880/api/v1/storage"+path,
		strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+c.token)
	return c.http.Do(req)
}

// ask sends one request on a new connection.
func (s *service) ask(method, path string) string {
	c := s.client()
	defer c.http.CloseIdleConnections()
	return answer(c.do(method, path, ""))
}

// overslept reports whether the client's pod was allowed to close its connections by now. A machine that stalls can
// keep a client from sending anything for the whole delay.
func (c *client) overslept() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, removed := c.removed[c.endpoint]
	return removed && time.Since(at) >= shutdownDelay
}

// write stores files of tiers 1 and 2 until stop is called, which returns their paths. The content of a file is its
// path. A failed write fails the test.
func (s *service) write(t *testing.T) (stop func() []string) {
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	t.Cleanup(writers.Wait)
	stored, longest := make([][]string, 6), make([]time.Duration, 6)
	for w := range stored {
		writers.Go(func() {
			for c, n := s.client(), 0; ctx.Err() == nil; n++ {
				path, began := fmt.Sprintf("/files/%s/%d-%d", []string{"models", "vectors"}[w%2], w, n), time.Now()
				resp, err := c.do("PUT", path, path)
				longest[w] = max(longest[w], time.Since(began))
				switch got := answer(resp, err); {
				case strings.HasPrefix(got, "201"):
					stored[w] = append(stored[w], path)
				case err != nil && c.overslept():
					t.Logf("%s came after the shutdown delay: %s", path, got)
				default:
					t.Errorf("the write of %s failed: %s", path, got)
					return
				}
				<-time.After(80 * time.Millisecond)
			}
		})
	}
	return func() []string {
		cancel()
		writers.Wait()
		t.Logf("%d writes; the longest took %v", len(slices.Concat(stored...)), slices.Max(longest))
		return slices.Concat(stored...)
	}
}
