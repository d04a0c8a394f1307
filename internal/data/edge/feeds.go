package edge

import (
	"context"

	"tiercel/messages"
)

// SetFeed creates, changes or removes a change feed. It returns not_found for the removal of one that does not exist,
// and conflict if a limit on feeds is reached.
func (c *Client) SetFeed(ctx context.Context, set *messages.SetFeed) (*messages.CommandResult, error) {
	return c.mutate(ctx, "set feed", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Feed{Feed: set},
	})
}

// ChangeWebhooks changes the targets of webhooks or their subscriptions. It returns not_found for a target or a bucket
// that does not exist, and conflict if a limit is reached or the target has changed since it was read.
func (c *Client) ChangeWebhooks(ctx context.Context, change *messages.ChangeWebhooks) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change webhooks", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Webhooks{Webhooks: change},
	})
}
