package webhooks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/internal/data/changes"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	sendTimeout = 30 * time.Second
	// The pause after a failure doubles from firstBackoff to lastBackoff.
	firstBackoff = time.Second
	lastBackoff  = 5 * time.Minute

	// idleWait is how often an idle subscription passes the changes of other prefixes.
	idleWait = 10 * time.Second
	// ackDelay is how long the end of a delivered batch may wait for the next batch, whose record also stores it.
	ackDelay = 250 * time.Millisecond
	// emptyPause keeps a delivery from spinning while the node shuts down, when reads no longer wait.
	emptyPause = 10 * time.Millisecond
)

// errOutdated ends a delivery whose progress was not stored. The next one continues with what the catalog has.
var errOutdated = errors.New("the progress was not stored")

// delivery sends the changes of one subscription.
type delivery struct {
	*Service
	env    env.Env
	log    *progressLog
	term   uint64
	sub    *messages.Subscription
	target *messages.AccessRow

	sender Sender // nil until the secret is open
	key    []byte

	stored   *messages.WebhookProgress // what the catalog has
	position *messages.ChangeCursor    // the receiver has accepted everything up to here
	batch    *batch                    // in flight; nil: there is none
	limit    uint32                    // of the changes of the next read; 0: a full page
	afterGap bool                      // no read has succeeded since the last gap
	failures int                       // consecutive
}

// batch is a step from the position to a later cursor.
type batch struct {
	messages []message // that the receiver has not accepted yet
	// later has the changes whose messages follow. S3's events are rendered one change at a time, because they can be
	// ten times as large.
	later []*messages.Change
	end   *messages.ChangeCursor
	gap   bool // the changes up to the end are lost
}

func newDelivery(
	s *Service, e env.Env, log *progressLog, term uint64, sub *messages.Subscription, target *messages.AccessRow,
) *delivery {
	row := sub.Row
	return &delivery{
		Service: s, env: e, log: log, term: term, sub: sub, target: target, position: row.Position,
		stored: &messages.WebhookProgress{Position: row.Position, Sending: row.Sending, Error: row.Error},
	}
}

// run delivers until ctx ends or the catalog rejects its progress. It retries all other failures for ever.
func (d *delivery) run(ctx context.Context) {
	defer func() {
		if d.sender != nil {
			d.sender.Close()
		}
	}()
	for ctx.Err() == nil {
		var err error
		// A panic that reached the task would restart the deliveries of all other subscriptions.
		if p := env.Catch(func() { err = d.step(ctx) }); p != nil {
			d.cfg.Log.Error("webhook panicked", "webhook", d.sub.Row.Target, "reason", fmt.Sprint(p.Value),
				"stack", string(p.Stack))
			err = errors.New("internal error; see the log of the master")
		}
		if err == nil {
			d.failures = 0
			continue
		}
		if ctx.Err() != nil || errors.Is(err, errOutdated) || d.noteError(ctx, err.Error()) != nil {
			return
		}
		d.env.Sleep(ctx, backoff(d.failures, d.env.Random()))
		d.failures++
	}
}

// backoff returns the pause after a failure that follows n others. Half of it is random, so that the subscriptions of
// a receiver that was down do not all retry together.
func backoff(n int, random uint64) time.Duration {
	half := min(firstBackoff<<min(n, 16), lastBackoff) / 2
	return half + time.Duration(random%uint64(half))
}

// step begins a batch, or sends its next message.
func (d *delivery) step(ctx context.Context) error {
	b := d.batch
	if b == nil {
		return d.begin(ctx)
	}
	if len(b.messages) == 0 {
		b.messages, b.later = d.render(d.sub, b.later)
	}
	if err := d.send(ctx, b.messages[0]); err != nil {
		return err
	}
	if b.messages = b.messages[1:]; len(b.messages) > 0 || len(b.later) > 0 {
		return d.noteError(ctx, "")
	}
	d.batch = nil
	d.position = b.end
	if b.gap || d.stored.Error != "" {
		return d.store(ctx, &messages.WebhookProgress{Position: b.end, Gap: b.gap})
	}
	return nil
}

// begin reads the next batch, and records it in the log. If there is nothing to send, it only advances the position.
func (d *delivery) begin(ctx context.Context) error {
	found, end, err := d.read(ctx)
	if model.CodeOf(err) == model.CodeCursorExpired {
		return d.beginGap(ctx)
	}
	if err != nil {
		return err
	}
	d.afterGap = false
	// A batch that an earlier delivery has begun keeps its end.
	selected, cut := d.selectBatch(d.sub, found, d.stored.Sending <= d.position.Number)
	d.limit = 0
	if cut {
		end = selected[len(selected)-1].Cursor
		d.limit = uint32(2 * (end.Number - d.position.Number)) // more would be read in vain again
	}
	if len(selected) == 0 {
		d.position = end
		if !proto.Equal(end, d.stored.Position) || d.stored.Error != "" {
			return d.store(ctx, &messages.WebhookProgress{Position: end})
		}
		d.env.Sleep(ctx, emptyPause)
		return nil
	}
	// This is stored even if the catalog has it already, because it also proves that this node is still the master.
	err = d.store(ctx, &messages.WebhookProgress{Position: d.position, Sending: end.Number, Error: d.stored.Error})
	if err == nil {
		d.batch = &batch{later: selected, end: end}
	}
	return err
}

