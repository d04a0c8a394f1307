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
	// Away lists the members of the source's volumes that are unreachable or gone. A copy that shared those records
	// would be acknowledged with fewer working replicas than a write gets.
	if err != nil || model.Tier(s.Row.Tier) != tier || len(s.Away) > 0 {
		return nil
	}
	for _, v := range s.Volumes {
		if len(v.Lost) > 0 || len(v.Members) == 0 ||
			slices.ContainsFunc(v.Members, (*messages.VolumeMember).GetDamaged) {
			return nil
		}
	}
	return s
}

// keepsKey reports whether a copy may have the encryption of its source. It reads the current rules, because the
// coordinator checks them only for writes with content. After an error it returns false, and the write reports it.
func (p *pendingPut) keepsKey(ctx context.Context, source *messages.FileRow) bool {
	_, err := p.client.EncodingRules(ctx, p.req.Tenant)
	if err == nil {
		_, err = p.client.applyRule(ctx, p.client.cachedRules(p.req.Tenant), p.req, p.file)
	}
	// applyRule has set p.file.Encryption to what the copy needs.
	return err == nil && !source.NeedsCustomerKey() && source.Encryption.Satisfies(p.file.Encryption)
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
