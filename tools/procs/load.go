package procs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Load is a set of writers that use separate paths. If a connection breaks or a node reports that it is starting or
// stopping, the request is retried on another node with the same Idempotency-Key, as in a client library. So is one
// that timed out while it waited for a master. Any other error is a failure.
type Load struct {
	cluster *Cluster
	nodes   []*Node // targets of the requests
	tenant  string  // empty: the default tenant
	seed    uint64
	others  uint64 // number of additional loads started from this one
	writers []*writer
	active  atomic.Int64 // writers with a lower number send requests
	stop    context.CancelFunc
	wg      sync.WaitGroup

	Acknowledged atomic.Int64
	TimedOut     atomic.Int64 // attempts that waited in vain; Failures does not list them
	mu           sync.Mutex
	mark, first  time.Time // time of Mark, and of the first acknowledgement after it
	failures     []string
	slowest      time.Duration
	slowestAt    string
	versions     *versions
}

// versions records the versions of acknowledged puts, which must be unique.
type versions struct {
	mu    sync.Mutex
	given map[uint64]string // to which key
}

// writer changes its own paths, one after the other.
type writer struct {
	load   *Load
	number int
	random *rand.Rand
	client *http.Client
	files  []*file
	puts   int
}

// file is the expected state of one of a writer's paths.
type file struct {
	path    string
	content []byte // nil: absent
}

// loadPrefixes belong to tiers 1, 2, 1 and 3. Even tier 3 loses nothing when a process is killed, because the page
// cache survives.
var loadPrefixes = [...]string{"/models", "/sessions", "/datasets", "/cache"}

// StartLoad starts n writers that use every tier.
func StartLoad(c *Cluster, n int, seed uint64) *Load {
	return StartLoadIn(c, n, seed, loadPrefixes[:]...)
}

// StartLoadIn starts n writers below the prefixes.
func StartLoadIn(c *Cluster, n int, seed uint64, prefixes ...string) *Load {
	return StartTenantLoad(c, "", n, seed, prefixes...)
}

// StartTenantLoad starts n writers below the prefixes of a tenant.
func StartTenantLoad(c *Cluster, tenant string, n int, seed uint64, prefixes ...string) *Load {
	l := &Load{
		cluster: c, nodes: c.Nodes, tenant: tenant, seed: seed, versions: &versions{given: make(map[uint64]string)},
	}
	l.begin(n, prefixes)
	return l
}

// Through starts n more writers that use separate paths and send requests only to these nodes. Versions must be unique
// across both loads.
func (l *Load) Through(nodes []*Node, n int) *Load {
	l.others++
	other := &Load{cluster: l.cluster, nodes: nodes, tenant: l.tenant, seed: l.seed + l.others, versions: l.versions}
	other.begin(n, loadPrefixes[:])
	return other
}

func (l *Load) begin(n int, prefixes []string) {
	ctx, cancel := context.WithCancel(context.Background())
	l.stop = cancel
	l.mark = time.Now()
	l.SetActive(n)
	for i := range n {
		w := &writer{
			load: l, number: i, random: rand.New(rand.NewPCG(l.seed, uint64(i))),
			client: &http.Client{Timeout: 60 * time.Second, Transport: l.cluster.client.Transport},
		}
		for j, prefix := range prefixes {
			w.files = append(w.files, &file{path: fmt.Sprintf("%s/load-%d/w%d/f%d", prefix, l.seed, i, j)})
		}
		l.writers = append(l.writers, w)
		l.wg.Go(func() { w.run(ctx) })
	}
}

// SetActive lets the first n writers run. The others pause after their current request. Verify checks the paths of all.
func (l *Load) SetActive(n int) { l.active.Store(int64(n)) }

// Stop ends the load, each writer after its current request.
func (l *Load) Stop() {
	l.stop()
	l.wg.Wait()
}

// For lets the load run for d.
func (l *Load) For(d time.Duration) { time.Sleep(d) }

