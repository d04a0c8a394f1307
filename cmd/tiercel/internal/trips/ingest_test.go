package trips

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"net/http"
	goruntime "runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/live"
	"tiercel/internal/data/edge"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

// Small requests became a fifth slower in steps that were each too small to measure. These budgets count their work
// instead. They are a little above the present figures: raise one only for work that each request really needs.
//
// The requests are sent one after another, so each pays alone for what concurrent ones share in a batch.

// smallRequests is the number of requests over which a count is averaged.
const smallRequests = 100

// small describes the requests for one protocol and method.
type small struct {
	name  string
	build func(n *node, path string) *http.Request
}

var (
	smallContent = content(1, 4<<10)

	restPUT = small{"REST PUT", func(n *node, path string) *http.Request {
		return n.request("PUT", "http://"+restHost+"/api/v1/storage/files/models/rest"+path, smallContent)
	}}
	restGET = small{"REST GET", func(n *node, path string) *http.Request {
		return n.request("GET", "http://"+restHost+"/api/v1/storage/files/models/rest"+path, nil)
	}}
	s3PUT = small{"S3 PUT", func(n *node, path string) *http.Request {
		return n.signed("PUT", "/models/s3"+path, smallContent)
	}}
	s3GET = small{"S3 GET", func(n *node, path string) *http.Request {
		return n.signed("GET", "/models/s3"+path, nil)
	}}
)

// prepare returns a function that sends smallRequests requests for the files of a directory. It allocates nothing
// itself.
func (s small) prepare(n *node, dir string) (send func()) {
	var wire [smallRequests]bytes.Buffer
	var host string
	for i := range wire {
		req := s.build(n, fmt.Sprintf("/%s/%03d", dir, i))
		host = req.Host
		require.NoError(n.t, req.Write(&wire[i]))
	}
	conn, err := n.dial(n.t.Context(), "tcp", host)
	require.NoError(n.t, err)
	replies, reply := bufio.NewReader(conn), &fasthttp.Response{}
	return func() {
		defer conn.Close()
		for i := range wire {
			_, err := conn.Write(wire[i].Bytes())
			if err == nil {
				err = reply.Read(replies)
			}
			if err != nil || reply.StatusCode() >= 300 {
				n.t.Fatalf("%s: %v %s", s.name, err, reply)
			}
		}
	}
}

// countedIndex is a kv.Store with one index, whose lookups, scans and changes it counts.
type countedIndex struct {
	kv.Stored
	operations atomic.Int64
}

type countedStore struct {
	kv.Memory
	index *countedIndex
}

func (s countedStore) Create(fill func(kv.Stored) error) error { return fill(s.index) }

func (x *countedIndex) Get(key string) (string, bool) {
	x.operations.Add(1)
	return x.Stored.Get(key)
}

func (x *countedIndex) Range(from, to string, fn func(key, value string) bool) {
	x.operations.Add(1)
	x.Stored.Range(from, to, fn)
}

func (x *countedIndex) Ascend(from string, fn func(key, value string) bool) {
	x.operations.Add(1)
	x.Stored.Ascend(from, fn)
}

func (x *countedIndex) Set(key, value string) (string, bool) {
	x.operations.Add(1)
	return x.Stored.Set(key, value)
}

func (x *countedIndex) Delete(key string) (string, bool) {
	x.operations.Add(1)
	return x.Stored.Delete(key)
}

func (x *countedIndex) Snapshot() kv.View { return countedView{x.Stored.Snapshot(), &x.operations} }

type countedView struct {
	kv.View
	operations *atomic.Int64
}

func (v countedView) Get(key string) (string, bool) {
	v.operations.Add(1)
	return v.View.Get(key)
}

func (v countedView) Range(from, to string, fn func(key, value string) bool) {
	v.operations.Add(1)
	v.View.Range(from, to, fn)
}

