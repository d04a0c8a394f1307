package mirror

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/httpapi/api"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	op = "mirror"

	maxFiles = upstream.MaxListedFiles // of a commit

	// The jobs that a node runs at a time.
	maxLookups   = 16
	maxCommits   = 8 // for each kind of job that holds a listing
	maxDownloads = 32

	retryAfter    = 10 * time.Second
	sweepInterval = 30 * time.Second
)

var errStopped = busy("the mirror of this node is not running")

// Settings are the operator's.
type Settings struct {
	Upstream upstream.Config // without a URL, nothing is fetched
	Allow    mirroring.AllowList
	Tenants  []string
	MaxBytes int64         // of the stored files of a commit
	Refresh  time.Duration // between checks of main; 0: never
}

// Store is the cluster. *edge.Client implements it, and describes the methods.
type Store interface {
	multipart.Store
	releases.Store
	Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error)
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	PartExtents(
		ctx context.Context, tenant string, part *messages.MultipartRef, row *messages.FileRow,
	) ([]*messages.Extent, error)
	OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	TierOf(rows []*messages.TierRow, path string) (tier model.Tier, reason string)
}

// Mirror is the mirror of one node. It is safe for concurrent use. A nil Mirror allows nothing.
type Mirror struct {
	env      env.Env
	settings Settings
	store    Store
	log      *slog.Logger
	audit    func(api.AuditRecord)
	upstream upstream.Client
	id       string // for upstream.HeaderVia

	running  atomic.Int64  // goroutines of spawn
	ended    chan struct{} // signals that one of them has ended
	panicked atomic.Pointer[env.Panic]

	lookups                         pool[string] // commits of revisions
	refs                            pool[upstream.Refs]
	listings                        pool[*messages.Release] // from the upstream
	reads                           pool[[]upstream.File]   // of stored listings
	downloads, publishes, refreshes pool[struct{}]

	mu sync.Mutex
	// ctx belongs to the latest Run, whose goroutines read it without the lock.
	ctx       context.Context
	cancel    context.CancelCauseFunc
	trees     map[key][]upstream.File
	treeBytes uint64
	failures  map[key]failure
}

// key names a revision, a commit or a file of a tenant's repository.
type key struct {
	tenant string
	repo   mirroring.Repo
	ref    string
}

// New returns a mirror. It works only during Run. Without an upstream, it serves the mirrored releases that exist.
func New(e env.Env, s Settings, store Store, log *slog.Logger, audit func(api.AuditRecord)) *Mirror {
	m := &Mirror{
		env: e, settings: s, store: store, log: log, audit: audit, id: fmt.Sprintf("%016x", e.Random()),
		ended: make(chan struct{}, 1), trees: map[key][]upstream.File{}, failures: map[key]failure{},

		lookups:   pool[string]{limit: maxLookups, ttl: lookupTTL},
		refs:      pool[upstream.Refs]{limit: maxLookups, ttl: time.Second},
		listings:  pool[*messages.Release]{limit: maxCommits},
		reads:     pool[[]upstream.File]{limit: maxCommits},
		downloads: pool[struct{}]{limit: maxDownloads},
		publishes: pool[struct{}]{limit: maxDownloads, repeats: true},
		refreshes: pool[struct{}]{limit: maxCommits, ttl: s.Refresh},
	}
	if s.Upstream.URL == nil {
		// Without tenants nothing is allowed, so the missing client is never used.
		m.settings.Tenants = nil
	} else {
		s.Upstream.Env = e
		m.upstream = upstream.New(s.Upstream)
	}
	// Until Run, the context is one that has ended, so that no job starts.
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	m.cancel(nil)
	return m
}

// Request is an authorized read of a revision.
type Request struct {
	Tenant   string
	Repo     mirroring.Repo
	Revision string
	Via      string                // upstream.HeaderVia
	By       api.AuditRecord       // the caller
	Author   *messages.AuditAuthor // the same, for the catalog
	Owner    string                // the caller as a credit.Owner; empty for the work of the node
}

