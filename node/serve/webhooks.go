package serve

import "tiercel/internal/data/webhooks"

// newWebhooks returns the delivery of webhooks. It needs the sealer and the reader of changes.
func (s *serving) newWebhooks() *webhooks.Service {
	return webhooks.New(webhooks.Config{
		Catalog: s.client, Feeds: s.changes, Sealer: s.sealer, Log: s.log, Connect: webhooks.NewHTTPSender,
	})
}
