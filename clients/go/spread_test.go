package tiercel

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

var weights = func() []byte {
	p := make([]byte, 2*partBytes+spreadBytes+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(p)
	return p
}()

// fleet is four nodes with TLS that serve weights. Node 0 is the entry, the others are holders, and node 3 is in
// another datacenter.
type fleet struct {
	nodes      [4]*httptest.Server
	list       api.NodeList
	authorized [4]atomic.Int64 // requests with the token
	content    [4]atomic.Int64 // requests that carried content
	intercept  func(node int, w http.ResponseWriter, r *http.Request) bool
}

func newFleet(t *testing.T, intercept func(int, http.ResponseWriter, *http.Request) bool) *fleet {
	f := &fleet{list: api.NodeList{NodeID: "0"}, intercept: intercept}
	for i := range f.nodes {
		f.nodes[i] = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			f.serve(i, w, r)
		}))
		t.Cleanup(f.nodes[i].Close)
		f.list.Nodes = append(f.list.Nodes, api.Node{NodeID: strconv.Itoa(i), URL: f.nodes[i].URL})
	}
	f.list.Nodes[3].DC = "far"
	return f
}

func (f *fleet) serve(node int, w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "" {
		f.authorized[node].Add(1)
	}
	respond := json.NewEncoder(w).Encode
	switch path, ours := strings.CutPrefix(r.URL.Path, basePath); {
	case f.intercept != nil && f.intercept(node, w, r):
	case !ours:
		w.Header().Set(api.HeaderNode, strconv.Itoa(node))
	case path == "/nodes":
		_ = respond(f.list)
	case r.URL.Query().Has("locate"):
		w.WriteHeader(http.StatusMultipleChoices)
		_ = respond(api.Locations{Ranges: []api.Location{{LengthBytes: 1 << 30, NodeIDs: []string{"1", "2", "3"}}}})
	case r.Method == http.MethodPost:
		_ = respond(map[string]string{"upload_id": "u"})
	case r.Method == http.MethodPut:
		f.content[node].Add(1)
		sum, _ := ChecksumOf(r.Body)
		_ = respond(map[string]any{"size_bytes": r.ContentLength, "checksum_crc32c": sum})
	default:
		f.content[node].Add(1)
		sendWeights(w, r, bytes.NewReader(weights))
	}
}

func sendWeights(w http.ResponseWriter, r *http.Request, content io.ReadSeeker) {
	w.Header().Set("ETag", `"1"`)
	w.Header().Set("X-Checksum-Crc32c", clienttest.Checksum(weights))
	http.ServeContent(w, r, "", time.Time{}, content)
}

func (f *fleet) client(t *testing.T, o Options) *Client {
	o.Server, o.Token, o.Authorities = f.nodes[0].URL, "secret", x509.NewCertPool()
	o.Timeout = time.Hour
	o.Authorities.AddCert(f.nodes[0].Certificate())
	c, err := New(o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// probed returns a client that has probed all nodes, and does not do so again.
func (f *fleet) probed(t *testing.T, o Options) *Client {
	c := f.client(t, o)
	c.peers.refreshed = time.Now().Add(time.Hour)
	c.refresh()
	return c
}

func getWeights(t *testing.T, c *Client) {
	t.Helper()
	sink := &memorySink{}
	_, err := c.Get(t.Context(), "/w", sink, Resume{}, nil)
	require.NoError(t, err)
	assert.True(t, sink.String() == string(weights))
	assert.Empty(t, c.readAhead, "buffers in use")
	for _, p := range c.peers.list() {
		assert.Zero(t, p.busy)
	}
}

// meeting returns a function that blocks until n different nodes have called it.
func meeting(t *testing.T, n int) func(node int) {
	var mu sync.Mutex
	seen, all := map[int]bool{}, make(chan struct{})
	return func(node int) {
		mu.Lock()
		if !seen[node] && len(seen) == n-1 {
			close(all)
		}
		seen[node] = true
		mu.Unlock()
		select {
		case <-all:
		case <-time.After(2 * time.Minute):
			t.Error("the nodes were not used concurrently")
		}
	}
}

// breaking ends each response after a MiB.
type breaking struct {
	http.ResponseWriter
	sent int
}

func (b *breaking) Write(p []byte) (int, error) {
	b.sent += len(p)
	if b.sent > 1<<20 {
		panic(http.ErrAbortHandler)
	}
	return b.ResponseWriter.Write(p)
}

func TestSpread_ADownloadUsesTheNearHoldersAndSurvivesOne(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"none": nil,
		"it dies": func(w http.ResponseWriter, r *http.Request) {
			sendWeights(&breaking{ResponseWriter: w}, r, bytes.NewReader(weights))
		},
		"it lacks the token":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(401) },
		"the file is replaced": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(412) },
		"the file is deleted":  func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(404) },
		"it has no master": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Storage-Consistency", model.ConsistencyUnchecked)
		},
	} {
		t.Run(name, func(t *testing.T) {
			meet := meeting(t, 2)
			f := newFleet(t, func(node int, w http.ResponseWriter, r *http.Request) bool {
				if r.Header.Get("Range") == "" {
					return false
				}
				meet(node)
				if node != 1 || fault == nil {
					return false
				}
				fault(w, r)
				return true
			})
			c := f.probed(t, Options{BackOff: time.Hour})
			c.firstStall = time.Hour // on a busy machine, the client would rightly leave the last holder
			getWeights(t, c)
			assert.Zero(t, f.content[0].Load(), "it holds nothing")
			assert.Zero(t, f.authorized[3].Load(), "it is in another datacenter")
		})
	}
}

