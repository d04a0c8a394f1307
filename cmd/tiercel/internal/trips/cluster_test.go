package trips

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	goruntime "runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttputil"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	tiercel "tiercel/clients/go"
	"tiercel/cluster/catalog"
	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/cluster/model"
	"tiercel/httpapi"
	"tiercel/httpapi/s3"
	"tiercel/httpapi/s3/sts"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const (
	nodes, voters    = 4, 3
	restHost, s3Host = "localhost:1", "localhost:2"
)

var quiet = slog.New(slog.DiscardHandler)

// options describe a cluster. The zero value is valid.
type options struct {
	// roundTrip is the round-trip time between any two nodes. Default 40 ms. Above 45 ms, each node is in another
	// datacenter, because such a link within one counts as faulty.
	roundTrip time.Duration
	// actors, edge and server change the configuration of each node. They may be nil.
	actors func(*actors.Options)
	edge   func(*edge.Config)
	server func(*httpapi.Config)
}

// cluster is four healthy nodes.
type cluster struct {
	t *testing.T
	options
	bridge *bridge
	nodes  []*node
	// The entry nodes.
	master, follower, nonVoter *node

	traffic traffic // only the world uses it
}

// traffic counts what nodes have sent to each other, by the full name of the message's type.
type traffic map[string]sent

type sent struct{ messages, bytes int }

// node is a simulated node with real servers.
type node struct {
	t    *testing.T
	id   model.NodeID
	role string

	// Only the world uses these. See bridge.call.
	catalog *catalog.Catalog // nil on a node that does not vote
	conf    func() *raftpb.ConfState
	ready   bool

	config edge.Config
	edge   *edge.Client
	client *tiercel.Client
	http   *http.Client // reaches restHost and s3Host
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

// withCluster calls test with a cluster that has formed. test must not call synctest.Wait or t.Run.
func withCluster(t *testing.T, o options, test func(*cluster)) {
	o.roundTrip = cmp.Or(o.roundTrip, 40*time.Millisecond)
	c := &cluster{t: t, options: o, traffic: traffic{}}
	// The cluster forms outside the bubble, because each index has a goroutine that would never end in it.
	c.form()
	inBubble(t, func(t *testing.T) {
		c.t = t
		c.bridge.enterBubble()
		ctx, stop := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { c.bridge.run(ctx) })
		// Cleanups run in reverse order, so the world outlasts the servers.
		t.Cleanup(func() {
			stop()
			running.Wait()
			time.Sleep(time.Hour) // idle goroutines end; the bubble reports all others
		})
		for _, n := range c.nodes {
			n.serve(t, o.server)
		}
		test(c)
	})
}

// inBubble runs a test in virtual time.
func inBubble(t *testing.T, test func(*testing.T)) {
	_ = new(fasthttp.Response).String() // starts fasthttp's clock, which never ends, outside the bubble
	// Two collections empty all pools, whose timers and channels may belong to an earlier bubble.
	goruntime.GC()
	goruntime.GC()
	synctest.Test(t, test)
}

// form boots the nodes, and runs the world until they have their roles.
func (c *cluster) form() {
	oneWay, instant := c.roundTrip/2, sim.Span{Min: time.Microsecond, Max: 2 * time.Microsecond}
	world := sim.NewWorld(1, sim.Options{Network: sim.Span{Min: oneWay, Max: oneWay}, Step: instant, Disk: instant})
	world.Tap(func(_, _ model.NodeID, message string, bytes int) {
		c.traffic[message] = sent{c.traffic[message].messages + 1, c.traffic[message].bytes + bytes}
	})
	c.bridge = &bridge{world: world}
	for i := range nodes {
		n := &node{id: model.NodeID(fmt.Sprintf("n-%d", i+1))}
		c.nodes = append(c.nodes, n)
		world.AddNode(n.id, vfs.NewMemFS(uint64(i+1)), 1, func(rt runtime.Runtime) error { return c.boot(n, rt) })
	}
	require.True(c.t, world.RunUntil(c.formed, 5*time.Minute), "the cluster has not formed")
	world.Run(10 * time.Second) // the nodes measure their links, and the master opens volumes
	require.True(c.t, c.formed(), "the cluster has not stayed formed")
	for _, n := range c.nodes {
		switch {
		case string(n.id) == c.nodes[0].catalog.Cluster().Master:
			c.master = n.as("master")
		case n.catalog != nil && n.catalog.Cluster() != nil:
			c.follower = n.as("follower")
		default:
			c.nonVoter = n.as("non-voter")
		}
	}
	require.NotContains(c.t, c.entries(), (*node)(nil))
}

func (n *node) as(role string) *node {
	n.role = role
	return n
}

