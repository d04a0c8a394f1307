package edge

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// AddDisk makes a node use another directory as a disk, and returns the disk's id. It is safe to repeat.
func (c *Client) AddDisk(ctx context.Context, node string, m *messages.AddDisk) (string, error) {
	const op = "add disk"
	m.Header = &messages.Header{Origin: c.cfg.Node, BudgetMs: c.cfg.StepTimeout.Milliseconds()}
	reply, err := c.cfg.Asker.Ask(ctx, c.cfg.Root(model.NodeID(node)), m)
	if err != nil {
		return "", err
	}
	r, ok := reply.(*messages.AddDiskReply)
	if !ok {
		return "", model.Errorf(model.CodeInternal, op, "%s answered with %T", node, reply)
	}
	return r.Disk, r.Error.Err(op)
}