// slowHolder is a transport that takes keepAliveEvery for each piece, on the clock of synctest.
type slowHolder struct{}

func (slowHolder) RoundTrip(r *http.Request) (*http.Response, error) {
	sleep(r.Context(), keepAliveEvery)
	w := httptest.NewRecorder()
	sendWeights(w, r, bytes.NewReader(weights))
	return w.Result(), nil
}

// stalledBody counts its reads, and blocks them until done is closed.
type stalledBody struct {
	done  <-chan struct{}
	reads atomic.Int64
}

func (b *stalledBody) Read([]byte) (int, error) {
	b.reads.Add(1)
	<-b.done
	return 0, errStalled
}

func TestSpread_ADownloadDoesNotWaitForTheResponseThatPinsItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Options{Server: "node:1", NoSpread: true})
		require.NoError(t, err)
		defer c.Close()
		c.http.Transport = slowHolder{}
		sink := &memorySink{}
		d := &download{
			c: c, path: "/w", sink: sink, progress: func(int64) {},
			info: Info{ETag: `"1"`, SizeBytes: int64(len(weights))},
		}
		ctx, w := newWatch(t.Context(), time.Hour, errStalled)
		defer w.stop()
		whole := &stalledBody{done: ctx.Done()}
		require.NoError(t, d.copyPieces(t.Context(), w, whole))
		assert.NoError(t, ctx.Err(), "the pieces have waited until the response timed out")
		assert.EqualValues(t, 1, whole.reads.Load())
		assert.True(t, sink.String() == string(weights))
	})
}

func TestSpread_ADamagedPieceFailsTheDownload(t *testing.T) {
	f := newFleet(t, func(_ int, w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasPrefix(r.Header.Get("Range"), "bytes=8388608-") {
			return false
		}
		sendWeights(w, r, bytes.NewReader(make([]byte, len(weights))))
		return true
	})
	_, err := f.probed(t, Options{}).Get(t.Context(), "/w", &memorySink{}, Resume{}, nil)
	assert.Equal(t, model.CodeCorrupt, model.CodeOf(err))
}

func TestSpread_PartsGoToAllNearNodesAtOnce(t *testing.T) {
	meet := meeting(t, 3)
	f := newFleet(t, func(node int, _ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			meet(node)
		}
		return false
	})
	c := f.probed(t, Options{})
	_, err := c.Put(t.Context(), "/w", BytesSource(weights), PutOptions{})
	require.NoError(t, err)
	assert.Zero(t, f.authorized[3].Load())
	assert.Empty(t, c.extraParts)
}

func TestSpread_AReassignedAddressGetsNoToken(t *testing.T) {
	var reassigned atomic.Bool
	f := newFleet(t, func(node int, w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set(api.HeaderNode, "of another cluster")
		return node > 0 && reassigned.Load()
	})
	c := f.probed(t, Options{BackOff: time.Hour})
	require.Equal(t, 3, c.peers.width())
	reassigned.Store(true)
	f.nodes[1].CloseClientConnections()
	f.nodes[2].CloseClientConnections()
	getWeights(t, c)
	assert.Zero(t, f.authorized[1].Load()+f.authorized[2].Load())
}

