package mirror

import (
	"bytes"
	"cmp"
	"context"
	"strings"
	"time"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// pausePerFile separates a node's publishes of one commit. Each copies the rows of all files of the release, so a
// large release grows in batches.
const pausePerFile = 50 * time.Millisecond

// publishListing creates the first release of a commit, which is inactive and has only the listing.
func (m *Mirror) publishListing(ctx context.Context, req Request, commit string) (r *messages.Release, _ error) {
	ctx, cancel := m.env.Timeout(ctx, 10*lookupTimeout)
	defer cancel()
	files, err := m.client(req).Files(ctx, req.Repo, commit, maxFiles)
	const advice = "; copy it with 'tiercel hub import'"
	switch {
	case model.CodeOf(err) == model.CodeTooLarge:
		return nil, model.Errorf(model.CodeTooLarge, op, "%s has more than %d files"+advice, req.Repo, maxFiles)
	case err != nil:
		return nil, err
	// The listing is stored under this name, and would collide with the upstream's file.
	case len(upstream.WithPrefix(files, model.MirrorListing)) > 0:
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"%s has a file %s"+advice, req.Repo, model.MirrorListing)
	}
	err = m.retry(ctx, func() error {
		if r, err = m.release(ctx, req, commit); r == nil && err == nil { // another node may have been faster
			r, err = m.storeListing(ctx, req, commit, files)
		}
		return err
	})
	// The catalog binds a commit to its first listing permanently, even after the release was deleted.
	if model.ReasonOf(err) == model.ReasonIDBound {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"the upstream lists other files for the commit %s than this cluster has served, so it is rejected", commit)
	}
	return r, err
}

func (m *Mirror) storeListing(
	ctx context.Context, req Request, commit string, files []upstream.File,
) (_ *messages.Release, err error) {
	service := m.releases(req.Tenant)
	dir := req.Repo.Directory()
	if owns, err := m.Owns(ctx, req.Tenant, req.Repo); !owns { // the listing may have taken minutes
		if err != nil {
			return nil, err
		}
		return nil, model.Errorf(model.CodePermissionDenied, op,
			"%s has received local content, so it is not mirrored", dir)
	}
	if err := m.checkAddresses(ctx, req.Tenant, dir); err != nil {
		return nil, err
	}
	area, err := service.StagePrivately(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = service.Discard(ctx, area) // otherwise it expires
		}
	}()
	put, err := m.putRequest(ctx, req.Tenant, area+model.MirrorListing)
	if err != nil {
		return nil, err
	}
	listing := upstream.Listing(files)
	put.Body = bytes.NewReader(listing)
	put.Size = int64(len(listing))
	if err := messages.PutError(m.store.Put(ctx, put)); err != nil {
		return nil, err
	}
	return service.Publish(req.authored(ctx), releases.Publication{
		Directory: dir, Name: commit, From: area, Inactive: true, UpstreamFiles: uint64(len(files)),
		Author: model.MirrorAuthor, Message: "Mirror of " + m.settings.Upstream.URL.String() + "/" + req.Repo.String(),
	})
}

// checkAddresses rejects the first release of a directory if its addresses would hide plain files: once /models/llm/
// has releases, /models/llm@v2/ can mean one of them, and no longer a directory of that name. Before cluster version
// 31, the catalog checks only the new release's own addresses, latest and full ids. Delete this check together with the
// rules of version 30.
func (m *Mirror) checkAddresses(ctx context.Context, tenant, dir string) error {
	stem := strings.TrimSuffix(dir, "/") + "@"
	siblings, err := m.list(ctx, tenant, &messages.List{Prefix: stem, Delimiter: "/", Limit: model.MaxListLimit})
	if err != nil || (len(siblings.Prefixes) == 0 && siblings.Next == "") {
		return err
	}
	dirs, err := messages.Ask(ctx, m.store, tenant, &messages.ReleaseDirectoriesQuery{Prefix: dir, Limit: 1})
	// Origin is set once the directory has had a release. Its addresses then exist already, and hide nothing new.
	if err != nil || dirs.Origin != messages.Origin_ORIGIN_NONE {
		return err
	}
	for _, address := range siblings.Prefixes {
		if model.CheckReleaseRef(address[len(stem):len(address)-1]) == nil {
			return refusal.New("address_taken", "address", address).Err(op)
		}
	}
	// Only one page was checked, and a later one might have such a directory.
	if siblings.Next != "" {
		return refusal.New("too_many_siblings", "directory", dir, "prefix", stem).Err(op)
	}
	return nil
}

// startPublishing adds the staged files to the release in the background, and then ends the staging area unless it is
// in use. If that fails, resumeAbandoned tries again.
func (c *Commit) startPublishing() {
	c.m.publishes.share(c.m, c.req.Owner, c.req.key(c.ID), func(ctx context.Context) (struct{}, error) {
		service := c.m.releases(c.req.Tenant)
		err := c.publishStaged(ctx)
		if err != nil {
			c.m.report(c.req, err)
		}
		// A staged file contradicts the content to which the catalog has permanently bound this commit.
		if model.ReasonOf(err) == model.ReasonIDBound { // a staged file would block all others
			_ = service.Discard(ctx, c.area())
		}
		// The job stays running during the pause, so the files that arrive meanwhile are published together by its next
		// run.
		if r, _ := c.m.release(ctx, c.req, c.ID); r.Partial() {
			c.m.env.Sleep(ctx, time.Duration(r.Files)*pausePerFile)
		}
		discardErr := service.DiscardIfEmpty(ctx, c.area())
		return struct{}{}, cmp.Or(err, discardErr)
	})
}

// publishStaged replaces the release by one that also has the staged files. If the release has been deleted, they stay
// for their readers until the area expires.
func (c *Commit) publishStaged(ctx context.Context) error {
	return c.m.retry(ctx, func() error {
		r, err := c.m.release(ctx, c.req, c.ID)
		if r == nil {
			return err
		}
		staged, err := c.m.list(ctx, c.req.Tenant, &messages.List{Prefix: c.area(), Limit: 1})
		if len(staged.GetFiles()) == 0 {
			return err
		}
		// The new release becomes current only if the one that it replaces is, so fetching a file never moves main.
		_, err = c.m.releases(c.req.Tenant).Publish(c.req.authored(ctx), releases.Publication{
			Directory: r.Directory, Name: c.ID, From: c.area(), Replaces: r.Id, Inactive: !r.Current,
			UpstreamFiles: r.UpstreamFiles, Author: r.Author, Message: r.Message,
		})
		return err
	})
}
