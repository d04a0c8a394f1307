package edge

import (
	"context"
	"errors"
	"fmt"

	"tiercel/cluster/durability"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
	"tiercel/store/codec"
)

// ListKeys asks a node which keys it holds. An empty name is this node.
func (c *Client) ListKeys(ctx context.Context, node string) (*messages.ListKeysReply, error) {
	m := &messages.ListKeys{Header: &messages.Header{}}
	if node == "" {
		return ask[*messages.ListKeysReply](ctx, c, m)
	}
	reply, err := c.cfg.Asker.Ask(ctx, c.cfg.PeerGateway(model.NodeID(node)), m)
	list, _ := reply.(*messages.ListKeysReply)
	return list, err
}

// ChangeKey activates or retires a version of a key.
func (c *Client) ChangeKey(ctx context.Context, change *messages.ChangeKey) error {
	_, err := c.mutate(ctx, "change key",
		&messages.EditKeys{Header: &messages.Header{}, Kind: &messages.EditKeys_Key{Key: change}})
	return err
}

// ChangeAccess changes the access table. It is applied at most once, also across a failover.
func (c *Client) ChangeAccess(ctx context.Context, change *messages.ChangeAccess) error {
	_, err := c.mutate(ctx, "change access",
		&messages.EditKeys{Header: &messages.Header{}, Kind: &messages.EditKeys_Access{Access: change}})
	return err
}

// ReadAccess returns the next changes of the access table after a version. It waits for a master.
func (c *Client) ReadAccess(ctx context.Context, after uint64) (*messages.AccessPage, error) {
	return messages.Ask(ctx, c, "", &messages.AccessQuery{AfterVersion: after})
}

// ErrUnreadable is in the error of RewriteRecord if the record cannot be read or decoded.
var ErrUnreadable = errors.New("it cannot be read")

// RewriteRecord replaces the record f.Extents[i] by one that is encoded as t says. No file changes its version. It
// returns false if that would gain nothing, and conflict if the record was moved or deleted.
func (c *Client) RewriteRecord(
	ctx context.Context, f *messages.FileRecords, i int, t keys.Target,
) (replaced bool, err error) {
	e := f.Extents[i]
	o := codec.Options{Compress: t.Compress}
	if t.Key != nil {
		if o.Key, err = c.cfg.Keys.ByID(model.KeyID(t.Key.Id)); err != nil {
			return false, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
	}
	buf, err := c.buffer(ctx, model.SystemTenant, credit.Shared, classFor(c.weigh(int64(e.ContentBytes()))))
	if err != nil {
		return false, err
	}
	defer c.credit.abandon(buf) // a follower may still read it
	content, err := c.ReadExtent(ctx, e, 0, e.ContentBytes(), buf.data)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		return false, model.Errorf(model.CodeConflict, "rewrite", "the record was moved or deleted")
	case err != nil:
		return false, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	body, encoding, err := c.encode(content, o)
	// A record that keeps its key is replaced only if it gets smaller.
	if err != nil || (encoding.GetKey() == e.Encoding.GetKey() && uint64(len(body)) >= e.BodyBytes) {
		return false, err // nil: the content is incompressible
	}
	from, err := c.describeVolume(ctx, e.Volume)
	if err != nil {
		return false, err
	}
	// keeps is what the record survives now. Its new volume must survive as much, if tier and scheme allow that.
	keeps := durability.OfFile(from.Volumes, durability.Listed(from.Locations, durability.Down{Disks: from.Away}))
	_, err = c.mutate(ctx, "rewrite", &messages.RewriteRecord{
		Header: &messages.Header{}, From: e, Part: f.First + uint64(i), Body: body, Encoding: encoding,
		// A coded record stays coded, even if its file is too small for that.
		Coded: len(from.Volumes) > 0 && from.Volumes[0].Scheme().Coded(),
		File: &messages.FileAttributes{
			Tenant: f.Tenant, Path: f.Path, Tier: f.Tier, Erasure: f.Rule.GetErasure(),
			Conditions: &messages.Conditions{Keeps: keeps.Message()},
		},
	})
	return err == nil, err
}

// MarkEncrypted records that all records of a file have been encrypted as its rule says.
func (c *Client) MarkEncrypted(ctx context.Context, f *messages.FileRecords) error {
	mark := &messages.MarkEncrypted{Row: f.Row, Version: f.Version, Encryption: keys.EncryptionWith(f.Rule.KeyName)}
	_, err := c.mutate(ctx, "rewrite",
		&messages.EditKeys{Header: &messages.Header{}, Kind: &messages.EditKeys_Mark{Mark: mark}})
	return err
}
