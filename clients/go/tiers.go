package tiercel

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"tiercel/httpapi/api"
)

// Tiers returns the three tiers.
func (c *Client) Tiers(ctx context.Context) (api.TierList, error) {
	return get[api.TierList](ctx, c, "tiers", "/tiers", nil)
}

// SetTier changes fields of a tier and returns it.
func (c *Client) SetTier(ctx context.Context, tier int, change api.TierChange) (api.TierInfo, error) {
	id := strconv.Itoa(tier)
	return doJSON[api.TierInfo](ctx, c, order{
		op: "tier " + id, method: http.MethodPut, path: below("/tiers", id, "config"), body: change,
	})
}

// Retier moves a file, or a bounded number of the files below a prefix, to a tier. The answer says where to continue.
func (c *Client) Retier(ctx context.Context, request api.RetierRequest) (api.Retiered, error) {
	return doJSON[api.Retiered](ctx, c, order{
		op: fmt.Sprintf("move to tier %d", request.Tier), method: http.MethodPost, path: "/retier", body: request,
	})
}

// Quotas returns a page of tenants with their limits and usage, or only one tenant; cursor
// is empty at first.
func (c *Client) Quotas(ctx context.Context, tenant, cursor string) (api.QuotaList, error) {
	return get[api.QuotaList](ctx, c, "quota ls", "/quotas", given("tenant", tenant, "cursor", cursor))
}

// SetQuota sets a tenant's limit in bytes, or removes it if limitBytes is nil. It returns the tenant's limit and usage.
func (c *Client) SetQuota(ctx context.Context, tenant string, limitBytes *int64) (api.Quota, error) {
	return c.ChangeQuota(ctx, api.QuotaChange{Tenant: tenant, LimitBytes: &limitBytes})
}

// ChangeQuota sets or removes a tenant's limits on bytes and on files. It returns the tenant's limits and usage.
func (c *Client) ChangeQuota(ctx context.Context, change api.QuotaChange) (api.Quota, error) {
	return doJSON[api.Quota](ctx, c, order{
		op: "quota " + change.Tenant, method: http.MethodPost, path: "/quotas", body: change,
	})
}

// VerifyQuotas adds up every file, and returns the tenants whose usage is counted wrongly.
func (c *Client) VerifyQuotas(ctx context.Context) (api.QuotaVerification, error) {
	return doJSON[api.QuotaVerification](ctx, c, order{
		op: "quota verify", method: http.MethodPost, path: "/quotas/verify",
	})
}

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
