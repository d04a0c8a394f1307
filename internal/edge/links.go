package edge

import (
	"context"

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
	c.holders.learn(r)
	return r.GetPage(), err
}

// ChangeLink logs a change of a link.
func (c *Client) ChangeLink(ctx context.Context, change *messages.ChangeLink) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change link", &messages.EditLink{Header: &messages.Header{}, Change: change})
}

// PutGroup stores up to model.MaxBatchGroupItems files whose content is in memory, and returns the outcome of each. The
// caller bounds that memory, and must not change it afterwards.
func (c *Client) PutGroup(ctx context.Context, puts []*messages.Put) ([]*messages.PutReply, error) {
	r, err := consult[*messages.PutBatchReply](ctx, c, "put",
		&messages.PutBatch{Header: &messages.Header{}, Items: puts})
	return r.GetItems(), err
}
