package releases

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// The catalog stores the digests that the image job has computed, and finds a release by them (docs/design.md
// "Images"). It does not know the layout of an image. Every key begins with the directory, so no digest leads from one
// repository to another.

const (
	// A query considers maxSharing releases with a digest. Besides the first, it returns the next maxAlternatives, and
	// up to maxLeasedSharing that have a lease.
	maxSharing, maxAlternatives, maxLeasedSharing = 100, 2, 16
	// A search for an unknown digest covers the searchedReleases newest releases of a directory, and keeps
	// searchedAtOnce of them in the queue, besides those that cannot be read.
	searchedReleases, searchedAtOnce = 1_000, 2

	pendingImagesPerPage, spellingSeeksPerPage = 200, 500
)

// ImageNameKey returns the key of the row that says that the image of a release has a name. An empty key gives the
// prefix for all releases.
func ImageNameKey(tenant, dir, name, key string) string {
	return table.PrefixImageName + memberName(tenant, dir, name+"\x00"+key)
}

// imageRef returns the ref of the binding that has the digest of an image's files. It outlives the release and is in
// backups, so a pinned reference finds those files whenever they return, and starts no search until then.
func imageRef(digest string) string { return "/image/" + digest }

// ImageRow returns the image of the release with a key, or nil.
func (c *State) ImageRow(tenant, dir, key string) *messages.ImageRow {
	return table.Images.Get(c, memberName(tenant, dir, key))
}

func (c *State) pendingImage(tenant, dir, key string) *messages.PendingImageRow {
	return table.PendingImages.Get(c, memberName(tenant, dir, key))
}

// changeImage applies REQUEST_IMAGE and RECORD_IMAGE.
func (c *State) changeImage(m *messages.ChangeRelease) *messages.CommandResult {
	r := c.ReleaseWithKey(m.Tenant, m.Directory, m.ReleaseKey)
	if r == nil {
		return noRelease(m.Directory, "with these files")
	}
	name := memberName(m.Tenant, m.Directory, r.Key)
	old := table.Images.Get(c, name)
	pending := c.pendingImage(m.Tenant, m.Directory, r.Key)
	switch {
	// The late command of a former master cannot change a finished image.
	case old.Finished():
	case m.Action == messages.ChangeRelease_REQUEST_IMAGE:
		if pending != nil {
			break
		}
		if refused := c.CheckHolding(m.Tenant, table.PendingImages.Prefix, 1); refused != nil {
			return refused
		}
		c.queueImage(m.Tenant, r)
	case pending == nil:
		return refusal.BadField("image")
	case m.Image == nil:
		// The new row has no holder. An image that cannot be read would otherwise use up a share of the queue forever.
		table.PendingImages.Delete(c, name)
		pending.Failure = m.ImageFailure
		table.PendingImages.Put(c, name, pending)
	default:
		c.indexImage(m.Tenant, r, old, m.Image)
		table.Images.Put(c, name, m.Image)
		if m.Image.Finished() {
			table.PendingImages.Delete(c, name)
		}
		if digest := m.Image.Digest(); digest != "" {
			table.Bindings.Put(c, bindingName(m.Tenant, r.Directory, imageRef(digest)),
				&messages.BindingRow{Digest: r.Digest})
		}
	}
	return &messages.CommandResult{}
}

func (c *State) queueImage(tenant string, r *messages.Release) {
	table.PendingImages.Put(c, memberName(tenant, r.Directory, r.Key),
		&messages.PendingImageRow{Files: r.Files, SizeBytes: r.SizeBytes})
}

// requestImageByRule queues a new release if a lifecycle rule asks for that. A publish must not fail because the queue
// is long, so this ignores the limits of requests.
func (c *State) requestImageByRule(tenant string, r *messages.Release) {
	// A link can store a deleted release again while a lease keeps its rows, including its image.
	if c.Since(model.Version02) && !r.Partial() && c.Lifecycle[tenant].For(r.Directory).BuildImages &&
		!c.ImageRow(tenant, r.Directory, r.Key).Finished() {
		c.queueImage(tenant, r)
	}
}

// indexImage updates the index after the image of a release has changed. Either row may be nil.
func (c *State) indexImage(tenant string, r *messages.Release, old, row *messages.ImageRow) {
	before := old.Names()
	after := row.Names()
	for _, name := range before {
		if !slices.Contains(after, name) {
			c.Remove(ImageNameKey(tenant, r.Directory, name, r.Key))
		}
	}
	for _, name := range after {
		if !slices.Contains(before, name) {
			c.Set(ImageNameKey(tenant, r.Directory, name, r.Key), "1")
		}
	}
}

// dropImage removes the rows of the image of a release that ends.
func (c *State) dropImage(tenant string, r *messages.Release) {
	if !c.Since(model.Version02) {
		return
	}
	name := memberName(tenant, r.Directory, r.Key)
	c.indexImage(tenant, r, table.Images.Get(c, name), nil)
	table.Images.Delete(c, name)
	table.PendingImages.Delete(c, name)
}

// FindImage answers an ImageQuery.
func (c *State) FindImage(tenant string, m *messages.ImageQuery) *messages.FoundImage {
	found := c.findImage(tenant, m)
	// A request that is rejected only in the log would let a reader write an entry with each attempt.
	if refused := c.CheckHoldingOf(m.Principal, tenant, table.PendingImages.Prefix, 1); refused != nil {
		found.Refusal = messages.FromError(refused.Err("request image"))
	}
	return found
}

