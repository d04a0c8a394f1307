package tiercel

import (
	"context"
	"net/http"

	"tiercel/httpapi/api"
)

// Lifecycle returns the lifecycle rules whose prefix begins with this one. An empty prefix returns all rules.
func (c *Client) Lifecycle(ctx context.Context, prefix string) (api.LifecycleRules, error) {
	return get[api.LifecycleRules](ctx, c, "lifecycle", "/lifecycle", given("prefix", prefix))
}

// SetLifecycle replaces the whole rule of a prefix, and returns all rules. The rule also applies to existing files.
func (c *Client) SetLifecycle(ctx context.Context, rule api.LifecycleRule) (api.LifecycleRules, error) {
	return doJSON[api.LifecycleRules](ctx, c, order{
		op: "lifecycle " + rule.Prefix, method: http.MethodPut, path: "/lifecycle", body: rule, repeatable: true,
	})
}

// LifecycleEffect is a dry run of SetLifecycle.
func (c *Client) LifecycleEffect(ctx context.Context, rule api.LifecycleRule) (api.LifecycleEffect, error) {
	return doJSON[api.LifecycleEffect](ctx, c, order{
		op: "lifecycle " + rule.Prefix, method: http.MethodPut, path: "/lifecycle", query: given("dry_run", "true"),
		body: rule, repeatable: true,
	})
}

// RemoveLifecycle removes the rule with exactly this prefix. It returns not_found if there is none.
func (c *Client) RemoveLifecycle(ctx context.Context, prefix string) error {
	return c.do(ctx, order{
		op: "lifecycle " + prefix, method: http.MethodDelete, path: "/lifecycle", query: given("prefix", prefix),
	})
}

// RemoveLifecycleEffect is a dry run of RemoveLifecycle. It reports what the remaining rules would do.
func (c *Client) RemoveLifecycleEffect(ctx context.Context, prefix string) (api.LifecycleEffect, error) {
	return doJSON[api.LifecycleEffect](ctx, c, order{
		op: "lifecycle " + prefix, method: http.MethodDelete, path: "/lifecycle",
		query: given("prefix", prefix, "dry_run", "true"), repeatable: true,
	})
}
