package edge

import (
	"cmp"
	"context"
	"io"
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// shareable returns the source of a copy if the copy can refer to its records. It returns nil if the copy must be
// written: the lookup has failed, the copy belongs in another tier, or a volume of the source has lost records or a
// damaged or offline replica.
func (c *Client) shareable(ctx context.Context, req *model.PutRequest) *messages.StatReply {
	s, err := c.stat(ctx, &messages.Stat{
		Header: &messages.Header{CheckedOnly: true}, Tenant: req.Tenant, Path: req.CopyOf.Path,
		VersionId: req.CopyOf.VersionID, WithVolumes: true, TierOf: req.Path,
	})
	// The tier of the copy is the one in the request, or else that of its path, which TierOf has looked up.
	tier := cmp.Or(req.Tier, req.Placed)
	if tier == model.TierUnset {
		tier = model.Tier(s.GetTierOf())
	}
	if err != nil || model.Tier(s.Row.Tier) != tier || !allIntact(s.Volumes, s.Away) {
		return nil
	}
	return s
}

// allIntact reports whether volumes have all their records, and only working replicas. away lists their members that
// are unreachable or gone. A copy that shared other records would be acknowledged with fewer replicas than a write.
func allIntact(volumes []*messages.VolumeRow, away []string) bool {
	return len(away) == 0 && !slices.ContainsFunc(volumes, func(v *messages.VolumeRow) bool {
		return len(v.Lost) > 0 || len(v.Members) == 0 ||
			slices.ContainsFunc(v.Members, (*messages.VolumeMember).GetDamaged)
	})
}

// keepsKey reports whether a copy may have the encryption of its source, and sets file.Encryption to what the copy
// needs. It reads the current rules, because the coordinator checks them only for writes with content. After an error
// it returns false, and the write reports it.
func (c *Client) keepsKey(
	ctx context.Context, req *model.PutRequest, file *messages.FileAttributes, source *messages.FileRow,
) bool {
	_, err := c.EncodingRules(ctx, req.Tenant)
	if err == nil {
		_, err = c.applyRule(ctx, c.cachedRules(req.Tenant), req, file)
	}
	return err == nil && !source.NeedsCustomerKey() && source.Encryption.Satisfies(file.Encryption)
}

// ShareableExtents returns consecutive extents of req.CopyOf whose records a part of an upload may share, and where
// they start in that file. They hold the part's bytes, which begin at the offset from, or the first few thousand
// extents of those. source is the row of req.CopyOf. It returns none if the part must be written, for the reasons of a
// whole copy.
func (c *Client) ShareableExtents(
	ctx context.Context, req *model.PutRequest, source *messages.FileRow, from uint64,
) (extents []*messages.Extent, start uint64) {
	if req.Size <= 0 || model.Tier(source.Tier) != req.Placed {
		return nil, 0
	}
	// An older catalog cannot find extents by their offset.
	if cluster, _ := c.recentRow(ctx); cluster.GetClusterVersion() < model.Version02 {
		return nil, 0
	}
	// Unlike a whole copy, a part does not inherit an encryption, because all parts of a file must have the same.
	file := attributes(req, 0)
	if !c.keepsKey(ctx, req, file, source) || !file.Encryption.Satisfies(source.Encryption) {
		return nil, 0
	}
	// For a file with a manifest, only the range is looked up, so that the cost does not grow with the file.
	if source.Manifest != 0 {
		r, err := c.readManifest(ctx, source,
			&messages.ReadManifest{Tenant: req.Tenant, Path: req.CopyOf.Path, From: from, To: from + uint64(req.Size)})
		if err != nil || r.Unchecked || !allIntact(r.Volumes, r.Away) {
			return nil, 0
		}
		return r.Extents, r.Start
	}
	if s := c.shareable(ctx, req); s.GetRow().GetVersion() == source.Version {
		return s.Row.Extents, 0
	}
	return nil, 0
}

// share commits a copy that refers to the records of its source. It reads the body only if a digest needs it.
func (p *pendingPut) share(ctx context.Context, source *messages.StatReply) (*messages.PutReply, error) {
	if p.req.Digest != nil {
		if _, err := io.Copy(p.req.Digest, p.req.Body); err != nil {
			return nil, bodyError(err)
		}
	}
	p.size = int64(source.Row.SizeBytes)
	p.crc = source.Row.Crc32C
	// The records stay as they are, so the copy has their tier and encryption, and asks for no erasure scheme.
	p.file.Tier = source.Row.Tier
	p.file.Encryption = source.Row.Encryption
	p.file.Erasure = 0
	p.completeAttributes()
	reply, err := consult[*messages.PutReply](ctx, p.client, "copy", &messages.Put{
		Header: &messages.Header{}, File: p.file, IdempotencyKey: p.req.IdempotencyKey,
		Shares: &messages.SharedContent{Path: p.req.CopyOf.Path, VersionId: p.req.CopyOf.VersionID},
	})
	if err != nil {
		return nil, err
	}
	// No content was written, so the receipt describes the records of the source.
	reply.Volumes = source.Volumes
	reply.Row.Extents = source.Row.Extents
	return reply, nil
}