func (c *State) findImage(tenant string, m *messages.ImageQuery) *messages.FoundImage {
	found := &messages.FoundImage{}
	if m.Key != "" {
		found.Release = c.ReleaseWithKey(tenant, m.Directory, m.Key)
	} else {
		c.findSharing(tenant, m, found)
	}
	switch r := found.Release; {
	case r != nil:
		pending := c.pendingImage(tenant, m.Directory, r.Key)
		found.Row = c.ImageRow(tenant, m.Directory, r.Key)
		found.Pending = pending != nil
		found.Failure = pending.GetFailure()
	case m.Search:
		c.searchImages(tenant, m, found)
	}
	return found
}

// findSharing adds the releases whose image has a name. A request for a layer does not say which of them is pulled, and
// each can have its own copy of the content, so no single one can stand for the others.
func (c *State) findSharing(tenant string, m *messages.ImageQuery, found *messages.FoundImage) {
	var keys []string
	c.Ascend(ImageNameKey(tenant, m.Directory, m.Name, ""), func(key, _ string) bool {
		keys = append(keys, key)
		return len(keys) < maxSharing
	})
	var live, deleted []*messages.Release
	for i, key := range keys {
		if i > 0 && c.Exhausted() {
			break
		}
		if r := c.ReleaseWithKey(tenant, m.Directory, key); r.GetDeleted() {
			deleted = append(deleted, r)
		} else if r != nil {
			live = append(live, r)
		}
	}
	slices.SortStableFunc(live, func(a, b *messages.Release) int { return cmp.Compare(b.Order, a.Order) })
	for i, r := range append(live, deleted...) {
		if i == 0 {
			found.Release = r
			continue
		}
		if i <= maxAlternatives {
			found.Alternatives = append(found.Alternatives, r)
		}
		if len(found.Leased) < maxLeasedSharing && slices.ContainsFunc(c.KeyRow(tenant, m.Directory, r.Key).Leases,
			func(l *messages.ReleaseLease) bool { return !c.Due(l.EndsMs) }) {
			found.Leased = append(found.Leased, r)
		}
	}
}

// searchImages looks for the newest release whose image may have a digest, and has not been requested. A reference
// that was pinned before a restore, in a linked cluster or in another directory must be valid wherever its files are.
func (c *State) searchImages(tenant string, m *messages.ImageQuery, found *messages.FoundImage) {
	dir := m.Directory
	files := c.Binding(tenant, dir, imageRef(m.Name)).GetDigest()
	var names []string
	table.ReleaseOrder.Scan(c, memberName(tenant, dir, byRank), "", func(_ string, x *messages.ReleaseOrderRow) bool {
		names = append(names, x.Name)
		return len(names) < searchedReleases
	})
	queued := 0
	for _, name := range names {
		r := c.NamedRelease(tenant, dir, name)
		switch pending := c.pendingImage(tenant, dir, r.Key); {
		case files != "" && r.Digest != files:
		case pending != nil:
			found.Undecided = true
			found.Failure = cmp.Or(found.Failure, pending.Failure)
			if pending.Failure == "" {
				queued++
			}
		// An image that is not pending has a row only if it is finished. That row is not read, because it can be large.
		case !r.Partial() && !c.Exists(table.Images.Prefix+memberName(tenant, dir, r.Key)):
			found.Undecided = true
			found.Candidate = r.Key
		}
		if found.Candidate != "" || queued == searchedAtOnce || c.Exhausted() {
			break
		}
	}
}

// ImagesPending reports whether the image job has work.
func (c *State) ImagesPending() bool { return c.Has(table.PendingImages.Prefix) }

// PendingImagesPage answers a PendingImagesQuery.
func (c *State) PendingImagesPage(m *messages.PendingImagesQuery) *messages.PendingImagesPage {
	page := &messages.PendingImagesPage{}
	page.Next = table.PendingImages.Page(c, "", "", m.After, pendingImagesPerPage,
		func(name string, row *messages.PendingImageRow) {
			tenant, dir, key := SplitKey(table.PendingImages.Prefix + name)
			page.Images = append(page.Images,
				&messages.PendingImage{Tenant: tenant, Directory: dir, Key: key, RemainingBytes: row.SizeBytes})
		})
	for _, p := range page.Images {
		if c.Exhausted() { // the size of the release is good enough for a report of progress
			break
		}
		if hashed, total := c.ImageRow(p.Tenant, p.Directory, p.Key).LayerBytes(); total > 0 {
			p.RemainingBytes = total - hashed
		}
	}
	return page
}

// RepositoryPage answers a RepositoryQuery. Bindings outlive releases, so a name does not pass to another spelling when
// all releases of the first one are deleted (invariant 26). The result has pages and no limit, because a limit would
// let a publisher of similar names block a directory permanently.
func (c *State) RepositoryPage(tenant string, m *messages.RepositoryQuery) *messages.RepositoryPage {
	page := &messages.RepositoryPage{}
	origins := table.Bindings.Prefix + bindingName(tenant, "", originRef)
	after := m.After
	for range spellingSeeksPerPage {
		spelling := release.NextSpelling(m.Directory, after+"\x00")
		if spelling == "" {
			return page
		}
		key, _ := c.Seek(origins + spelling)
		var found bool
		if after, found = strings.CutPrefix(key, origins); !found {
			return page
		}
		if release.NextSpelling(m.Directory, after) == after && c.Origin(tenant, after) != messages.Origin_ORIGIN_NONE {
			page.Directories = append(page.Directories, after)
		}
	}
	page.Next = after
	return page
}
