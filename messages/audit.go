package messages

import "context"

// MaxThrottled limits AckAudit.throttled.
const MaxThrottled = 256

type authorKey struct{}

// WithAuthor returns a context whose commands have an author.
func WithAuthor(ctx context.Context, author *AuditAuthor) context.Context {
	return context.WithValue(ctx, authorKey{}, author)
}

// AuthorOf returns the author of a context, or nil.
func AuthorOf(ctx context.Context) *AuditAuthor {
	author, _ := ctx.Value(authorKey{}).(*AuditAuthor)
	return author
}