// startLive starts a single node with live actors. The simulator's own allocations would hide those of the node.
func startLive(t *testing.T, index *countedIndex) *node {
	fs := vfs.NewMemFS(1)
	data, err := actors.OpenData(fs, rand.Reader, false)
	require.NoError(t, err)
	id := data.Dir.Identity()
	rt, err := live.New(live.Config{
		Node: id.NodeID, Incarnation: id.Incarnation, FS: fs, Log: quiet, OnHalt: func(err error) { t.Error(err) },
	})
	require.NoError(t, err)
	var ready atomic.Bool
	opt := actors.DefaultOptions()
	opt.ReserveBytes = 0
	opt.ArchiveEvery = 0
	opt.Indexes = func() kv.Store { return countedStore{index: index} }
	opt.Announced = func(ok bool, _ string) { ready.Store(ok) }
	_, err = actors.Start(rt, data, opt)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, rt.Stop())
		assert.NoError(t, data.Close())
		time.Sleep(time.Hour) // idle goroutines end; the bubble reports all others
	})
	require.Eventually(t, ready.Load, time.Hour, time.Second)
	n := &node{id: id.NodeID, config: edge.Config{
		Node: string(id.NodeID), Asker: rt.Edge(), Disks: &data.Disks, StatDirectly: data.Lookups.Stat,
		Gateway: rt.Local(messages.GatewayPath), Catalog: actors.Catalog(rt),
		Disk:       func(id string) *actor.PID { return runtime.DiskActor(rt, id) },
		Ready:      func() (bool, string) { return true, "" },
		BodyCredit: 256 << 20, StepTimeout: 30 * time.Second,
	}}
	n.serve(t, nil)
	return n
}

func TestBudget_AllocationsAndIndexOperationsOfSmallRequests(t *testing.T) {
	index := &countedIndex{Stored: kv.NewIndex()} // its goroutine never ends, so it must not be in the bubble
	inBubble(t, func(t *testing.T) {
		n := startLive(t, index)
		defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would empty the pools
		for _, c := range []struct {
			small
			allocations, operations float64
		}{
			{restPUT, 240, 8},
			{restGET, 23, 1},
			{s3PUT, 265, 8},
			{s3GET, 38, 1},
		} {
			c.prepare(n, "warm")()
			send := c.prepare(n, "measured")
			var before, after goruntime.MemStats
			index.operations.Store(0)
			goruntime.ReadMemStats(&before)
			send()
			goruntime.ReadMemStats(&after)
			allocations := float64(after.Mallocs-before.Mallocs) / smallRequests
			operations := float64(index.operations.Load()) / smallRequests
			t.Logf("%-8s %5.1f allocations, %4.1f index operations", c.name, allocations, operations)
			assert.LessOrEqual(t, allocations, c.allocations, "allocations of a %s", c.name)
			assert.LessOrEqual(t, operations, c.operations, "index operations of a %s", c.name)
			assert.GreaterOrEqual(t, operations, 1.0, "a %s must use the index that is counted", c.name)
		}
	})
}

func TestBudget_MessagesOfSmallRequests(t *testing.T) {
	// These are the messages between nodes, at the master, a follower and a non-voter. Each exchange has two.
	//
	// A PUT has 1 exchange with its primary, 2 with the other copies, and 4 in the log: each follower gets the entry,
	// and then the commit index. Other nodes than the master add 2 with it, to begin and to commit.
	//
	// A GET polls the voters that it needs, and has 1 exchange for the content.
	put, get := [...]float64{14, 18, 18}, [...]float64{6, 4, 8}
	// With such a short round trip, the heartbeats during the requests add less than this.
	const heartbeats = 0.5
	withCluster(t, options{roundTrip: 100 * time.Microsecond}, func(c *cluster) {
		for i, entry := range c.entries() {
			for _, budget := range []struct {
				small
				messages float64
			}{{restPUT, put[i]}, {restGET, get[i]}, {s3PUT, put[i]}, {s3GET, get[i]}} {
				budget.prepare(entry, "warm-"+entry.role)()
				during := c.trafficOf(budget.prepare(entry, entry.role))
				each := float64(during.total().messages) / smallRequests
				t.Logf("%-8s %-9s %4.1f messages", budget.name, entry.role, each)
				assert.Less(t, each, budget.messages+heartbeats, "%s at the %s: %v", budget.name, entry.role, during)
			}
		}
	})
}