// Failures lists the requests that were refused or answered wrongly.
func (l *Load) Failures() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.failures...)
}

// Slowest is the longest that one request took, retries included.
func (l *Load) Slowest() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.slowest
}

// SlowestWhat describes the slowest request.
func (l *Load) SlowestWhat() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.slowestAt
}

// Mark begins the wait of FirstAck: only requests that are sent from now on count. The
// first mark is the start of the load.
func (l *Load) Mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mark = time.Now()
	l.first = time.Time{}
}

// FirstAck waits for the first acknowledged write that was sent after Mark, and
// returns how long after Mark its answer came.
func (l *Load) FirstAck(within time.Duration) (time.Duration, error) {
	for began := time.Now(); time.Since(began) < within; time.Sleep(time.Millisecond) {
		l.mu.Lock()
		took := l.first.Sub(l.mark)
		l.mu.Unlock()
		// took is negative while l.first is zero.
		if took > 0 {
			return took, nil
		}
	}
	return 0, fmt.Errorf("no write was acknowledged within %v", within)
}

func (l *Load) fail(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.failures) < 20 {
		l.failures = append(l.failures, fmt.Sprintf(format, args...))
	}
}

func (w *writer) run(ctx context.Context) {
	for ctx.Err() == nil {
		if int64(w.number) >= w.load.active.Load() {
			time.Sleep(200 * time.Millisecond)
			continue
		}
		f := w.files[w.random.IntN(len(w.files))]
		if w.random.IntN(6) == 0 && f.content != nil {
			// After do the file is absent, or f has a new, unused path. An unexpected response is recorded as a
			// failure.
			w.do(http.MethodDelete, f, nil, map[int]bool{204: true, 404: true})
			f.content = nil
			continue
		}
		body := w.body()
		if w.do(http.MethodPut, f, body, map[int]bool{200: true, 201: true}) {
			f.content = body
		}
	}
}

func (w *writer) body() []byte {
	b := make([]byte, 1+w.random.IntN(16_000))
	for i := range b {
		b[i] = byte(w.random.Uint32())
	}
	return b
}

// queuedFor is less than a gateway keeps a write while there is no master.
const queuedFor = 25 * time.Second

// errStopping means that the node did nothing because it is stopping, for example to restart under a new Raft id.
var errStopping = errors.New("the node is stopping")

// errStarting means that the node did nothing because it has not read the cluster's credentials yet. That is allowed
// only before its ready line, while /readyz keeps load balancers away.
var errStarting = errors.New("the node is starting")

// do sends one request until it is answered. It reports whether the response had a wanted status. It also returns true
// for a delete without a response, after giving f a new path.
func (w *writer) do(method string, f *file, body []byte, want map[int]bool) bool {
	w.puts++
	key := fmt.Sprintf("%d-%d-%d", w.load.seed, w.number, w.puts)
	began := time.Now()
	for time.Since(began) < Timeout {
		n := w.load.nodes[w.random.IntN(len(w.load.nodes))]
		if !n.Running() {
			time.Sleep(time.Millisecond)
			continue
		}
		sent := time.Now()
		status, answer, err := w.send(n, method, f.path, body, key)
		// The write timed out in the gateway's queue. On a slow machine an election can take that long.
		late := status == http.StatusServiceUnavailable && time.Since(sent) > queuedFor
		if late || os.IsTimeout(err) {
			w.load.TimedOut.Add(1)
		}
		if err == nil && status == http.StatusServiceUnavailable &&
			strings.Contains(answer, "is stopping; ask another node") {
			err = errStopping
		}
		// wasStartingAt waits for the node's ready line. If the node was ready before the request, this 503 is a
		// failure.
		if err == nil && status == http.StatusServiceUnavailable &&
			strings.Contains(answer, "cannot check the credentials") && n.process.Load().wasStartingAt(sent) {
			err = errStarting
		}
		if (err != nil || late) && method == http.MethodDelete {
			// A delete has no idempotency key, so an unanswered one may take effect at any later time. Stop using this
			// path.
			f.path += "x"
			return true
		}
		if err != nil {
			time.Sleep(5 * time.Millisecond) // the process is gone; another one is asked
		}
		if err != nil || late {
			continue
		}
		w.load.note(began, sent, want[status], method+" "+f.path+" through "+n.String())
		if method == http.MethodPut && want[status] {
			w.load.noteVersion(n, f.path, key, answer)
		}
		if !want[status] {
			w.load.fail("%s %s through %s: %d %s", method, f.path, n, status, answer)
		}
		return want[status]
	}
	w.load.fail("%s %s: no answer in %v", method, f.path, Timeout)
	return false
}

