package drill

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// soakCapacity is the size of all disks of a node together.
const soakCapacity = 512 << 20

// soak writes to a cluster with small disks. The content of a file follows from its seed and size.
type soak struct {
	t       *testing.T
	c       *procs.Cluster
	written atomic.Int64 // bytes, with their copies
	goal    int64
	// kills is odd from before a node is killed until the cluster has formed again.
	kills     atomic.Int64
	downloads atomic.Int64

	mu   sync.Mutex
	urls []string
}

// soakFile is a content; the zero value stands for no file.
type soakFile struct {
	seed uint64
	size int
}

func (f soakFile) body() []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%016x", f.seed), f.size/16)
}

// DRILL_SOAK_TIMES sets how many times the capacity of the cluster is written (default 1).
func TestSoak_SmallDisksUnderEveryKindOfChurn(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			s := &soak{t: t, c: clusterWith(t, procs.Options{Nodes: nodes, CapacityOf: capacity(soakCapacity)})}
			s.goal = int64(rounds(t, "DRILL_SOAK_TIMES", 1) * nodes * soakCapacity)
			defer func() {
				if keep := filepath.Join(os.TempDir(), "tiercel-soak-failed.log"); t.Failed() {
					_ = os.WriteFile(keep, []byte(s.c.Logs(20_000)), 0o644)
					t.Logf("the logs are in %s", keep)
				}
			}()
			s.run()
		})
	}
}

func (s *soak) run() {
	s.noteURLs()
	s.admin(http.MethodPut, "/cluster/config", `{"backup":{"keep_seconds":10}}`, nil)
	s.admin(http.MethodPut, "/versioning", `{"prefix":"/models/v/","state":"enabled","keep_seconds":2}`, nil)
	s.admin(http.MethodPut, "/lifecycle", `{"prefix":"/cache/","evict":true}`, nil)
	var work sync.WaitGroup
	files := make([]map[string]soakFile, 4)
	for i, w := range []struct {
		prefix              string
		files, size, copies int
	}{
		{"/models/big", 2, 24 << 20, 3}, {"/models/", 30, 2 << 20, 3}, {"/models/v/", 4, 256 << 10, 3},
		{"/vectors/", 50, 512 << 10, 2},
	} {
		work.Go(func() { files[i] = s.churn(w.prefix, w.files, w.size, min(w.copies, s.domains())) })
	}
	work.Go(s.fillCache)
	work.Go(s.readSlowly)
	defer work.Wait()
	defer s.written.Add(s.goal) // ends the work if this goroutine fails
	for step := int64(1); step < 4; step++ {
		for s.written.Load() < s.goal*step/4 && !s.t.Failed() {
			before := s.written.Load()
			require.True(s.t, procs.Until(procs.Timeout, func() bool { return s.written.Load() > before }),
				"no progress")
		}
		if step == 2 {
			tiercel(s.t, s.c.Nodes[0], "backup", filepath.Join(s.t.TempDir(), "catalog"))
		}
		s.kill(s.c.Nodes[int(step)%len(s.c.Nodes)])
	}
	work.Wait()
	for _, last := range files {
		for path, f := range last {
			status, got, err := s.send(http.MethodGet, path, nil)
			require.NoError(s.t, err)
			deleted := f.size == 0 && status == http.StatusNotFound
			assert.True(s.t, deleted || (f.size > 0 && bytes.Equal(got, f.body())), "%s: %d, %.200s", path, status, got)
		}
	}
	s.checkDiskUse()
}

// domains returns the number of places for copies: the hosts, or the two disks of a single one.
func (s *soak) domains() int { return max(len(s.c.Nodes), 2) }

func (s *soak) admin(method, path, body string, into any) {
	header := http.Header{"Content-Type": {"application/json"}, "If-Match": {"*"}}
	require.NoError(s.t, s.c.Do(s.c.Nodes[0], method, path, header, body, into))
}

func (s *soak) kill(n *procs.Node) {
	s.kills.Add(1)
	n.Kill()
	require.NoError(s.t, n.Start())
	require.NoError(s.t, s.c.WaitFormed(procs.Timeout))
	s.noteURLs()
	s.kills.Add(1)
}

func (s *soak) noteURLs() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.urls = nil
	for _, n := range s.c.Nodes {
		s.urls = append(s.urls, n.URL())
	}
}

func (s *soak) url(path string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.urls[rand.IntN(len(s.urls))] + "/files" + path
}

func (s *soak) running() bool { return s.written.Load() < s.goal && !s.t.Failed() }

