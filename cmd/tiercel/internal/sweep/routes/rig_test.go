package routes

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/live"
	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/s3"
	"tiercel/httpapi/s3/sts"
	"tiercel/internal/data/backups"
	changefeeds "tiercel/internal/data/changes"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/links"
	"tiercel/internal/env"
	"tiercel/internal/trust/identity"
	"tiercel/internal/trust/issuers"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// patience only ends a test that hangs.
const patience = 2 * time.Minute

// The credentials of all requests. They have all rights.
const accessKey, secretKey = "the-access-key", "the-long-secret-key"

var quiet = slog.New(slog.DiscardHandler)

// rig is one node with a disk in memory, which needs credentials.
type rig struct {
	t        *testing.T
	calls    *recorder
	edge     *edge.Client
	server   *httpapi.Server
	rest, s3 string      // addresses
	tls      *tls.Config // of clients; nil: the node speaks plain HTTP
	token    string
	node     string
}

// options vary a rig.
type options struct {
	tls         bool
	batchMemory int64
}

func startNode(t *testing.T) (*live.Node, *actors.Data) {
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
	opt.ArchiveEvery, opt.ReserveBytes, opt.MaxVolumeBytes = 0, 0, 4<<20
	opt.Announced = func(ok bool, _ string) { ready.Store(ok) }
	_, err = actors.Start(node, data, opt)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, node.Stop())
		assert.NoError(t, data.Close())
	})
	require.Eventually(t, ready.Load, patience, 10*time.Millisecond)
	return node, data
}

func newRig(t *testing.T, o options) *rig {
	node, data := startNode(t)
	r := &rig{t: t, calls: &recorder{cluster: node.Edge()}, node: string(node.Node())}
	e := env.Guard{Env: env.Live{}, Report: func(*env.Panic) {}}
	connect := func(through edge.Asker) *edge.Client {
		// Without Node and StatDirectly, lookups and reads of content are calls, too. With Shrink, a body of 100 KiB is
		// an upload of several parts.
		return edge.New(edge.Config{
			Asker: through, Gateway: node.Local(messages.GatewayPath), Catalog: actors.Catalog(node), Env: e,
			Disk:  func(id string) *actor.PID { return runtime.DiskActor(node, id) },
			Root:  func(n model.NodeID) *actor.PID { return node.Peer(n, messages.NodePath) },
			Disks: &data.Disks, BodyCredit: 256 << 20, StepTimeout: patience, History: node.Local(messages.HistoryPath),
			Ready: func() (bool, string) { return true, "" }, Shrink: 7,
		})
	}
	r.edge = connect(r.calls)
	directory := r.newDirectory(accessTable{connect(node.Edge()), r.edge})
	buckets := s3.NewBucketCache(r.edge)
	feeds := changefeeds.NewReader(r.edge, e)
	cfg := httpapi.Config{
		Logger: quiet, Env: e, Policies: buckets, BatchMemory: o.batchMemory, SpoolDir: t.TempDir(),
		Tokens: directory, Access: unsealed{directory}, Issuers: issuers.New(e, directory), Authority: authority{},
		Links: &loneLinks{links.New(links.Config{Cluster: r.edge, Env: e, Log: quiet}), r.calls},
		Node:  keyless{}, Backups: (&backups.Service{Cluster: r.edge, Env: e}).Serve, Changes: feeds,
	}
	if o.tls {
		cfg.TLS, r.tls = newCertificate(t)
	}
	r.server = httpapi.New(cfg, r.edge)
	protocol := s3.New(s3.Config{
		Store: r.edge, Buckets: buckets, Keys: directory, Log: quiet, Leases: r.server.Leases(), Changes: feeds,
		Sessions: &sts.Sessions{
			Sealer: unsealed{}, Rows: directory, Keys: directory.Key, WebIdentity: webIdentity(directory),
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	serve := func(serve func(net.Listener) error) string {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		running.Go(func() { _ = serve(ln) }) // it fails if the test ends first
		return ln.Addr().String()
	}
	running.Go(func() { _ = directory.Run(ctx, e) })
	running.Go(func() { _ = feeds.Run(ctx, e) })
	r.rest = serve(r.server.Serve)
	r.s3 = serve(func(ln net.Listener) error { return r.server.ServeProtocol(ln, "s3", protocol) })
	t.Cleanup(func() {
		cancel()
		_ = r.server.Shutdown(ctx) // it reports the cancellation
		running.Wait()
	})
	_, err := directory.Refresh(ctx)
	require.NoError(t, err)
	return r
}

// newDirectory sets r.token, and returns a directory with that token and the access key.
func (r *rig) newDirectory(cluster identity.Cluster) *identity.Directory {
	token, err := access.NewSecret(rand.Reader)
	require.NoError(r.t, err)
	hash, err := access.HashOf(token)
	require.NoError(r.t, err)
	key := access.Entry{Name: "key", Role: model.RoleAdmin, Tenant: model.DefaultTenant}
	file, problems := access.NewTable([]access.Entry{{Name: "admin", Role: model.RoleAdmin, Cluster: true, Hash: hash}},
		access.Key{Entry: key, Access: accessKey, Secret: secretKey})
	require.Empty(r.t, problems)
	r.token = token
	d := identity.New(identity.Config{Cluster: cluster, Env: env.Live{}, File: func() *access.Table { return file }})
	d.Unseal = func(row *messages.AccessRow) ([]byte, error) { return row.GetKey().GetSealedSecret(), nil }
	return d
}

func newCertificate(t *testing.T) (server, client *tls.Config) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour), DNSNames: []string{"localhost"},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	certificate, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(certificate)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}},
		&tls.Config{RootCAs: roots, ServerName: "localhost", CurvePreferences: []tls.CurveID{tls.X25519}}
}

