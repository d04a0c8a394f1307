package edge

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Ask sends an operator's request (messages.OperatorRequest) to the master. It returns the reply, or the error in it. A
// request without a header gets one.
func (c *Client) Ask(ctx context.Context, request messages.Headed) (messages.Answer, error) {
	request = messages.WithHeader(request)
	request.GetHeader().Author = messages.AuthorOf(ctx)
	return consult[messages.Answer](ctx, c, messages.OperatorRequestOf(request).GetDoes(), request)
}

// consult is ask, and also returns the error in the reply.
func consult[R messages.Answer](ctx context.Context, c *Client, op string, msg messages.Headed) (R, error) {
	r, err := ask[R](ctx, c, msg)
	if err == nil {
		err = r.GetError().Err(op)
	}
	return r, err
}

// Cluster returns the state of the cluster and its workers, without volume rows, and what the licence allows.
func (c *Client) Cluster(ctx context.Context) (*messages.ClusterStatusReply, error) {
	r, err := consult[*messages.ClusterStatusReply](ctx, c, "read the cluster's row",
		&messages.ClusterStatus{Header: &messages.Header{}, Select: &messages.VolumeSelection{}})
	if err == nil {
		r.License = c.describeLicense(r)
	}
	return r, err
}

// TierOf returns the tier that a table of tiers gives a path, and the reason in words.
func (c *Client) TierOf(rows []*messages.TierRow, path string) (model.Tier, string) {
	return tier.NewTable(rows).Why(path)
}
