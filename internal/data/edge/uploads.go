package edge

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/reads"
	"tiercel/messages"
	"tiercel/store/checksum"
	"tiercel/store/codec"
)

// ChangeBucket creates, changes or deletes an S3 bucket.
func (c *Client) ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error {
	for {
		result, err := c.mutate(ctx, "change bucket", &messages.EditVersions{
			Header: &messages.Header{}, Kind: &messages.EditVersions_Bucket{Bucket: change},
		})
		// A deletion first ends the bucket's uploads and staging areas, in steps. Id is 1 while some are left.
		if err != nil || result.Id == 0 {
			return err
		}
	}
}

// ChangeMultipart logs a change of a multipart upload.
func (c *Client) ChangeMultipart(ctx context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change upload", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Multipart{Multipart: m},
	})
}

// BeginMultipart logs the beginning of a multipart upload under a new name, and returns the attributes of its future
// file. That gets the tier of its path and the encryption of its rule, unless m names them. A missing key fails now,
// and not with the first part.
//
// It usually needs no lookup, because the catalog finds the tier and checks the cached rules.
func (c *Client) BeginMultipart(ctx context.Context, m *messages.ChangeMultipart) (row *messages.FileRow, err error) {
	m.Action = messages.ChangeMultipart_BEGIN
	m.ByRules = true
	err = c.withRules(ctx, m.Tenant, func(rules writeRules) (err error) {
		row, err = c.beginUnder(ctx, rules, m)
		return err
	})
	// Refusals of the catalog have a reason. This conflict is the gateway's: the cluster's version lacks ByRules.
	if model.CodeOf(err) != model.CodeConflict || model.ReasonOf(err) != "" {
		return row, err
	}
	rules, err := c.readRules(ctx, m.Tenant)
	if err != nil {
		return nil, err
	}
	status, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	tierOfPath, _ := c.TierOf(status.GetCluster().GetTiers(), m.File.Path)
	m.ByRules = false
	m.File.Tier = cmp.Or(m.File.Tier, uint32(tierOfPath))
	return c.beginUnder(ctx, writeRules{rules, true}, m)
}

// beginUnder is one try of BeginMultipart.
func (c *Client) beginUnder(
	ctx context.Context, rules writeRules, m *messages.ChangeMultipart,
) (*messages.FileRow, error) {
	m = proto.CloneOf(m) // a message must not change after it was sent
	// A customer's key comes with each part, and no rule replaces it.
	if asked := m.File.Encryption.Request(); asked.Mode != model.WithCustomerKey {
		ruled := &messages.FileAttributes{Tenant: m.Tenant, Path: m.File.Path}
		if _, err := c.applyRule(ctx, rules, &model.PutRequest{Encryption: asked}, ruled); err != nil {
			return nil, err
		}
		m.File.Encryption = ruled.Encryption
		m.File.RulesVersion = ruled.RulesVersion
	}
	result, err := c.ChangeMultipart(ctx, m)
	if err != nil {
		return nil, err
	}
	row := &messages.FileRow{Version: result.Version, ModifiedUnixMs: result.ModifiedUnixMs}
	row.SetAttributes(m.File)
	row.Tier = result.Tier
	return row, nil
}

// Barrier waits until all that the caller has read is as durable as an acknowledged write of tier 1. Package barrier
// says when a request needs it.
func (c *Client) Barrier(ctx context.Context, tenant string) error {
	barrier := &messages.Barrier{Tenant: tenant, Tier: uint32(model.TierCritical)}
	_, err := c.mutate(ctx, "confirm write", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Barrier{Barrier: barrier},
	})
	return err
}

// SetXetEntry stores or deletes an entry of the Xet index.
func (c *Client) SetXetEntry(ctx context.Context, set *messages.SetXetEntry) error {
	_, err := c.mutate(ctx, "change index", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_XetEntry{XetEntry: set},
	})
	return err
}

// PartExtents is Extents for a part of an upload.
func (c *Client) PartExtents(
	ctx context.Context, tenant string, part *messages.MultipartRef, row *messages.FileRow,
) ([]*messages.Extent, error) {
	return c.extents(ctx, tenant, part.Label(), part, row)
}

// Restore logs one step of a restore.
func (c *Client) Restore(ctx context.Context, step *messages.Restore) (*messages.CommandResult, error) {
	return c.mutate(ctx, "restore", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Restore{Restore: step},
	})
}

