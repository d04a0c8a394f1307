package download

import "context"

// Flow is what the fair queues of a node know of a consumer that reads many files concurrently. Only those queues use
// its fields, under their lock.
type Flow struct {
	Small, Large int64 // the turns of its newest requests of each size
}

type flowKey struct{}

// AsOneFlow returns a context whose reads together get the share of one reader. Without it, a request that reads
// hundreds of files concurrently would get hundreds of shares of a full link.
func AsOneFlow(ctx context.Context) context.Context {
	return context.WithValue(ctx, flowKey{}, &Flow{})
}

// FlowOf returns the flow of a context, or nil.
func FlowOf(ctx context.Context) *Flow {
	flow, _ := ctx.Value(flowKey{}).(*Flow)
	return flow
}
