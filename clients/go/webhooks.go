package tiercel

import (
	"context"
	"net/http"

	"tiercel/httpapi/api"
)

// Webhooks returns the webhooks of the tenant, with their lag and their last errors.
func (c *Client) Webhooks(ctx context.Context) (api.Webhooks, error) {
	return get[api.Webhooks](ctx, c, "webhooks", "/webhooks", nil)
}

// SetWebhook creates or changes a webhook. If the server generates a secret, only this result has it.
func (c *Client) SetWebhook(ctx context.Context, req api.WebhookRequest) (api.Webhook, error) {
	// It is not repeatable: a second attempt would find the webhook, and succeed without its secret.
	return doJSON[api.Webhook](ctx, c, order{
		op: "set webhook " + req.Name, method: http.MethodPut, path: "/webhooks", body: req,
	})
}

// RemoveWebhook removes a webhook with all its subscriptions. It returns not_found if there is none.
func (c *Client) RemoveWebhook(ctx context.Context, name string) error {
	return c.do(ctx, order{
		op: "remove webhook " + name, method: http.MethodDelete, path: "/webhooks", query: given("name", name),
	})
}
