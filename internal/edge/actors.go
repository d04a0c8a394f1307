package edge

import (
	"context"
	"sync"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// describeTimeout is how long Actors waits for each node.
const describeTimeout = 2 * time.Second

// Actors returns the running actors of each node, or nil for one that does not respond in time.
func (c *Client) Actors(ctx context.Context, nodes []string) [][]*messages.ActorInfo {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	out := make([][]*messages.ActorInfo, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			reply, _ := c.cfg.Asker.Ask(ctx, c.cfg.Root(model.NodeID(node)),
				&messages.DescribeActors{Header: &messages.Header{}})
			described, _ := reply.(*messages.DescribeActorsReply)
			out[i] = described.GetActors()
		})
	}
	asking.Wait()
	return out
}
