package serve

import (
	"tiercel/internal/data/changes/s3event"
	"tiercel/internal/data/webhooks"
	"tiercel/messages"
)

// newWebhooks returns the delivery of webhooks. It needs the sealer and the reader of changes.
func (s *serving) newWebhooks() *webhooks.Service {
	return webhooks.New(webhooks.Config{
		Catalog: s.client, Feeds: s.changes, Sealer: s.sealer, Log: s.log, Connect: webhooks.NewHTTPSender,
		BucketEvents: bucketEvents,
	})
}

// bucketEvents returns at most one body, however many of a subscription's rules select the change.
func bucketEvents(sub *messages.Subscription, change *messages.Change) [][]byte {
	if body := s3event.Notification(sub.Tenant, sub.Row.Rules, change); body != nil {
		return [][]byte{body}
	}
	return nil
}
