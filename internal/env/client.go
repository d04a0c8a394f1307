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

// WithoutClient returns a context whose changes are made even if the client has left. It is for cleanups, and for the
// rest of an operation that must not stop halfway.
func WithoutClient(ctx context.Context) context.Context { return WithClient(ctx, nil) }

// ForCleanup is WithoutClient for a cleanup that must also outlast the cancellation of its request.
func ForCleanup(ctx context.Context) context.Context {
	return WithoutClient(context.WithoutCancel(ctx))
}

// ClientLeft reports whether ctx works for a client that has left.
func ClientLeft(ctx context.Context) bool {
	c, ok := ctx.Value(clientKey{}).(Client)
	return ok && c.Left()
}
