package edge

import (
	"context"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// Extents returns all extents of the version that row describes. It returns not_found if that version is gone.
func (c *Client) Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error) {
	return c.extents(ctx, tenant, path, nil, row)
}

func (c *Client) extents(
	ctx context.Context, tenant, path string, part *messages.MultipartRef, row *messages.FileRow,
) ([]*messages.Extent, error) {
	// A file with few extents has them in its row. Otherwise they are in a manifest, which is read in pages.
	if row.Manifest == 0 {
		return row.Extents, nil
	}
	extents := make([]*messages.Extent, 0, min(row.ManifestExtents, 1<<20))
	for uint64(len(extents)) < row.ManifestExtents {
		r, err := c.readManifest(ctx, row,
			&messages.ReadManifest{Tenant: tenant, Path: path, First: uint64(len(extents)), Part: part})
		if err != nil {
			return nil, err
		}
		extents = append(extents, r.Extents...)
	}
	return extents, nil
}

// ManifestRange returns the extents with the bytes [from, to) of a version that has a manifest, where they start, and
// their volumes. Its cost does not depend on the size of the file. It fails like Extents.
func (c *Client) ManifestRange(
	ctx context.Context, tenant, path string, row *messages.FileRow, from, to uint64,
) (*messages.ReadManifestReply, error) {
	all := &messages.ReadManifestReply{Start: from}
	for from < to {
		r, err := c.readManifest(ctx, row, &messages.ReadManifest{Tenant: tenant, Path: path, From: from, To: to})
		if err != nil {
			return nil, err
		}
		all.Extents = append(all.Extents, r.Extents...)
		all.Volumes = append(all.Volumes, r.Volumes...)
		all.Start = min(all.Start, r.Start)
		from = r.Start + messages.ContentBytesOf(r.Extents)
	}
	return all, nil
}

// readManifest completes m, and returns that page of the manifest of row, with at least one extent.
func (c *Client) readManifest(
	ctx context.Context, row *messages.FileRow, m *messages.ReadManifest,
) (*messages.ReadManifestReply, error) {
	m.Header = &messages.Header{}
	m.Version = row.Version
	m.VersionId = row.VersionID()
	r, err := consult[*messages.ReadManifestReply](ctx, c, "read manifest", m)
	if err != nil {
		return nil, err
	}
	if len(r.Extents) == 0 {
		return nil, model.Errorf(model.CodeCorrupt, "read manifest", "the manifest of %s ends before the file", m.Path)
	}
	c.holders.learn(r)
	return r, checkLost(m.Path, r.Extents, r.Volumes)
}

// checkLost returns an error if a piece of a file is lost (docs/design.md "lost").
func checkLost(path string, extents []*messages.Extent, volumes []*messages.VolumeRow) error {
	for _, v := range volumes {
		if len(v.Lost) == 0 {
			continue
		}
		for _, e := range extents {
			if e.Volume == v.Id && storage.ExtentState(v, e) != storage.ExtentOK {
				return model.Errorf(model.CodeCorrupt, "read",
					"a piece of %s was lost with the only disk that held it; delete the file or store it again", path)
			}
		}
	}
	return nil
}

// maxCopies limits how often a copy starts again because its source was replaced.
const maxCopies = 4

// Copy stores the content of one file under another name. The tier is that of the new path, unless the source was
// stored with an explicit tier. The copy has the version that the source has when the copy is committed.
func (c *Client) Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error) {
	if err := model.CheckPath(to); err != nil {
		return nil, err
	}
	for tries := 1; ; tries++ {
		reply, err := c.copyOnce(ctx, tenant, from, to, overwrite)
		if tries == maxCopies || model.ReasonOf(err) != "source_changed" {
			return reply, err
		}
	}
}

func (c *Client) copyOnce(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error) {
	src, err := c.statChecked(ctx, tenant, from)
	if err != nil {
		return nil, err
	}
	if !overwrite { // saves copying a large file in vain; the commit checks it again
		if _, err := c.statChecked(ctx, tenant, to); err == nil {
			return nil, targetExists(to)
		}
	}
	// TierAsked is unset if the source got its tier from its path. The copy then gets that of the new path.
	tier := model.Tier(src.Row.TierAsked)
	if c.checkTierNow(ctx, tier) != nil {
		tier = model.TierUnset // this request did not ask for the source's tier, so it is not refused
	}
	req := rewrite(tenant, to, src.Row, tier)
	req.MustNotExist = !overwrite
	// Source makes the commit fail with source_changed if the source is replaced meanwhile. CopyOf lets the copy share
	// its records.
	req.Source = from
	req.SourceVersion = src.Row.Version
	req.CopyOf = &model.Source{Path: from, VersionID: src.Row.VersionID()}
	reply, err := c.putFrom(ctx, tenant, from, src.Row, req, 0)
	// MustNotExist has failed: the target was created after the check above.
	if model.CodeOf(err) == model.CodePreconditionFailed {
		return nil, targetExists(to)
	}
	return reply, err
}

