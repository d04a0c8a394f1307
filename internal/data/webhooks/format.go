package webhooks

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"tiercel/cluster/feed"
	"tiercel/httpapi/api"
	"tiercel/internal/data/changes"
	"tiercel/messages"
)

// message is what one request carries. Each attempt signs it again.
type message struct {
	id   string
	body []byte
}

// render returns the messages for a batch of changes, in order. It must return the same ones on every node.
func (s *Service) render(sub *messages.Subscription, batch []*messages.Change) (out []message) {
	last := batch[len(batch)-1]
	if sub.Row.Bucket == "" {
		event := eventOf(sub, api.WebhookChanges, time.UnixMilli(last.Row.AtUnixMs), last.Cursor)
		for _, c := range batch {
			event.Data.Changes = append(event.Data.Changes, changes.Describe(c))
		}
		return []message{{messageID(sub, batch[0].Cursor, last.Cursor, 0), encode(event)}}
	}
	if s.cfg.BucketEvents == nil {
		return nil
	}
	for _, c := range batch {
		for i, body := range s.cfg.BucketEvents(sub, c) {
			out = append(out, message{messageID(sub, c.Cursor, c.Cursor, i), body})
		}
	}
	return out
}

// gapMessage tells a receiver that the changes between two cursors may be missing.
func gapMessage(sub *messages.Subscription, from, to *messages.ChangeCursor, now time.Time) message {
	event := eventOf(sub, api.WebhookCursorExpired, now, to)
	if sub.Row.Bucket != "" {
		event.Records = []struct{}{} // a receiver of S3's events could otherwise reject the message for ever
	}
	return message{messageID(sub, from, to, -1), encode(event)}
}

func eventOf(sub *messages.Subscription, kind string, at time.Time, cursor *messages.ChangeCursor) api.WebhookEvent {
	return api.WebhookEvent{Type: kind, Timestamp: at.UTC(), Data: api.WebhookData{
		Tenant: sub.Tenant, Webhook: sub.Row.Target, Prefix: sub.Row.Prefix, Cursor: feed.FormatCursor(cursor),
	}}
}

func encode(event api.WebhookEvent) []byte {
	body, _ := json.Marshal(event) // it fails only for years beyond 9999
	return body
}

// messageID returns the header webhook-id. A cursor has a hash of its log entry, so a change that replaces a lost one
// gets another id, and the receiver does not take it for a duplicate.
func messageID(sub *messages.Subscription, first, last *messages.ChangeCursor, nth int) string {
	sum := sha256.Sum256(fmt.Appendln(nil, sub.Row.Id, feed.FormatCursor(first), feed.FormatCursor(last), nth))
	return fmt.Sprintf("msg_%x", sum[:16])
}
