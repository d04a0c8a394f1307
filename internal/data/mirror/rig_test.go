package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"path"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/live"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/internal/data/upstream/upstreamtest"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

const tenant = model.DefaultTenant

var (
	repo  = mirroring.Repo{Kind: "models", Name: "o/n"}
	quiet = slog.New(slog.DiscardHandler)
)

type files = map[string]string

// world is a cluster of one node and an upstream, in virtual time. It is the store and the transport of its mirrors.
type world struct {
	*edge.Client
	t        *testing.T
	hub      *upstreamtest.Hub
	releases releases.Service
	settings Settings // of the next mirror
	clock    clock    // of the next mirror

	stalls  sync.Map // for a text in the paths of upstream requests, the channel for which they wait
	faults  sync.Map // for the name of a call, a func() error that precedes its next use
	senders sync.Map // for an action on releases, the principal that has last sent it
}

// clock runs ahead of the cluster's.
type clock struct {
	env.Live
	ahead time.Duration
}

func (c clock) Now() time.Time { return time.Now().Add(c.ahead) }

// pass lets virtual time pass.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// givenIndex is a kv.Store with one index from outside the bubble, because its goroutine outlives the node.
type givenIndex struct {
	kv.Memory
	index kv.Stored
}

func (g givenIndex) Create(fill func(kv.Stored) error) error { return fill(g.index) }

func startNode(t *testing.T, index kv.Stored) *edge.Client {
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
	opt.Tick, opt.ReportEvery, opt.ArchiveEvery, opt.ReserveBytes = time.Second, 10*time.Second, 0, 0
	opt.Indexes = func() kv.Store { return givenIndex{index: index} }
	opt.Announced = func(ok bool, _ string) { ready.Store(ok) }
	_, err = actors.Start(node, data, opt)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, node.Stop())
		assert.NoError(t, data.Close())
		pass(time.Minute) // idle goroutines end
	})
	require.Eventually(t, ready.Load, time.Hour, time.Second)
	return edge.New(edge.Config{
		Node: string(node.Node()), Asker: node.Edge(), Gateway: node.Local(messages.GatewayPath),
		Catalog: actors.Catalog(node), Disks: &data.Disks, BodyCredit: 256 << 20, StepTimeout: time.Minute,
		Ready: func() (bool, string) { return true, "" },
	})
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	// Two collections empty all pools, whose timers and channels belong to the previous bubble.
	runtime.GC()
	runtime.GC()
	index := kv.NewIndex()
	synctest.Test(t, func(t *testing.T) {
		hang := time.AfterFunc(time.Hour, func() { panic("the test hangs") }) // the node keeps the bubble busy
		t.Cleanup(func() { hang.Stop() })
		w := &world{Client: startNode(t, index), t: t, hub: upstreamtest.InMemory()}
		hubURL, err := upstream.ParseURL(w.hub.URL)
		require.NoError(t, err)
		w.releases, w.settings = releases.Service{Store: w.Client, Tenant: tenant}, Settings{
			Upstream: upstream.Config{URL: hubURL, Transport: w}, Allow: mirroring.AllowList{"o/*"},
			Tenants: []string{"other", tenant}, MaxBytes: 1 << 30,
		}
		test(t, w)
	})
}

// start runs a mirror until its stop, or the end of the test.
func (w *world) start() *Mirror {
	m := New(w.clock, w.settings, w, quiet, func(api.AuditRecord) {})
	w.t.Cleanup(w.clock.Go(func() { assert.NoError(w.t, m.Run(w.t.Context())) }))
	synctest.Wait()
	return m
}

func stop(m *Mirror) {
	m.cancel(nil)
	pass(time.Second)
}

// stall delays the upstream requests whose paths contain a text. resume gives them a second to take effect.
func (w *world) stall(text string) (resume func()) {
	resumed := make(chan struct{})
	w.stalls.Store(text, resumed)
	return func() {
		close(resumed)
		pass(time.Second)
	}
}

func (w *world) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := w.hub.RoundTrip(req)
	for text, resumed := range w.stalls.Range {
		if strings.Contains(req.URL.Path, text.(string)) {
			if err := (env.Live{}).Wait(req.Context(), resumed.(chan struct{})); err != nil {
				return nil, err
			}
		}
	}
	return resp, err
}

func respond(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func (w *world) failOnce(call string, err error) { w.faults.Store(call, func() error { return err }) }

func (w *world) fault(call string) error {
	if f, ok := w.faults.LoadAndDelete(call); ok {
		return f.(func() error)()
	}
	return nil
}

func (w *world) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if err := w.fault("put " + path.Base(req.Path)); err != nil {
		return nil, err
	}
	return w.Client.Put(ctx, req)
}

func (w *world) Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error) {
	if err := w.fault("copy"); err != nil {
		return nil, err
	}
	return w.Client.Copy(ctx, tenant, from, to, overwrite)
}

func (w *world) Compose(ctx context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	if err := w.fault("compose"); err != nil {
		return nil, err
	}
	return w.Client.Compose(ctx, m)
}

func (w *world) ChangeRelease(ctx context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	w.senders.Store(m.Action.String(), credit.PrincipalOf(ctx))
	if err := w.fault(m.Action.String()); err != nil {
		return nil, err
	}
	return w.Client.ChangeRelease(ctx, m)
}

func (w *world) commit(revision, content string) string {
	return w.hub.Commit(repo.Name, revision, files{"f": content})
}

// find requests a revision, and gives background work a second.
func (w *world) find(m *Mirror, revision string) (*Commit, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	defer pass(time.Second)
	req := Request{Tenant: tenant, Repo: repo, Revision: revision}
	expanded, err := m.Ensure(ctx, req)
	if err != nil {
		return nil, err
	}
	r, err := m.release(ctx, req, cmp.Or(expanded, revision))
	if r == nil {
		return nil, err
	}
	return m.Commit(ctx, req, r)
}

func (w *world) list(m *Mirror, revision string) *Commit {
	w.t.Helper()
	c, err := w.find(m, revision)
	require.NoError(w.t, err)
	require.NotNil(w.t, c)
	return c
}

// read downloads a file, and gives its publish a second.
func (w *world) read(c *Commit, path string) (content string, _ error) {
	defer pass(time.Second)
	file, _ := c.File(path)
	r, err := c.Open(w.t.Context(), file, 0, file.Size)
	if err != nil {
		return "", err
	}
	defer r.Close()
	err = r.Send(func(p []byte) error { content += string(p); return nil })
	return content, err
}

// load returns the file "f" of a revision.
func (w *world) load(m *Mirror, revision string) string {
	w.t.Helper()
	content, err := w.read(w.list(m, revision), "f")
	require.NoError(w.t, err)
	return content
}

// published returns the number of the upstream's files in a release.
func (w *world) published(ref string) int {
	r, err := w.releases.Get(w.t.Context(), repo.Directory(), ref)
	require.NoError(w.t, err)
	return int(r.Files) - 1
}

// resolve returns the name of a release, or "".
func (w *world) resolve(ref string) string {
	r, err := w.releases.Get(w.t.Context(), repo.Directory(), ref)
	require.True(w.t, err == nil || releases.IsGone(err), "%v", err)
	return r.GetName()
}

func (w *world) areas() []string {
	areas, err := w.releases.Stagings(w.t.Context())
	require.NoError(w.t, err)
	return areas
}
