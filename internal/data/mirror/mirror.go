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
	"tiercel/httpapi/api"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	op = "mirror"

	maxFiles     = 10_000 // of a commit
	maxFetches   = 8      // commits in which a node takes part
	maxDownloads = 32     // files that a node downloads for waiting clients

	retryAfter    = 10 * time.Second
	sweepInterval = 30 * time.Second
)

// Settings are the operator's.
type Settings struct {
	Upstream upstream.Config // without a URL, there is no mirror
	Allow    mirroring.AllowList
	Tenants  []string
	MaxBytes int64         // of a commit
	Refresh  time.Duration // between checks of main; 0: never
}

// Store is the cluster. *edge.Client implements it, and describes the methods.
type Store interface {
	multipart.Store
	releases.Store
	Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error)
	Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error)
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	PartExtents(
		ctx context.Context, tenant string, part *messages.MultipartRef, row *messages.FileRow,
	) ([]*messages.Extent, error)
	OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	TierOf(rows []*messages.TierRow, path string) (tier model.Tier, reason string)
}

// Mirror is the mirror of one node. It is safe for concurrent use. A nil Mirror is off.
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

	mu sync.Mutex
	// ctx belongs to the latest Run, whose goroutines read it without the lock.
	ctx       context.Context
	cancel    context.CancelCauseFunc
	downloads int // for waiting clients
	fetches   map[key]*Fetch
	lookups   map[key]*lookup
	inFlight  int // of lookups
	failures  map[key]failure
}

// key names a revision or a commit of a tenant's repository.
type key struct {
	tenant string
	repo   mirroring.Repo
	ref    string
}

// New returns a mirror, or nil if the settings have no upstream. It fetches only during Run.
func New(e env.Env, s Settings, store Store, log *slog.Logger, audit func(api.AuditRecord)) *Mirror {
	if s.Upstream.URL == nil {
		return nil
	}
	s.Upstream.Env = e
	m := &Mirror{
		env: e, settings: s, store: store, log: log, audit: audit, upstream: upstream.New(s.Upstream),
		id: fmt.Sprintf("%016x", e.Random()), ended: make(chan struct{}, 1), failures: map[key]failure{},
	}
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	m.cancel(nil)
	return m
}

// Request is an authorized read of a revision.
type Request struct {
	Tenant   string
	Repo     mirroring.Repo
	Revision string
	Via      string          // upstream.HeaderVia
	By       api.AuditRecord // the caller
}

func (m *Mirror) releases(tenant string) releases.Service {
	return releases.Service{Store: m.store, Tenant: tenant, Env: m.env}
}

// release returns a release of the request's repository, or nil.
func (m *Mirror) release(ctx context.Context, req Request, ref string) (*messages.Release, error) {
	if ref == mirroring.Main {
		ref = model.LatestRelease
	}
	r, err := m.releases(req.Tenant).Get(ctx, req.Repo.Directory(), ref)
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
	// Files are read first: those of a concurrent fetch appear only while its release is being published.
	files, unlisted := m.store.List(ctx,
		&messages.List{Header: &messages.Header{CheckedOnly: true}, Tenant: tenant, Prefix: repo.Directory(), Limit: 1})
	below, unknown := m.releases(tenant).Directories(ctx, repo.Directory())
	all, err := m.awaitReleases(ctx, tenant, repo)
	if err := cmp.Or(unlisted, unknown, err); err != nil {
		return false, err
	}
	return len(below) == 0 && !mirroring.IsLocal(all, len(files.Files) > 0), nil
}

// awaitReleases returns the releases of a repository. Unless it has local ones, it waits for a publish in steps, which
// removes the record of its fetch and writes the plain files before the release appears.
func (m *Mirror) awaitReleases(ctx context.Context, tenant string, repo mirroring.Repo) ([]*messages.Release, error) {
	for range retryAfter / pollInterval {
		page, err := messages.AskAll(ctx, m.store, tenant, &messages.ReleasesQuery{Directory: repo.Directory()})
		if err != nil || !page.Publishing || mirroring.IsLocal(page.Releases, false) {
			return page.GetReleases(), err
		}
		if !m.env.Sleep(ctx, pollInterval) {
			break
		}
	}
	return nil, busy("a release of %s is being published", repo)
}

// Find returns the running fetch that serves a request, and starts it if necessary. It returns nil if the cluster's
// releases decide the response.
func (m *Mirror) Find(ctx context.Context, req Request) (*Fetch, error) {
	var forward bool
	req.Via, forward = mirroring.Forward(req.Via, m.id)
	wellFormed := req.Revision == mirroring.Main || model.CheckReleaseName(req.Revision) == nil
	if !forward || !wellFormed {
		return nil, nil
	}
	r, err := m.release(ctx, req, req.Revision)
	if r != nil && req.Revision == mirroring.Main {
		m.refresh(req, r)
	}
	if r != nil || err != nil {
		return nil, err
	}
	if owns, err := m.Owns(ctx, req.Tenant, req.Repo); !owns {
		return nil, err
	}
	commit, err := m.cachedCommit(ctx, req)
	if err != nil {
		return nil, err
	}
	return m.obtain(ctx, req, commit)
}

// obtain makes the request's revision mean a commit. It returns a fetch if that has to wait for one.
func (m *Mirror) obtain(ctx context.Context, req Request, commit string) (*Fetch, error) {
	switch r, err := m.release(ctx, req, commit); {
	case err != nil:
		return nil, err
	case r != nil:
		return nil, m.setRevision(ctx, req, commit)
	}
	f, err := m.join(req, commit)
	if err != nil {
		return nil, err
	}
	if m.env.Wait(ctx, f.opened) != nil {
		return nil, busy("the upstream has not listed the files of %s yet", req.Repo)
	}
	if !f.listed {
		return nil, f.err
	}
	return f, nil
}

// setRevision activates or tags the release of a commit, as the request's revision requires.
func (m *Mirror) setRevision(ctx context.Context, req Request, commit string) error {
	service, dir := m.releases(req.Tenant), req.Repo.Directory()
	if mirroring.IsTag(req.Revision, commit) {
		_, err := service.Tag(ctx, dir, commit, req.Revision, false)
		m.record(req, commit, "tag", err)
		return err
	}
	if req.Revision != mirroring.Main {
		return nil
	}
	current, err := m.release(ctx, req, mirroring.Main)
	if err != nil || !mirroring.Follows(current, commit) {
		return err
	}
	if current.GetName() != commit {
		_, err = service.Activate(ctx, dir, commit, new(current.GetId()), mirroring.MainTag)
		m.record(req, commit, "activate", err)
	} else if !slices.Contains(current.Tags, mirroring.MainTag) { // an operator has activated it
		_, err = service.Tag(ctx, dir, commit, mirroring.MainTag, true)
	}
	if model.ReasonOf(err) == model.ReasonIfCurrent {
		return nil
	}
	return err
}

// busy returns the one error that clients retry during a download.
func busy(format string, args ...any) error {
	err := model.Errorf(model.CodeOverloaded, op, format+"; try again", args...)
	err.RetryAfter = retryAfter
	return err
}
