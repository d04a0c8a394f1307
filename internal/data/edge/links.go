package edge

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
	"tiercel/messages"
)

// ReadLink answers a query about a link. It waits for a master. With asMaster it returns no_master immediately unless
// this node is the master.
func (c *Client) ReadLink(
	ctx context.Context, ref *messages.LinkRef, query *messages.LinkQuery, asMaster bool,
) (*messages.LinkPage, error) {
	r, err := consult[*messages.ReadLinkReply](ctx, c, "read link", &messages.ReadLink{
		Header: &messages.Header{CheckedOnly: true}, Ref: ref, Query: query, AsMaster: asMaster,
	})
	// A query for content also returns the members of its volumes, which saves the following reads a lookup.
	c.holders.learn(r)
	return r.GetPage(), err
}

// ChangeLink logs a change of a link.
func (c *Client) ChangeLink(ctx context.Context, change *messages.ChangeLink) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change link", &messages.EditLink{Header: &messages.Header{}, Change: change})
}

// PutGroup stores up to model.MaxBatchGroupItems files of one tenant whose content is in memory, and returns the
// outcome of each. The caller bounds that memory, and must not change it afterwards. A file gets the encryption that it
// names, or else that of its rule. A part names the path of its future file.
func (c *Client) PutGroup(ctx context.Context, puts []*messages.Put) ([]*messages.PutReply, error) {
	if len(puts) == 0 {
		return nil, nil
	}
	tenant := puts[0].File.Tenant
	writes := make([]write, len(puts))
	copied := int64(0)
	hasRules := c.rules.get(tenant) != nil
	for i, put := range puts {
		file := new(messages.FileAttributes).CopyFrom(put.File)
		writes[i] = write{
			put: &messages.Put{File: file, Body: put.Body, IdempotencyKey: put.IdempotencyKey}, borrowed: true,
			req: &model.PutRequest{FinalPath: file.Path, Encryption: file.Encryption.Request()},
		}
		// FinalPath has kept the future file's path, by which the rule is chosen. The part is stored under its label.
		if file.Part != nil {
			file.Path = file.Part.Label()
		}
		if hasRules || file.Encryption != nil {
			copied = min(copied+int64(len(put.Body)), model.MaxExtentBytes)
		}
	}
	// The caller's bodies must not change, so they are encoded in copies. Only these count against the credit.
	if copied > 0 { // for the encoded bodies
		if err := c.credit.Wait(ctx, tenant, credit.Shared, copied); err != nil {
			return nil, model.Errorf(model.CodeOverloaded, "put", "the memory for bodies is in use; try again")
		}
		defer c.credit.Release(tenant, credit.Shared, copied)
	}
	return c.putAll(ctx, writes)
}
