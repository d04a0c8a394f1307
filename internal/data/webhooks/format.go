package webhooks

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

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

// Limits on the encoded changes of a batch. The master's node holds one batch for each subscription, and the clients of
// a tenant can create hundreds of those for buckets.
const (
	maxBatchBytes       = 128 << 10
	maxBucketBatchBytes = 32 << 10
)

// selectBatch returns the changes that cause a message. If mayCut is set, it stops at the limit of a batch, and reports
// whether it has left changes unexamined.
func (s *Service) selectBatch(
	sub *messages.Subscription, found []*messages.Change, mayCut bool,
) (selected []*messages.Change, cut bool) {
	room := maxBatchBytes
	if sub.Row.Bucket != "" {
		room = maxBucketBatchBytes
	}
	for _, c := range found {
		if mayCut && room <= 0 {
			return selected, true
		}
		if sub.Row.Bucket == "" || (s.cfg.BucketEvents != nil && len(s.cfg.BucketEvents(sub, c)) > 0) {
			selected = append(selected, c)
			room -= proto.Size(c.Row)
		}
	}
	return selected, false
}

// render returns the next messages of some selected changes, and the changes that are left. It must return the same
// ones on every node.
func (s *Service) render(
	sub *messages.Subscription, batch []*messages.Change,
) (out []message, left []*messages.Change) {
	first := batch[0]
	if sub.Row.Bucket != "" {
		for i, body := range s.cfg.BucketEvents(sub, first) {
			out = append(out, message{messageID(sub, first.Cursor, first.Cursor, i), body})
		}
		return out, batch[1:]
	}
	last := batch[len(batch)-1]
	event := eventOf(sub, api.WebhookChanges, time.UnixMilli(last.Row.AtUnixMs), last.Cursor)
	for _, c := range batch {
		event.Data.Changes = append(event.Data.Changes, changes.Describe(c))
	}
	return []message{{messageID(sub, first.Cursor, last.Cursor, 0), encode(event)}}, nil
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