// read returns the next changes, which may be none, and the cursor after them.
func (d *delivery) read(ctx context.Context) (found []*messages.Change, end *messages.ChangeCursor, err error) {
	req := changes.Request{
		Tenant: d.sub.Tenant, Prefix: d.sub.Row.Prefix, After: d.position, Limit: d.limit, Wait: idleWait,
	}
	repeats := d.stored.Sending > d.position.Number // an earlier delivery has begun this batch
	switch {
	case repeats:
		req.Wait = 0
	case d.position.Number != d.stored.Position.Number:
		req.Wait = ackDelay
	}
	for {
		page, err := d.cfg.Feeds.Read(ctx, req)
		if err != nil {
			return nil, nil, err
		}
		found = append(found, page.Changes...)
		req.After = page.Cursor
		if !repeats || !page.More || page.Cursor.Number >= d.stored.Sending {
			break
		}
	}
	if repeats {
		found = slices.DeleteFunc(found, func(c *messages.Change) bool { return c.Cursor.Number > d.stored.Sending })
	}
	if last := d.sub.Row.EndsAfter; last != 0 { // later ones are of another bucket
		found = slices.DeleteFunc(found, func(c *messages.Change) bool { return c.Cursor.Number > last })
	}
	if len(found) == 0 {
		return nil, req.After, nil
	}
	return found, found[len(found)-1].Cursor, nil
}

// beginGap begins a batch that reports an expired position. The position moves only once the receiver has accepted it.
func (d *delivery) beginGap(ctx context.Context) error {
	limited, cancel := d.env.Timeout(ctx, catalogTimeout)
	defer cancel()
	page, err := messages.AskAll(limited, d.cfg.Catalog, "",
		&messages.SubscriptionsQuery{Tenant: d.sub.Tenant, Bucket: d.sub.Row.Bucket, AsMaster: true})
	at := slices.IndexFunc(page.GetSubscriptions(), func(s *messages.Subscription) bool {
		return s.Row.Id == d.sub.Row.Id
	})
	if err != nil || at < 0 {
		return errOutdated
	}
	end := page.Subscriptions[at].Resume
	// Each write to a full feed removes its oldest change, so a cursor at its beginning may never be valid for long.
	if d.afterGap {
		end = page.Subscriptions[at].Newest
	}
	d.afterGap = true
	d.cfg.Log.Warn("webhook has missed changes", "tenant", d.sub.Tenant, "webhook", d.sub.Row.Target,
		"prefix", d.sub.Row.Prefix)
	d.batch = &batch{messages: []message{gapMessage(d.sub, d.position, end, d.env.Now())}, end: end, gap: true}
	return nil
}

func (d *delivery) send(ctx context.Context, m message) error {
	if d.sender == nil {
		secret, err := openSecret(d.cfg.Sealer, d.target)
		if err != nil {
			return err
		}
		d.key = secret.Key
		d.sender = d.cfg.Connect(secret.Url, d.target.GetWebhook().GetCaPem())
	}
	limited, cancel := d.env.Timeout(ctx, sendTimeout)
	defer cancel()
	now := d.env.Now().Unix()
	err := d.sender.Send(limited, Request{ID: m.id, UnixSeconds: now, Signature: sign(d.key, m.id, now, m.body),
		Body: m.body})
	switch {
	case err == nil:
		d.accepted.Add(1)
		return nil
	case limited.Err() != nil:
		err = fmt.Errorf("the receiver has not responded within %s", sendTimeout)
	}
	d.failed.Add(1)
	return err
}

// noteError stores the result of the last attempt, unless the catalog has it already.
func (d *delivery) noteError(ctx context.Context, text string) error {
	// A receiver can choose parts of the text, such as the names in its certificate.
	text = model.Truncate(text, feed.MaxErrorBytes)
	if text == d.stored.Error {
		return nil
	}
	progress := &messages.WebhookProgress{Position: d.position, Error: text}
	if d.stored.Sending > d.position.Number {
		progress.Sending = d.stored.Sending
	}
	return d.store(ctx, progress)
}

func (d *delivery) store(ctx context.Context, p *messages.WebhookProgress) error {
	p.Tenant = d.sub.Tenant
	p.Bucket = d.sub.Row.Bucket
	p.Target = d.sub.Row.Target
	p.Id = d.sub.Row.Id
	p.RulesVersion = d.sub.Row.RulesVersion
	if !d.log.store(ctx, d.term, p) {
		return errOutdated
	}
	d.stored = p
	return nil
}
