package mirror

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

const (
	lookupTimeout = 45 * time.Second
	lookupTTL     = time.Minute
	refsWait      = 3 * time.Second // clients give up after 10 seconds
)

// Ensure creates the release of a request's revision, unless it exists or the mirror does not own the repository. It
// fetches only the listing. If the revision does not name that release afterwards, it returns the commit. That is the
// case for an abbreviation, which only the upstream can tell from a tag, for one that is always forwarded, and
// for a tag that does not fit into the release's record.
func (m *Mirror) Ensure(ctx context.Context, req Request) (expanded string, _ error) {
	wellFormed := req.Revision == mirroring.Main || model.CheckReleaseName(req.Revision) == nil
	switch {
	case !m.forwards(req):
		return "", nil
	// These are refs/tags/NAME and refs/heads/NAME, which the stored tags cannot tell apart, and "latest", which means
	// the current release in this store.
	case mirroring.IsAlwaysForwarded(req.Revision):
		return m.lookUp(ctx, req)
	case !wellFormed:
		return "", nil
	}
	r, err := m.release(ctx, req, req.Revision)
	if r != nil && req.Revision == mirroring.Main {
		m.refresh(req, r)
	}
	if r != nil || err != nil {
		return "", err
	}
	commit, err := m.lookUp(ctx, req)
	if commit == "" {
		return "", err
	}
	err = m.setRevision(ctx, req, commit, "")
	// main now names a release. MainTag is the mirror's own mark of the release that it activated last, and must not
	// come to mean an upstream revision of that name, so no commit is returned for it.
	if err != nil || req.Revision == mirroring.Main || req.Revision == mirroring.MainTag {
		return "", err
	}
	// setRevision may have left the revision without a tag. The caller then needs the commit to find the release.
	if r, err := m.release(ctx, req, req.Revision); r != nil || err != nil {
		return "", err
	}
	return commit, nil
}

// lookUp asks the upstream for the commit of a revision, and creates its release. It returns "" after an error, or if
// the mirror does not own the repository.
func (m *Mirror) lookUp(ctx context.Context, req Request) (string, error) {
	if owns, err := m.Owns(ctx, req.Tenant, req.Repo); !owns {
		return "", err
	}
	commit, err := m.lookups.share(m, req.Owner, req.key(req.Revision), func(ctx context.Context) (string, error) {
		commit, err := m.resolve(ctx, req)
		// Any client can ask for a name that does not exist. That is no failure of the mirror, and raises no warning.
		if model.CodeOf(err) != model.CodeNotFound {
			m.report(req, err)
		}
		return commit, err
	}).wait(ctx, m)
	if err != nil {
		return "", err
	}
	if _, err = m.obtain(ctx, req, commit); err != nil {
		return "", err
	}
	return commit, nil
}

func (m *Mirror) resolve(ctx context.Context, req Request) (string, error) {
	ctx, cancel := m.env.Timeout(ctx, lookupTimeout)
	defer cancel()
	return m.client(req).Resolve(ctx, req.Repo, req.Revision)
}

// obtain returns the release of a commit, and creates it if necessary.
func (m *Mirror) obtain(ctx context.Context, req Request, commit string) (*messages.Release, error) {
	return m.listings.share(m, req.Owner, req.key(commit), func(ctx context.Context) (*messages.Release, error) {
		if r, err := m.release(ctx, req, commit); r != nil || err != nil {
			return r, err
		}
		r, err := m.publishListing(ctx, req, commit)
		m.record(req, commit, "publish", err)
		m.report(req, err)
		return r, err
	}).wait(ctx, m)
}

