package edge

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/messages"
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