func (c *cluster) formed() bool {
	first := c.nodes[0]
	if first.catalog == nil || slices.ContainsFunc(c.nodes, func(n *node) bool { return !n.ready }) {
		return false
	}
	return len(first.conf().Voters) == voters && len(first.conf().VotersOutgoing) == 0
}

// entries returns one node of each role.
func (c *cluster) entries() []*node { return []*node{c.master, c.follower, c.nonVoter} }

func (c *cluster) boot(n *node, rt runtime.Runtime) error {
	joins := n != c.nodes[0]
	data, err := actors.OpenData(rt.FS(), rand.Reader, joins)
	if err != nil {
		return err
	}
	location := &messages.NodeLocation{Host: "host-" + string(n.id)}
	if c.roundTrip > 45*time.Millisecond {
		location.Dc = "dc-" + string(n.id)
	}
	opt := actors.DefaultOptions()
	opt.HeartbeatInterval = 2 * time.Second
	opt.ReserveBytes = 0
	opt.CapacityBytes = 64 << 30
	// The archive's commands would queue in front of those that are measured.
	opt.ArchiveEvery = 0
	opt.License = signed.DevelopmentSet(license.Enterprise, c.bridge.world.Now())
	opt.Worker = &messages.WorkerRow{
		DiskType: "ssd", Host: location.Host, Dc: location.Dc,
		Address: rt.Address(), Version: "sim", Incarnation: rt.Incarnation(),
	}
	opt.Announced = func(ready bool, _ string) { n.ready = ready }
	opt.CatalogLoaded = func(loaded *catalog.Catalog, conf func() *raftpb.ConfState) {
		n.catalog = loaded
		n.conf = conf
	}
	if joins {
		opt.Join = []string{string(c.nodes[0].id)}
	}
	if c.actors != nil {
		c.actors(&opt)
	}
	if _, err := actors.Start(rt, data, opt); err != nil {
		return err
	}
	asker, err := newAsker(c.bridge, rt)
	n.config = edge.Config{
		Node: string(n.id), Location: location, Asker: asker, Disks: &data.Disks, StatDirectly: data.Lookups.Stat,
		Gateway: rt.Local(messages.GatewayPath), Catalog: actors.Catalog(rt),
		Disk:        func(id string) *actor.PID { return runtime.DiskActor(rt, id) },
		PeerGateway: func(node model.NodeID) *actor.PID { return rt.Peer(node, messages.GatewayPath) },
		Ready:       func() (bool, string) { return true, "" },
		BodyCredit:  256 << 20, StepTimeout: 30 * time.Second,
		Reads: fetch.Config{CacheBytes: 16 << 20, ReadAheadBytes: 64 << 20},
	}
	if c.edge != nil {
		c.edge(&n.config)
	}
	return err
}

// serve starts the edge and the servers of a node. Clients reach them without delay.
func (n *node) serve(t *testing.T, configure func(*httpapi.Config)) {
	n.t = t
	n.edge = edge.New(n.config)
	buckets := s3.NewBucketCache(n.edge)
	cfg := httpapi.Config{Logger: quiet, Policies: buckets, NodeID: string(n.id)}
	if configure != nil {
		configure(&cfg)
	}
	server := httpapi.New(cfg, n.edge)
	protocol := s3.New(s3.Config{
		Store: n.edge, Buckets: buckets, Keys: anyKey{}, Log: quiet, Sessions: &sts.Sessions{}, Leases: server.Leases(),
	})
	listeners := map[string]*fasthttputil.InmemoryListener{
		restHost: fasthttputil.NewInmemoryListener(), s3Host: fasthttputil.NewInmemoryListener(),
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listeners[restHost]) }) // these listeners end with an error
	serving.Go(func() { _ = server.ServeProtocol(listeners[s3Host], "s3", protocol) })
	n.dial = func(_ context.Context, _, address string) (net.Conn, error) { return listeners[address].Dial() }
	// The client must close an idle connection before the server does. In virtual time, a test that sleeps for the
	// server's IdleTimeout would otherwise send its next request at the instant of that close, which fails a POST.
	n.http = &http.Client{Transport: &http.Transport{DialContext: n.dial, IdleConnTimeout: time.Minute}}
	var err error
	n.client, err = tiercel.New(tiercel.Options{Server: restHost, NoSpread: true, Dial: n.dial})
	require.NoError(n.t, err)
	n.t.Cleanup(func() {
		n.client.Close()
		n.http.CloseIdleConnections()
		_ = server.Shutdown(context.Background()) // as above
		serving.Wait()
	})
}

// anyKey accepts every access key, with itself as the secret. A real node checks keys in its leased copy of the access
// table, which needs no round trip either.
type anyKey struct{}

func (anyKey) HasPrincipal(_, _ string) bool { return true }

func (anyKey) Key(access string, _ time.Time) (string, *model.Principal, error) {
	return access, &model.Anonymous, nil
}
