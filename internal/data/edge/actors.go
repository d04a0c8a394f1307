package edge

import (
	"context"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/readindex"
	"tiercel/messages"
)

// describeTimeout is how long Actors waits for each node.
const describeTimeout = 2 * time.Second

// Actors returns the running actors of each node, or nil for one that does not respond in time.
func (c *Client) Actors(ctx context.Context, nodes []string) [][]*messages.ActorInfo {
	ctx, cancel := c.cfg.Env.Timeout(ctx, describeTimeout)
	defer cancel()
	out := make([][]*messages.ActorInfo, len(nodes))
	waits := make([]func(), len(nodes))
	for i, node := range nodes {
		waits[i] = c.cfg.Env.Go(func() {
			reply, _ := c.cfg.Asker.Ask(ctx, c.cfg.Root(model.NodeID(node)),
				&messages.DescribeActors{Header: &messages.Header{}})
			described, _ := reply.(*messages.DescribeActorsReply)
			out[i] = described.GetActors()
		})
	}
	for _, wait := range waits {
		wait()
	}
	return out
}

// CallNode calls a service of any node (internal/services), at most once. It waits for one step's time.
func (c *Client) CallNode(ctx context.Context, node model.NodeID, service string, request []byte) ([]byte, error) {
	defer readindex.Of(ctx).Expire() // the other node may write, or tell of a write
	reply, err := c.cfg.Asker.Ask(ctx, c.cfg.Root(node), &messages.CallNode{
		Header:  &messages.Header{Origin: c.cfg.Node, BudgetMs: c.cfg.StepTimeout.Milliseconds()},
		Service: service, Request: request,
	})
	if err != nil {
		return nil, err
	}
	r, ok := reply.(*messages.CallNodeReply)
	if !ok {
		return nil, model.Errorf(model.CodeInternal, "call a node", "%s answered with %T", node, reply)
	}
	return r.Response, r.Error.Err("call " + service)
}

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