// setRevision activates or tags the release of a commit, as the request's revision requires. current names the release
// that main has meant so far. A revision that an operator or another request has set meanwhile stays.
func (m *Mirror) setRevision(ctx context.Context, req Request, commit, current string) error {
	service := m.releases(req.Tenant)
	dir := req.Repo.Directory()
	return m.retry(ctx, func() (err error) {
		switch {
		// Upstream branches are stored as tags, too. An abbreviated commit is not stored.
		case mirroring.IsTag(req.Revision, commit):
			_, err = service.Tag(req.authored(ctx), dir, commit, req.Revision, false)
			if model.ReasonOf(err) == "tags_full" { // the upstream resolves it each time
				return nil
			}
			m.record(req, commit, "tag", err)
		case req.Revision == mirroring.Main:
			_, err = service.Activate(req.authored(ctx), dir, commit, &current, mirroring.MainTag)
			m.record(req, commit, "activate", err)
		}
		if reason := model.ReasonOf(err); reason == model.ReasonIfCurrent || reason == model.ReasonTagExists {
			return nil
		}
		return err
	})
}

// refresh checks the upstream's main in the background, if that is due.
func (m *Mirror) refresh(req Request, current *messages.Release) {
	// A release that is younger than the interval needs no check yet. After that, the pool keeps each result for the
	// interval, which spaces the checks.
	if interval := m.settings.Refresh; interval == 0 || !current.Mirrored() || m.age(current.CreatedUnixMs) < interval {
		return
	}
	m.refreshes.share(m, req.Owner, req.key(mirroring.Main), func(ctx context.Context) (struct{}, error) {
		m.report(req, m.follow(ctx, req, current))
		return struct{}{}, nil // a failure also waits for the interval
	})
}

// follow moves main to the upstream's commit. It first fetches the paths that the current release has, so that what
// main has served does not come to depend on the upstream.
func (m *Mirror) follow(ctx context.Context, req Request, current *messages.Release) error {
	if owns, err := m.Owns(ctx, req.Tenant, req.Repo); !owns {
		return err
	}
	commit, err := m.resolve(ctx, req)
	// MainTag marks the release that the mirror activated last. If the current one lacks it, an operator has activated
	// that one, and Follows keeps main there. The exception is the upstream's own commit, which gets the tag again.
	unchanged := current.Name == commit && slices.Contains(current.Tags, mirroring.MainTag)
	if err != nil || unchanged || !mirroring.Follows(current, commit) {
		return err
	}
	r, err := m.obtain(ctx, req, commit)
	if err != nil {
		return err
	}
	old, unread := m.Commit(ctx, req, current)
	next, err := m.Commit(ctx, req, r)
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	if err := next.fetchPathsOf(ctx, old); err != nil {
		return err
	}
	return m.setRevision(ctx, req, commit, current.Name)
}

// fetchPathsOf fetches the paths that another commit has stored, including those that it stores meanwhile.
func (c *Commit) fetchPathsOf(ctx context.Context, old *Commit) error {
	// Clients keep requesting files of the old commit, so repeat until a round finds nothing new.
	for fetched, before := map[string]bool{}, -1; len(fetched) > before; {
		before = len(fetched)
		wanted, err := old.storedPaths(ctx)
		for _, file := range c.Files {
			if err == nil && wanted[file.Path] && !fetched[file.Path] {
				fetched[file.Path] = true
				err = c.fetch(ctx, file)
			}
		}
		if err != nil {
			return err
		}
	}
	return c.publishStaged(ctx)
}

// Refs returns the upstream's branches and tags. It returns none if the mirror does not own the repository, or the
// upstream does not list them in time.
func (m *Mirror) Refs(ctx context.Context, req Request) (refs upstream.Refs) {
	if owns, _ := m.Owns(ctx, req.Tenant, req.Repo); !owns || !m.forwards(req) {
		return refs
	}
	ctx, cancel := m.env.Timeout(ctx, refsWait)
	defer cancel()
	refs, _ = m.refs.share(m, req.Owner, req.key(""), func(ctx context.Context) (upstream.Refs, error) {
		ctx, cancel := m.env.Timeout(ctx, refsWait)
		defer cancel()
		return m.client(req).Refs(ctx, req.Repo)
	}).wait(ctx, m)
	return refs
}