func (r Request) key(ref string) key { return key{r.Tenant, r.Repo, ref} }

// forwards reports whether a request may go upstream: its repository is allowed, and it is in no loop of mirrors.
func (m *Mirror) forwards(req Request) bool {
	if !m.Allows(req.Tenant, req.Repo) {
		return false
	}
	_, ok := mirroring.Forward(req.Via, m.id)
	return ok
}

func (m *Mirror) client(req Request) upstream.Client {
	via, _ := mirroring.Forward(req.Via, m.id)
	return m.upstream.Via(via)
}

func (m *Mirror) releases(tenant string) releases.Service {
	return releases.Service{Store: m.store, Tenant: tenant, Env: m.env, IsMirror: true}
}

// list returns a page of files as a quorum sees it.
func (m *Mirror) list(ctx context.Context, tenant string, q *messages.List) (*messages.ListReply, error) {
	q.Header = &messages.Header{CheckedOnly: true}
	q.Tenant = tenant
	return m.store.List(ctx, q)
}

// putRequest returns a request for a file in the tier of its path.
func (m *Mirror) putRequest(ctx context.Context, tenant, path string) (*model.PutRequest, error) {
	status, err := m.store.Cluster(ctx)
	req := &model.PutRequest{Tenant: tenant, Path: path}
	req.Placed, _ = m.store.TierOf(status.GetCluster().GetTiers(), path)
	return req, err
}

func (m *Mirror) age(unixMs int64) time.Duration { return m.env.Now().Sub(time.UnixMilli(unixMs)) }

// release returns a release of the request's repository, or nil.
func (m *Mirror) release(ctx context.Context, req Request, revision string) (*messages.Release, error) {
	r, err := m.releases(req.Tenant).Get(ctx, req.Repo.Directory(), release.Revision(revision).Ref())
	if releases.IsGone(err) {
		return nil, nil
	}
	return r, err
}

// Allows reports whether the settings cover a repository.
func (m *Mirror) Allows(tenant string, repo mirroring.Repo) bool {
	return m != nil && slices.Contains(m.settings.Tenants, tenant) && m.settings.Allow.Allows(repo)
}

// Owns reports whether a name means the upstream's repository: it is allowed, and not local.
func (m *Mirror) Owns(ctx context.Context, tenant string, repo mirroring.Repo) (bool, error) {
	if !m.Allows(tenant, repo) {
		return false, nil
	}
	// The mirror's own files appear only after its first release. Files are read first, or a release between the two
	// reads would make them look like local content.
	files, unlisted := m.list(ctx, tenant, &messages.List{Prefix: repo.Directory(), Limit: 1})
	// The query returns the directories with releases at or below the prefix. One may be the repository itself, so a
	// limit of 2 is enough to find an inner one, which makes the repository local.
	dirs, err := messages.Ask(ctx, m.store, tenant,
		&messages.ReleaseDirectoriesQuery{Prefix: repo.Directory(), Limit: 2})
	if err := cmp.Or(unlisted, err); err != nil {
		return false, err
	}
	return !mirroring.IsLocal(repo, dirs, len(files.Files) > 0), nil
}

// awaitPublish waits while a publish that takes several log entries is in progress. Such a publish removes the staged
// files before their release appears, so a reader would find them in neither place.
func (m *Mirror) awaitPublish(ctx context.Context, req Request) error {
	// The page after all names has no releases, but says whether a publish is in progress.
	const afterAllNames = "~"
	for range retryAfter / pollInterval {
		page, err := messages.Ask(ctx, m.store, req.Tenant,
			&messages.ReleasesQuery{Directory: req.Repo.Directory(), After: afterAllNames})
		if !page.GetPublishing() {
			return err
		}
		if !m.env.Sleep(ctx, pollInterval) {
			break
		}
	}
	return busy("a release of %s is being published", req.Repo)
}

// busy returns the one error that clients retry during a download.
func busy(format string, args ...any) error {
	err := model.Errorf(model.CodeOverloaded, op, format+"; try again", args...)
	err.RetryAfter = retryAfter
	return err
}
