package mirror

import (
	"context"
	"encoding/hex"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// maxCachedBytes limits the listings that a node keeps in memory, by their stored size.
const maxCachedBytes = 32 << 20

// Commit is a mirrored commit, as one request uses it.
type Commit struct {
	ID    string
	Files []upstream.File // the whole tree, sorted by path. Other requests share the slice

	m   *Mirror
	req Request
}

// Commit returns the commit of a mirrored release. It needs no upstream: the release may have come over a link.
func (m *Mirror) Commit(ctx context.Context, req Request, r *messages.Release) (_ *Commit, err error) {
	k := req.key(r.Name) // the catalog binds the name to one listing
	m.mu.Lock()
	c := &Commit{ID: r.Name, Files: m.trees[k], m: m, req: req}
	m.mu.Unlock()
	if c.Files != nil {
		return c, nil
	}
	c.Files, err = m.reads.share(m, req.Owner, k, func(ctx context.Context) (files []upstream.File, err error) {
		ctx, cancel := m.env.Timeout(ctx, lookupTimeout)
		defer cancel()
		err = m.retry(ctx, func() error {
			files, err = m.readListing(ctx, req, r)
			return storeError(err)
		})
		return files, err
	}).wait(ctx, m)
	return c, err
}

// readListing reads and caches the listing of a release, or of the one that has replaced it.
func (m *Mirror) readListing(ctx context.Context, req Request, r *messages.Release) ([]upstream.File, error) {
	// After an error, r is tried as it is.
	if newest, _ := m.release(ctx, req, r.Name); newest != nil {
		r = newest
	}
	path := releases.StoredPath(r, r.Directory+model.MirrorListing)
	stat, err := m.store.Stat(ctx, req.Tenant, path, false)
	if err != nil {
		return nil, err
	}
	extents, err := m.store.Extents(ctx, req.Tenant, path, stat.Row)
	if err != nil {
		return nil, err
	}
	content := m.store.OpenExtents(ctx, extents, 0, stat.Row.SizeBytes)
	defer content.Close()
	files, err := upstream.ReadListing(content, req.Repo, maxFiles)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.treeBytes += stat.Row.SizeBytes
	if m.treeBytes > maxCachedBytes {
		clear(m.trees) // costs one read for each commit in use
		m.treeBytes = stat.Row.SizeBytes
	}
	m.trees[req.key(r.Name)] = files
	return files, nil
}

// File returns the file at a relative path, and reports whether the commit has it.
func (c *Commit) File(path string) (upstream.File, bool) { return upstream.Find(c.Files, path) }

// SizeBytes returns the size of the whole tree.
func (c *Commit) SizeBytes() (sum int64) {
	for _, file := range c.Files {
		sum += file.Size
	}
	return sum
}

// AreaOf returns the staging area of a commit. Every node derives the same one. The id of an area has only 47 bits, so
// an attacker could find another commit with the same one, and add its files. The owner's hash is too long for that.
func AreaOf(repo mirroring.Repo, commit string) string {
	return model.PrivateStaging(repo.Directory(), xxhash.Sum64String(op+commit), model.StagingWriter(op, commit))
}

func (c *Commit) area() string { return AreaOf(c.req.Repo, c.ID) }

// In returns the stored path and the row of a file in a mirrored release, or nil if that lacks its content.
func (c *Commit) In(ctx context.Context, r *messages.Release, file upstream.File) (*messages.ListedFile, error) {
	return c.stat(ctx, releases.StoredPath(r, r.Directory+file.Path), file)
}

// stat returns the file at a stored path if it has the listed size and hash, and otherwise nil.
func (c *Commit) stat(ctx context.Context, path string, file upstream.File) (*messages.ListedFile, error) {
	s, err := c.m.store.Stat(ctx, c.req.Tenant, path, false)
	if model.CodeOf(err) == model.CodeNotFound {
		return nil, nil
	}
	row := s.GetRow()
	// The cluster verifies a SHA-256 itself. A Git SHA-1 is known only from the metadata that the download has stored.
	sum := row.GetMeta()[upstream.MetaID]
	if file.Algorithm() == upstream.SHA256 && row != nil {
		sum = hex.EncodeToString(row.SHA256())
	}
	// After a failed Stat the row is nil, so this also returns that error.
	if sum != file.Sum || row.GetSizeBytes() != uint64(file.Size) {
		return nil, err
	}
	return &messages.ListedFile{Path: path, Row: row}, nil
}

// readRelease calls read with the commit's release, if it has one, and again if that was replaced meanwhile. A file
// that has left the staging area before the call is in that release.
func (c *Commit) readRelease(ctx context.Context, read func(*messages.Release) error) error {
	if err := c.m.awaitPublish(ctx, c.req); err != nil {
		return err
	}
	for previous := ""; ; {
		r, err := c.m.release(ctx, c.req, c.ID)
		// The same key twice in a row shows that the release was not replaced during the read.
		if r == nil || r.Key == previous {
			return err
		}
		if err := read(r); err != nil && !releases.IsGone(err) {
			return err
		}
		previous = r.Key
	}
}

// verified returns the staged or published copy of a file, or nil.
func (c *Commit) verified(ctx context.Context, file upstream.File) (*messages.ListedFile, error) {
	// A file moves from the staging area to the release. Looking in that order cannot miss it.
	found, err := c.stat(ctx, c.area()+file.Path, file)
	if found == nil && err == nil {
		err = c.readRelease(ctx, func(r *messages.Release) (err error) {
			found, err = c.In(ctx, r, file)
			return err
		})
	}
	return found, err
}

// storedPaths returns the relative paths of the staged and the published files.
func (c *Commit) storedPaths(ctx context.Context) (map[string]bool, error) {
	paths := map[string]bool{}
	add := func(dir string, list func(*messages.List) (*messages.ListReply, error)) error {
		for after, more := "", true; more; more = after != "" {
			page, err := list(&messages.List{Prefix: dir, After: after, Limit: model.MaxListLimit})
			if err != nil {
				return err
			}
			for _, f := range page.Files {
				paths[strings.TrimPrefix(f.Path, dir)] = true
			}
			after = page.Next
		}
		return nil
	}
	err := add(c.area(), func(q *messages.List) (*messages.ListReply, error) { return c.m.list(ctx, c.req.Tenant, q) })
	if err != nil {
		return nil, err
	}
	return paths, c.readRelease(ctx, func(r *messages.Release) error {
		return add(r.Directory, func(q *messages.List) (*messages.ListReply, error) {
			return c.m.releases(c.req.Tenant).ListStored(ctx, r, q)
		})
	})
}

// ExplainMissing returns err, the result of reading a plain file. If that is not_found for a file of main that is not
// fetched, it returns a conflict instead, because clients cache a missing file.
func (m *Mirror) ExplainMissing(ctx context.Context, tenant, path string, err error) error {
	if model.CodeOf(err) != model.CodeNotFound {
		return err
	}
	for _, repo := range mirroring.Containing(path) {
		if !m.Allows(tenant, repo) {
			continue
		}
		req := Request{Tenant: tenant, Repo: repo}
		r, failure := m.release(ctx, req, mirroring.Main)
		if failure != nil {
			return failure
		}
		// r is nil if the repository has no current release. A local or a complete one has no unfetched files.
		if !r.Partial() {
			continue
		}
		c, failure := m.Commit(ctx, req, r)
		if failure != nil {
			return failure
		}
		if _, listed := c.File(path[len(r.Directory):]); listed {
			// The release is partial, so this is the conflict.
			return releases.CheckComplete(r)
		}
	}
	return err
}
