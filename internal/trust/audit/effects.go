package audit

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/messages/decode"
)

// The catalog stores the effects of a log entry in its outbox, atomically with them (decision 94). This file moves them
// into the files of the master's node.

const (
	collectEvery = 500 * time.Millisecond
	// collectTimeout limits how long a search waits for the outbox. It is below nodeTimeout.
	collectTimeout = 3 * time.Second
)

// Outbox reads and acknowledges the outbox (internal/data/edge).
type Outbox interface {
	messages.Querier
	AckAudit(ctx context.Context, ack *messages.AckAudit) error
}

// WithAuthor returns a context whose changes of the catalog are recorded in the name of a caller.
func WithAuthor(ctx context.Context, caller api.AuditRecord) context.Context {
	return messages.WithAuthor(ctx, Author(caller))
}

// Author returns a caller in the form that commands carry.
func Author(caller api.AuditRecord) *messages.AuditAuthor {
	clean(&caller)
	return &messages.AuditAuthor{Account: accountOf(&caller), Caller: encode(&caller)}
}

// Collect empties the outbox whenever this node is the master, until ctx ends.
func (l *Log) Collect(ctx context.Context, e env.Env, from Outbox) error {
	l.outbox.Store(&from)
	for ok := true; ok; ok = e.Sleep(ctx, collectEvery) {
		l.collect(ctx)
	}
	return nil
}

// collect empties the outbox, and tells the catalog whose allowance is used up. After an error the rows stay for the
// next call.
func (l *Log) collect(ctx context.Context) {
	from := l.outbox.Load()
	if from == nil {
		return
	}
	select {
	case l.collecting <- struct{}{}:
		defer func() { <-l.collecting }()
	case <-ctx.Done():
		return
	}
	for more := true; more; {
		// With AsMaster, the query fails immediately on any other node, so only the master writes the rows.
		page, err := messages.Ask(ctx, *from, "", &messages.AuditOutboxQuery{AsMaster: true})
		if err != nil || l.writeRows(page.Rows) != nil {
			return
		}
		// The rows are durable now, so the catalog may delete them. Without rows, an acknowledgement is worth a log
		// entry only if the exhausted accounts have changed.
		ack := &messages.AckAudit{Throttled: l.throttled()}
		if len(page.Rows) > 0 {
			ack.Through = page.Rows[len(page.Rows)-1].Id
		} else if slices.Equal(ack.Throttled, page.Throttled) {
			return
		}
		more = (*from).AckAudit(ctx, ack) == nil && page.More
	}
}

// throttled returns the accounts and groups that have used up their allowance. The catalog rejects their changes of
// releases.
func (l *Log) throttled() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	names := l.allowances[changes].exhausted()
	return names[:min(len(names), messages.MaxThrottled)]
}

// writeRows writes the rows that this process has not written yet. Consecutive rows of a series share one sync.
func (l *Log) writeRows(rows []*messages.AuditRow) error {
	// After a failed acknowledgement, the page begins with rows that are written already. Skip them up to the last such
	// row; if the page lacks it, the index is -1 and no row is skipped.
	rows = rows[1+slices.IndexFunc(rows, func(row *messages.AuditRow) bool { return proto.Equal(row, l.collected) }):]
	records := make([]api.AuditRecord, len(rows))
	for i, row := range rows {
		records[i] = recordOf(row)
	}
	for from, to := 0, 0; from < len(rows); from = to {
		k := keyOf(&records[from])
		for to < len(rows) && keyOf(&records[to]) == k {
			to++
		}
		s := l.seriesOf(k)
		if _, err := l.store(s, records[from:to]); err != nil {
			return err
		}
		l.collected = rows[to-1]
		for i := from; i < to; i++ {
			// count charges the record to its author's allowance. The author of a ByRule row has only set the lifecycle
			// rule, and is not charged for what it removes.
			if !rows[i].ByRule { // the work of a rule depends on other principals
				l.count(s, &records[i])
			}
		}
	}
	return nil
}

// recordOf returns the record of a row of the outbox.
func recordOf(row *messages.AuditRow) (a api.AuditRecord) {
	if decode.Large.JSON(row.Author.GetCaller(), &a) != nil { // no request has caused the change
		a = api.AuditRecord{Name: "node"}
	}
	a.At = time.UnixMilli(row.AtUnixMs).UTC()
	a.LogIndex = row.Index
	a.Affected = cmp.Or(row.Tenant, a.Affected)
	a.Kind = api.AuditChange
	a.Outcome = api.AuditDone
	a.Route = cmp.Or(a.Route, "change")
	if row.ByRule {
		a.Method = ""
		a.Operation = ""
		a.Route = "lifecycle rule"
		a.Subject = row.Rule
	}
	for _, e := range row.Effects {
		effect := api.AuditEffect{
			Kind: strings.ToLower(e.Kind.String()), Directory: row.Directory, Name: e.Name, Release: e.Release,
			Before: e.Before, After: e.After, Files: e.Files, Bytes: e.Bytes,
		}
		if e.Kind == messages.AuditEffect_KIND_UNSPECIFIED { // of configuration, into which a user may paste a secret
			// Such an effect has its kind as the first word of its name.
			effect.Kind, effect.Name, _ = strings.Cut(e.Name, " ")
			for _, text := range []*string{&effect.Name, &effect.Before, &effect.After} {
				*text = access.ForLog(*text, api.MaxJSONBytes)
			}
		}
		a.Effects = append(a.Effects, effect)
		if e.Files > 0 { // no allowance limits how often files are written and expire
			a.Kind = api.AuditRoutine
		}
	}
	return a
}