// note records a response. began is the time of the request's first attempt, and sent that of its last.
func (l *Load) note(began, sent time.Time, ok bool, what string) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if took := now.Sub(began); took > l.slowest {
		l.slowest = took
		l.slowestAt = fmt.Sprintf("%s, begun %s, sent last %v before its answer", what,
			began.UTC().Format("15:04:05.000"), now.Sub(sent).Round(time.Millisecond))
	}
	if ok {
		l.Acknowledged.Add(1)
		if l.first.IsZero() && sent.After(l.mark) {
			l.first = now
		}
	}
}

// noteVersion checks that no two writes got the same version, which would mean that two masters acknowledged writes.
func (l *Load) noteVersion(n *Node, path, key, answer string) {
	var row struct{ Version uint64 }
	if err := json.Unmarshal([]byte(answer), &row); err != nil || row.Version == 0 {
		l.fail("PUT %s through %s: no version in %.200q", path, n, answer)
		return
	}
	l.versions.mu.Lock()
	other, taken := l.versions.given[row.Version]
	l.versions.given[row.Version] = key
	l.versions.mu.Unlock()
	// key is the Idempotency-Key, so only a retry of the same write may get the same version.
	if taken && other != key {
		l.fail("PUT %s through %s: version %d was given to another write, too", path, n, row.Version)
	}
}

// header returns the headers that each request of the load has.
func (l *Load) header() http.Header {
	header := http.Header{}
	if l.tenant != "" {
		header.Set("X-Tenant-ID", l.tenant)
	}
	return header
}

func (w *writer) send(n *Node, method, path string, body []byte, key string) (int, string, error) {
	header := w.load.header()
	if method == http.MethodPut {
		header.Set("Idempotency-Key", key)
	}
	status, answer, err := n.exchange(w.client, method, "/files"+path, header, body)
	return status, string(answer), err
}

// Verify reads every path through every node, and compares it with the acknowledged state.
func (l *Load) Verify() error {
	for _, w := range l.writers {
		for _, f := range w.files {
			for _, n := range l.cluster.Nodes {
				if err := w.verify(n, f); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// verify checks one path. It retries while the file's only copy is unreadable.
func (w *writer) verify(n *Node, f *file) (err error) {
	Until(Timeout, func() bool {
		var again bool
		again, err = w.readBack(n, f)
		return !again
	})
	return err
}

func (w *writer) readBack(n *Node, f *file) (again bool, err error) {
	status, got, err := n.exchange(w.client, http.MethodGet, "/files"+f.path, w.load.header(), nil)
	switch {
	case err != nil:
		return false, fmt.Errorf("GET %s through %s: %w", f.path, n, err)
	case f.content == nil && status == http.StatusNotFound:
		return false, nil
	case status != http.StatusOK:
		return status == http.StatusServiceUnavailable,
			fmt.Errorf("GET %s through %s: %d %.300s; %d bytes were acknowledged", f.path, n, status, got,
				len(f.content))
	case !bytes.Equal(got, f.content):
		return false, fmt.Errorf("GET %s through %s: %d bytes, not the %d that were acknowledged", f.path, n, len(got),
			len(f.content))
	}
	return false, nil
}
