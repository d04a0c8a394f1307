package tiercel

import (
	"context"
	"net/http"

	"tiercel/httpapi/api"
)

// Encoding returns the encoding rules whose prefix begins with this one. An empty prefix returns all rules.
func (c *Client) Encoding(ctx context.Context, prefix string) (api.EncodingRules, error) {
	return get[api.EncodingRules](ctx, c, "encoding", "/encoding", given("prefix", prefix))
}

// SetEncoding replaces the whole rule of a prefix, and returns all rules. Existing files are converted to its erasure
// scheme. Compression and encryption apply to new files.
func (c *Client) SetEncoding(ctx context.Context, rule api.EncodingRule) (api.EncodingRules, error) {
	return doJSON[api.EncodingRules](ctx, c, order{
		op: "encoding " + rule.Prefix, method: http.MethodPut, path: "/encoding", body: rule, repeatable: true,
	})
}

// EncodingEstimate is a dry run of SetEncoding.
func (c *Client) EncodingEstimate(ctx context.Context, rule api.EncodingRule) (api.EncodingEstimate, error) {
	return doJSON[api.EncodingEstimate](ctx, c, order{
		op: "encoding " + rule.Prefix, method: http.MethodPut, path: "/encoding", query: given("dry_run", "true"),
		body: rule, repeatable: true,
	})
}

// RemoveEncoding removes the rule with exactly this prefix. It returns not_found if there is none.
func (c *Client) RemoveEncoding(ctx context.Context, prefix string) error {
	return c.do(ctx, order{
		op: "encoding " + prefix, method: http.MethodDelete, path: "/encoding", query: given("prefix", prefix),
	})
}

// RemoveEncodingEstimate is a dry run of RemoveEncoding.
func (c *Client) RemoveEncodingEstimate(ctx context.Context, prefix string) (api.EncodingEstimate, error) {
	return doJSON[api.EncodingEstimate](ctx, c, order{
		op: "encoding " + prefix, method: http.MethodDelete, path: "/encoding",
		query: given("prefix", prefix, "dry_run", "true"), repeatable: true,
	})
}