// ReadBody returns the verified body of a record as it is stored, so encrypted content stays encrypted.
func (c *Client) ReadBody(ctx context.Context, e *messages.Extent) ([]byte, error) {
	if c.holders.of(e.Volume) == nil { // otherwise nothing is read ahead
		described, _ := c.describeVolume(ctx, e.Volume) // the read meets the error again
		c.holders.learn(described)
	}
	r := &rangeReader{ctx: ctx, client: c, extents: []*messages.Extent{e}, end: e.BodyBytes}
	defer r.Close()
	r.seek(0)
	body := make([]byte, e.BodyBytes)
	for piece := range slices.Chunk(body, reads.BlockBytes) {
		if _, err := io.ReadFull(r, piece); err != nil {
			return nil, err
		}
	}
	return body, nil
}

// HoldsKey returns an error unless this node has a version of a key.
func (c *Client) HoldsKey(ctx context.Context, id uint64) error {
	_, err := c.secretOf(ctx, &messages.Extent{Encoding: &messages.Encoding{Key: id}})
	return err
}

// PutRecords stores records of a backup as parts of a restore's upload, unless these exist. It takes over their bodies.
// It returns a piece for each record, with an error if that one is malformed or lacks its key.
func (c *Client) PutRecords(ctx context.Context, m *messages.RestoreRecords) (out []*messages.LinkPiece, _ error) {
	batch := &messages.PutBatch{Header: &messages.Header{}}
	for _, r := range m.Records {
		ref := &messages.MultipartRef{Name: m.Name, Part: r.Part}
		put := &messages.Put{Body: r.Piece.GetBody(), Encoding: r.Encoding, File: &messages.FileAttributes{
			Tenant: messages.RestoreTenant, Path: ref.Label(), Part: ref, Tier: r.File.GetTier(),
			SizeBytes: uint64(r.Encoding.GetContentBytes()), Crc32C: r.Encoding.GetCrc32C(),
			Erasure: r.Rule.GetErasure(), Encryption: r.File.GetEncryption(),
			Conditions: &messages.Conditions{MustNotExist: true},
		}}
		var err error
		// A record with a customer's key cannot be decrypted here, so it is stored as it was saved.
		if r.Encoding.Model().Key != model.CustomerKeyID || !r.File.NeedsCustomerKey() {
			err = c.recode(ctx, r, put)
		}
		switch code := model.CodeOf(err); {
		case err == nil:
			batch.Items = append(batch.Items, put)
		// A missing or denied key and a malformed body concern only this record. Other errors fail the call.
		case !lacksKey(model.ReasonOf(err)) && code != model.CodeCorrupt && code != model.CodeInvalidArgument &&
			code != model.CodePermissionDenied:
			return nil, err
		}
		out = append(out, &messages.LinkPiece{Error: messages.FromError(err).GetMessage()})
	}
	replies, err := c.sendBatch(ctx, batch)
	for _, reply := range replies {
		// precondition_failed means that the part exists already.
		if failed := reply.Error.Err("restore"); model.CodeOf(failed) != model.CodePreconditionFailed {
			err = cmp.Or(err, failed)
		}
	}
	return out, err
}

// recode gives a saved record the active version of its key. The saved version may be retired, or unknown here.
func (c *Client) recode(ctx context.Context, r *messages.RestoreRecords_Record, put *messages.Put) error {
	content := put.Body
	secret, err := c.secretOf(ctx, &messages.Extent{Encoding: r.Encoding})
	if err == nil && r.Encoding != nil {
		content, err = codec.Decode(nil, content, r.Encoding.Model(), secret)
	}
	if err != nil {
		return err
	}
	put.File.SizeBytes = uint64(len(content))
	put.File.Crc32C = checksum.Of(content)
	// If the record is the whole file, its SHA-256 is that of the file.
	if put.File.SizeBytes == r.File.GetSizeBytes() {
		sum := sha256.Sum256(content)
		put.File.Digests = &messages.Digests{Sha256: sum[:]}
	}
	o := codec.Options{Compress: r.Rule.GetCompress()}
	// A named key lists the tenants that may use it. A tenant that was taken off that list keeps the files that it has
	// stored with the key, so a record that was saved encrypted is recoded as RestoreTenant, which may use every key. A
	// plain record that must now be encrypted needs the tenant's own right.
	user := r.Tenant
	if r.Encoding.GetKey() != 0 {
		user = messages.RestoreTenant
	}
	if o.Key, err = c.keyFor(ctx, user, put.File.Encryption.Request()); err != nil {
		return err
	}
	put.Body, put.Encoding, err = c.encode(content, o)
	return err
}
