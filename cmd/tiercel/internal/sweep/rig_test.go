package sweep

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp/fasthttputil"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/live"
	tiercel "tiercel/clients/go"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/httpapi"
	"tiercel/httpapi/api"
	"tiercel/httpapi/s3"
	"tiercel/httpapi/s3/sts"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/mirror"
	"tiercel/internal/data/upstream"
	"tiercel/internal/data/upstream/upstreamtest"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

const (
	timeout      = 3 * time.Second  // of a step and of a request
	retryPause   = 15 * time.Second // outlasts the mirror's locks and cached failures
	uploadExpiry = 5 * time.Minute

	restHost, s3Host = "localhost:1", "localhost:2"
)

var quiet = slog.New(slog.DiscardHandler)

// cluster is the live actors of one node, with a disk in memory.
type cluster struct {
	t    *testing.T
	node *live.Node
	data *actors.Data

	runs   int
	before state    // of each directory, once it is prepared
	missed []string // the faults whose call did not occur
}

// givenIndex is a kv.Store with one index from outside the bubble, because its goroutine outlives the node.
type givenIndex struct {
	kv.Memory
	index kv.Stored
}

func (g givenIndex) Create(fill func(kv.Stored) error) error { return fill(g.index) }

func startCluster(t *testing.T, index kv.Stored) *cluster {
	fs := vfs.NewMemFS(1)
	data, err := actors.OpenData(fs, rand.Reader, false)
	require.NoError(t, err)
	id := data.Dir.Identity()
	node, err := live.New(live.Config{
		Node: id.NodeID, Incarnation: id.Incarnation, FS: fs, Log: quiet, OnHalt: func(err error) { t.Error(err) },
	})
	require.NoError(t, err)
	var ready atomic.Bool
	opt := actors.DefaultOptions()
	// Slow timers make virtual time cheap.
	opt.Tick, opt.ReportEvery, opt.ArchiveEvery = time.Second, 10*time.Second, 0
	opt.ReserveBytes, opt.MaxVolumeBytes, opt.Settings.MergeBelowBytes = 0, 4<<20, 8<<10
	opt.Settings.UploadExpirySeconds, opt.Settings.ScrubBytesPerSecond = uint64(uploadExpiry.Seconds()), 0
	opt.Indexes = func() kv.Store { return givenIndex{index: index} }
	opt.Announced = func(ok bool, _ string) { ready.Store(ok) }
	_, err = actors.Start(node, data, opt)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, node.Stop())
		assert.NoError(t, data.Close())
		time.Sleep(time.Minute) // idle goroutines end; the bubble reports all others
	})
	require.Eventually(t, ready.Load, time.Hour, time.Second)
	return &cluster{t: t, node: node, data: data}
}

// run has a separate directory, and all parts of a server above the actors, so no cache outlives it.
type run struct {
	t        *testing.T
	ctx      context.Context
	repo     mirroring.Repo
	dir      string
	faults   *injector
	edge     *edge.Client
	hub      *upstreamtest.Hub
	upstream upstream.Config
	client   *tiercel.Client
	http     *http.Client
	parent   *string // of commits; nil: they have no condition
	resumed  string  // what the client keeps for a retry, such as the id of an upload
	close    func()
}

func (c *cluster) newRun() *run {
	c.runs++
	ctx, cancel := context.WithCancel(c.t.Context())
	r := &run{
		t: c.t, ctx: ctx, repo: mirroring.Repo{Kind: "models", Name: fmt.Sprintf("org/run%d", c.runs)},
		faults: &injector{cluster: c.node.Edge()}, hub: upstreamtest.InMemory(),
	}
	r.faults.arm(fault{})
	hubURL, err := upstream.ParseURL(r.hub.URL)
	require.NoError(c.t, err)
	r.dir, r.upstream = r.repo.Directory(), upstream.Config{URL: hubURL, Transport: r.hub}
	// Without Node and StatDirectly, lookups and reads of content are calls, too.
	r.edge = edge.New(edge.Config{
		Asker: r.faults, Gateway: c.node.Local(messages.GatewayPath), Catalog: actors.Catalog(c.node),
		Disk:  func(id string) *actor.PID { return runtime.DiskActor(c.node, id) },
		Disks: &c.data.Disks, BodyCredit: 256 << 20, StepTimeout: timeout,
		Ready: func() (bool, string) { return true, "" },
	})
	m := mirror.New(env.Live{}, mirror.Settings{
		Upstream: r.upstream, Allow: mirroring.AllowList{"datasets/" + r.repo.Name},
		Tenants: []string{model.DefaultTenant}, MaxBytes: 1 << 30,
	}, r.edge, quiet, func(api.AuditRecord) {})
	buckets := s3.NewBucketCache(r.edge)
	server := httpapi.New(httpapi.Config{Logger: quiet, RequestTimeout: timeout, Mirror: m, Policies: buckets}, r.edge)
	protocol := s3.New(s3.Config{
		Store: r.edge, Buckets: buckets, Keys: anyKey{}, Log: quiet, Sessions: &sts.Sessions{}, Leases: server.Leases(),
		Mirror: m,
	})
	listeners := map[string]*fasthttputil.InmemoryListener{
		restHost: fasthttputil.NewInmemoryListener(), s3Host: fasthttputil.NewInmemoryListener(),
	}
	var serving sync.WaitGroup
	serving.Go(func() { assert.NoError(c.t, m.Run(ctx)) })
	serving.Go(func() { _ = server.Serve(listeners[restHost]) }) // these listeners end with an error
	serving.Go(func() { _ = server.ServeProtocol(listeners[s3Host], "s3", protocol) })
	dial := func(_ context.Context, _, address string) (net.Conn, error) { return listeners[address].Dial() }
	// Idle connections end before the server's IdleTimeout, so that no request races with their close.
	r.http = &http.Client{Transport: &http.Transport{DialContext: dial, IdleConnTimeout: time.Minute}}
	r.client, err = tiercel.New(tiercel.Options{Server: restHost, NoSpread: true, Timeout: 3 * timeout, Dial: dial})
	require.NoError(c.t, err)
	r.close = func() {
		r.client.Close()
		r.http.CloseIdleConnections()
		_ = server.Shutdown(ctx) // as above
		cancel()
		serving.Wait()
		synctest.Wait()
		held, _ := r.edge.BodyMemory()
		assert.Zero(c.t, held, "memory for bodies leaks")
	}
	return r
}

// anyKey accepts every access key, with itself as the secret.
type anyKey struct{}

func (anyKey) HasPrincipal(_, _ string) bool { return true }

func (anyKey) Key(access string, _ time.Time) (string, *model.Principal, error) {
	return access, &model.Anonymous, nil
}
