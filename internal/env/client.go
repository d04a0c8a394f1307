package env

import "context"

// Client is the sender of a request from outside the cluster.
type Client interface {
	// Left reports whether it has given the request up. It does not block, and any goroutine may call it.
	Left() bool
}

type clientKey struct{}

// WithClient returns a context whose changes are made only while c waits for them.
func WithClient(ctx context.Context, c Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// ClientLeft reports whether ctx works for a client that has left. That is never true below context.WithoutCancel,
// which marks the cleanup after a request.
func ClientLeft(ctx context.Context) bool {
	c, ok := ctx.Value(clientKey{}).(Client)
	return ok && c.Left() && ctx.Done() != nil
}