func TestSpread_SilentNodesOrTheSwitchLeaveTheGivenAddress(t *testing.T) {
	for _, off := range []bool{false, true} {
		f := newFleet(t, func(node int, _ http.ResponseWriter, _ *http.Request) bool {
			if node > 0 {
				<-t.Context().Done()
			}
			return false
		})
		getWeights(t, f.client(t, Options{NoSpread: off, Learn: true}))
		assert.EqualValues(t, 1, f.content[0].Load())
		assert.Equal(t, off, f.authorized[0].Load() == 1)
	}
}

func TestSpread_ListedAddressesKeepTheSchemeAndAvoidLoopback(t *testing.T) {
	c, err := New(Options{Server: "https://10.0.0.1:1"})
	require.NoError(t, err)
	c.peers.transport.Proxy = func(*http.Request) (*url.URL, error) { return nil, nil }
	for address, want := range map[string]int{
		"https://10.0.0.2:1": 1, "http://10.0.0.2:1": 0, "https://127.0.0.1:9": 0, "https://[::1]:9": 0,
		"https://localhost:9": 0, "ftp://x": 0, "": 0, "https://10.0.0.3:1/path": 0,
	} {
		c.peers.update(c.servers.now().url, api.NodeList{Nodes: []api.Node{{NodeID: "n", URL: address}}})
		assert.Len(t, c.peers.all, want, address)
	}
}

func TestSpread_ASlowHolderIsLeftForAFasterOne(t *testing.T) {
	ps := newFleet(t, nil).probed(t, Options{}).peers
	b := &peerBody{
		peers: ps, peer: ps.all[1], route: &route{holders: []string{"1", "2"}},
		size: 100, read: 10, waited: time.Second,
	}
	ps.all[0].rate, ps.all[2].rate = 1000, 30
	assert.False(t, b.tooSlow(), "only a node without the content is much faster")
	ps.all[2].rate = 50
	for range maxMoves {
		assert.True(t, b.tooSlow())
	}
	assert.False(t, b.tooSlow())
	for range 4 {
		assert.Equal(t, "2", ps.pick(&route{holders: b.route.holders}).NodeID)
	}
}

func TestSpread_AnEntryNodeOnThisMachineKeepsTransfersHere(t *testing.T) {
	ps := newFleet(t, nil).probed(t, Options{}).peers
	ps.all[1].local.Store(false)
	ps.all[2].local.Store(false)
	assert.Zero(t, ps.width())
	ps.all[0].local.Store(false)
	assert.Equal(t, 3, ps.width())
}

func TestRetries_OfALargeBodyPauseAlthoughThereAreOtherNodes(t *testing.T) {
	for _, c := range []struct {
		status int
		after  string
		sends  int64
	}{{429, "1", 1}, {503, "1", 1}, {502, "", 1 + maxHastyResends}} {
		var sends atomic.Int64
		f := newFleet(t, func(_ int, w http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodPut {
				sends.Add(1)
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("Retry-After", c.after)
				w.WriteHeader(c.status)
			}
			return r.Method == http.MethodPut
		})
		ctx, cancel := context.WithCancel(t.Context())
		_, err := f.probed(t, Options{OnRetry: func(_ error, wait time.Duration) {
			assert.Greater(t, wait, retryAfter(c.after))
			cancel()
		}}).Put(ctx, "/w", BytesSource(weights[:spreadBytes]), PutOptions{})
		require.Error(t, err)
		assert.Equal(t, c.sends, sends.Load(), c.status)
	}
}

func TestServers_TheOthersAreLearnedFromTheFirst(t *testing.T) {
	f := newFleet(t, nil)
	c := f.client(t, Options{Learn: true, BackOff: time.Hour})
	_, err := c.Head(t.Context(), "/w")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return c.servers.count() == 4 }, time.Minute, time.Millisecond)
	f.nodes[0].Close()
	_, err = c.Head(t.Context(), "/w")
	require.NoError(t, err)
	assert.Equal(t, f.nodes[1].URL, c.Server())
}