// CopyVersion stores the content of one version of a file as req says, with the modification time of that version. It
// returns source_changed if the file has another version by now.
func (c *Client) CopyVersion(
	ctx context.Context, from string, row *messages.FileRow, req *model.PutRequest,
) (*messages.PutReply, error) {
	req.Source = from
	req.SourceVersion = row.Version
	return c.putFrom(ctx, req.Tenant, from, row, req, row.ModifiedUnixMs)
}

func targetExists(path string) error {
	return model.Errorf(model.CodeConflict, "copy", "%s exists; say overwrite to replace it", path)
}

// rewrite returns the request that stores the content and attributes of row at a path. It has no body yet.
func rewrite(tenant, path string, row *messages.FileRow, tier model.Tier) *model.PutRequest {
	sum := row.Crc32C
	return &model.PutRequest{
		Tenant: tenant, Path: path, Tier: tier, ContentType: row.ContentType, Meta: row.Meta,
		Size: int64(row.SizeBytes), Checksum: &sum, Digests: row.Digests.Request(),
	}
}

// tierChange returns the request that replaces a version by the same content in another tier.
func tierChange(tenant, path string, row *messages.FileRow, tier model.Tier) *model.PutRequest {
	req := rewrite(tenant, path, row, tier)
	// The condition keeps a newer write from being overwritten. With SameContent, no old version is left behind.
	req.IfMatch = true
	req.Versions = []uint64{row.Version}
	req.SameContent = true
	req.Encryption = row.Encryption.Request()
	return req
}

// putFrom stores req with the content of an existing version.
func (c *Client) putFrom(
	ctx context.Context, tenant, from string, row *messages.FileRow, req *model.PutRequest, modified int64,
) (*messages.PutReply, error) {
	body, err := c.Content(ctx, tenant, from, row, 0, row.SizeBytes)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	req.Body = body
	req.Inherited = row.Encryption.Request()
	// The content may come slowly from other nodes, so it must not use credit.Whole, the reserve for complete bodies.
	return c.put(ctx, req, modified, max(credit.Small, credit.For(c.weigh(req.Size))))
}

// retierFilesPerCall limits one Retier call. The next call continues from Next.
const retierFilesPerCall = 10_000

// Retier stores the content of one file, or of all files under a prefix, in another tier. A file that is replaced
// meanwhile keeps its new version.
func (c *Client) Retier(ctx context.Context, req *model.RetierRequest) (*model.RetierResult, error) {
	out := &model.RetierResult{}
	if !req.Tier.Valid() {
		return nil, model.Errorf(model.CodeInvalidArgument, "retier",
			"tier %d does not exist; there are 1, 2 and 3", req.Tier)
	}
	if err := c.checkTier(ctx, req.Tier); err != nil {
		return nil, err
	}
	if req.Path != "" {
		s, err := c.statChecked(ctx, req.Tenant, req.Path)
		if err != nil {
			return nil, err
		}
		return out, c.retierOne(ctx, req, req.Path, s.Row, out)
	}
	after := req.After
	for seen := 0; seen < retierFilesPerCall; {
		page, err := c.List(ctx, &messages.List{
			Header: &messages.Header{CheckedOnly: true}, Tenant: req.Tenant, Prefix: req.Prefix, After: after,
			Limit: model.MaxListLimit,
		})
		if err != nil {
			return nil, err
		}
		for _, f := range page.Files {
			// Next must be set, because an empty one tells the caller that all files are done.
			if ctx.Err() != nil && out.Next != "" {
				return out, nil // out of time: return what is done, and where to continue
			}
			if err := c.retierOne(ctx, req, f.Path, f.Row, out); err != nil {
				out.Failed = append(out.Failed, model.RetierFailure{Path: f.Path, Err: err})
			}
			seen++
			out.Next = f.Path
		}
		if page.Next == "" {
			out.Next = ""
			return out, nil
		}
		after = page.Next
	}
	return out, nil
}

func (c *Client) retierOne(
	ctx context.Context, req *model.RetierRequest, path string, row *messages.FileRow, out *model.RetierResult,
) error {
	if model.Tier(row.Tier) == req.Tier {
		out.Unchanged++
		return nil
	}
	put := tierChange(req.Tenant, path, row, req.Tier)
	if _, err := c.putFrom(ctx, req.Tenant, path, row, put, row.ModifiedUnixMs); err != nil {
		return err
	}
	out.Moved++
	out.Bytes += int64(row.SizeBytes)
	return nil
}