// send repeats a request while it gets no answer, or one that tells it to try again.
func (s *soak) send(method, path string, body []byte) (status int, answer []byte, err error) {
	procs.Until(procs.Timeout, func() bool {
		req, _ := http.NewRequest(method, s.url(path), bytes.NewReader(body))
		var resp *http.Response
		if resp, err = s.c.Access().Client().Do(req); err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		answer, err = io.ReadAll(resp.Body)
		status = resp.StatusCode
		return err == nil && status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout
	})
	return status, answer, err
}

// churn overwrites and deletes files, and returns what each path must hold.
func (s *soak) churn(prefix string, files, size, copies int) map[string]soakFile {
	last := map[string]soakFile{}
	for s.running() {
		path, f := fmt.Sprint(prefix, rand.IntN(files)), soakFile{rand.Uint64(), 16 * (size/32 + rand.IntN(size/32))}
		method := http.MethodPut
		if rand.IntN(10) == 0 {
			method, f = http.MethodDelete, soakFile{}
		}
		status, answer, err := s.send(method, path, f.body())
		switch {
		case err == nil && (status/100 == 2 || (status == http.StatusNotFound && f.size == 0)):
			last[path] = f
			s.written.Add(int64(f.size * copies))
		case status != http.StatusInsufficientStorage || prefix != "/vectors/":
			s.t.Errorf("%s %s: %d %s %v", method, path, status, answer, err)
		}
	}
	return last
}

// fillCache writes new files without end. Only eviction makes room for them.
func (s *soak) fillCache() {
	body, refused := soakFile{1, 2 << 20}.body(), 0
	for n := 0; s.running(); n++ {
		if status, _, _ := s.send(http.MethodPut, fmt.Sprint("/cache/", n), body); status/100 == 2 {
			s.written.Add(int64(len(body)))
		} else {
			refused++
		}
	}
	s.t.Logf("%d writes to the cache were rejected", refused)
}

// readSlowly downloads the large files, and waits in the middle until much else has been written.
func (s *soak) readSlowly() {
	for s.running() {
		kills := s.kills.Load()
		resp, err := s.c.Access().Client().Get(s.url(fmt.Sprint("/models/big", rand.IntN(2))))
		if err != nil {
			continue
		}
		var got bytes.Buffer
		if resp.StatusCode == http.StatusOK {
			_, _ = io.CopyN(&got, resp.Body, 1<<20)
			before := s.written.Load()
			procs.Until(10*time.Second, func() bool { return s.written.Load() > before+soakCapacity/4 || !s.running() })
			_, err = io.Copy(&got, resp.Body)
			if whole := got.Bytes(); err == nil {
				assert.True(s.t, bytes.Equal(whole, bytes.Repeat(whole[:16], len(whole)/16)), "a download is mixed")
				s.downloads.Add(1)
			} else if kills%2 == 0 && kills == s.kills.Load() {
				s.t.Errorf("a download broke after %d bytes: %v", got.Len(), err)
			}
		}
		_ = resp.Body.Close()
	}
}

// checkDiskUse waits until the volumes take at most 1.5 times the live bytes with their copies.
func (s *soak) checkDiskUse() {
	var onDisk, live int64
	converged := procs.Until(procs.Timeout, func() bool {
		var tiers api.TierList
		s.admin(http.MethodGet, "/tiers", "", &tiers)
		onDisk, live = volumeBytes(s.c), 0
		for _, tier := range tiers.Tiers {
			live += *tier.LogicalBytes * int64(min(tier.Copies, s.domains()))
		}
		return onDisk <= live*3/2
	})
	assert.True(s.t, converged, "%d bytes are on disk for %d live ones", onDisk, live)
	var events api.EventList
	s.admin(http.MethodGet, "/cluster/events?limit=1000", "", &events)
	evicted := slices.ContainsFunc(events.Events, func(e api.Event) bool { return strings.Contains(e.Text, "evicted") })
	s.t.Logf("%d MiB written, %d slow downloads, files evicted: %v; %d MiB on disk for %d MiB of live copies",
		s.written.Load()>>20, s.downloads.Load(), evicted, onDisk>>20, live>>20)
}

// volumeBytes returns the size of the volume files of all nodes.
func volumeBytes(c *procs.Cluster) (sum int64) {
	for _, n := range c.Nodes {
		for _, name := range volumeFiles(n, "*/*") {
			if info, err := os.Stat(name); err == nil {
				sum += info.Size()
			}
		}
	}
	return sum
}