// awaitIdle waits until the server holds nothing for any request. That includes its connections.
func (r *rig) awaitIdle() {
	r.t.Helper()
	require.EventuallyWithT(r.t, func(t *assert.CollectT) {
		assert.Zero(t, r.server.InUse())
		held, _ := r.edge.BodyMemory()
		assert.Zero(t, held, "memory for bodies")
	}, patience/4, time.Millisecond)
}

// recorder is an edge.Asker that records the calls to the cluster, and can make one of them panic.
type recorder struct {
	cluster edge.Asker

	mu       sync.Mutex
	names    []string
	panicsAt int                     // the number of a call, from 1
	onReply  func(name, path string) // may be nil
}

// restart begins a new recording in which a call panics, or none for 0. It returns the previous recording.
func (c *recorder) restart(panicsAt int) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := c.names
	c.names, c.panicsAt = nil, panicsAt
	return names
}

func (c *recorder) note(name string) (onReply func(name, path string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.names = append(c.names, name); len(c.names) == c.panicsAt {
		panic("injected into " + name)
	}
	return c.onReply
}

func (c *recorder) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	name := nameOf(msg.ProtoReflect())
	if onReply := c.note(name); onReply != nil {
		stat, _ := msg.(*messages.Stat)
		defer onReply(name, stat.GetPath())
	}
	return c.cluster.Ask(ctx, to, msg)
}

// nameOf returns the type of a call. For the many kinds of EditVersions it returns the kind and its action instead.
func nameOf(m protoreflect.Message) string {
	if _, edits := m.Interface().(*messages.EditVersions); edits {
		m = m.Get(m.WhichOneof(m.Descriptor().Oneofs().ByName("kind"))).Message()
		if action := m.Descriptor().Fields().ByName("action"); action != nil {
			return fmt.Sprint(m.Descriptor().Name(), ".", action.Enum().Values().ByNumber(m.Get(action).Enum()).Name())
		}
	}
	return string(m.Descriptor().Name())
}

// harmless matches the calls that change nothing. The parts of an upload count only when it is finished.
var harmless = regexp.MustCompile(
	`^(List\w*|Query|Stat|ClusterStatus|Read\w+|OpenUpload|UploadPart|AwaitPart|DropUpload)$`)

// accessTable keeps the periodic reads of the access table out of the recording.
type accessTable struct {
	*edge.Client
	recorded *edge.Client
}

func (a accessTable) ChangeAccess(ctx context.Context, change *messages.ChangeAccess) error {
	return a.recorded.ChangeAccess(ctx, change)
}

// unsealed stands in for the sealing key.
type unsealed struct{ *identity.Directory }

func (unsealed) Seal(_ context.Context, _ string, plain []byte) ([]byte, error) { return plain, nil }
func (unsealed) Open(_ string, sealed []byte) ([]byte, error)                   { return sealed, nil }

// keyless is enough of a node to start a rewrite.
type keyless struct{ backend.Node }

func (keyless) ActivateKeys(context.Context) error { return nil }

// authority is enough of a managed CA to create join tokens.
type authority struct{ backend.Authority }

func (authority) Pin(*access.Table) (access.Hash, error) { return access.Hash{1}, nil }
func (authority) Command(string) string                  { return "" }

// loneLinks records the changes of links that would need a second cluster.
type loneLinks struct {
	*links.Service
	calls *recorder
}

func (l *loneLinks) status(call string) (*messages.LinkStatus, error) {
	l.calls.note(call)
	return &messages.LinkStatus{Link: &messages.LinkRow{Scope: &messages.LinkScope{}}}, nil
}

func (l *loneLinks) Add(context.Context, *messages.LinkRow) (*messages.LinkStatus, error) {
	return l.status("AddLink")
}

func (l *loneLinks) Status(context.Context, string) (*messages.LinkStatus, error) {
	return l.status("ReadLink")
}

func (l *loneLinks) Configure(context.Context, string, func(*messages.LinkSettings)) (*messages.LinkStatus, error) {
	return l.status("ConfigureLink")
}

func (l *loneLinks) Serve(context.Context, *messages.LinkCall) (*messages.LinkAnswer, error) {
	l.calls.note("ServeLink")
	return &messages.LinkAnswer{}, nil
}

// webIdentity maps any JWT to the principal and the issuer of the examples of REST.
func webIdentity(d *identity.Directory) func(string, time.Time) ([]model.Principal, error) {
	return func(string, time.Time) ([]model.Principal, error) {
		table := d.Last()
		who, issuers := table.Principal("acme", "jobs"), table.Rows(messages.AccessKind_ACCESS_ISSUER)
		if who == nil || len(issuers) == 0 {
			return nil, access.ErrUnmapped
		}
		mapped := *who
		mapped.CredentialID = issuers[0].Id
		return []model.Principal{mapped}, nil
	}
}
