package s3

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/s3/notificationxml"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/changes"
	"tiercel/internal/data/changes/s3event"
	"tiercel/messages"
)

// subscriptions returns the rules of the bucket, with one row for each webhook.
func (r *request) subscriptions() (rows []*messages.SubscriptionRow, _ error) {
	for after, more := "", true; more; more = after != "" {
		page, err := messages.Ask(r.ctx, r.Store, r.Tenant,
			&messages.SubscriptionsQuery{Tenant: r.Tenant, Bucket: r.bucket, After: after})
		// The cluster's version has no webhooks yet. Tools such as Terraform must still be able to read the bucket.
		if model.CodeOf(err) == model.CodeConflict {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		for _, s := range page.GetSubscriptions() {
			if s.Row.EndsAfter == 0 { // the others only finish the events of a deleted bucket
				rows = append(rows, s.Row)
			}
		}
		after = page.GetNext()
	}
	return rows, nil
}

func (r *request) getNotifications() error {
	rows, err := r.subscriptions()
	if err != nil {
		return err
	}
	return r.reply(notificationxml.Root, notificationxml.Of(rows))
}

// putNotifications replaces the rules of a bucket. A webhook that stays keeps its place in the feed.
func (r *request) putNotifications() error {
	var in notificationxml.Config
	if err := r.decode(notificationxml.Root, &in); err != nil {
		return err
	}
	targets, err := in.Targets()
	if err != nil {
		return err
	}
	if len(targets) == 0 {
		// Without rules to remove, this must also work for a plain directory, and before an upgrade is finalized.
		if rows, err := r.subscriptions(); len(rows) == 0 {
			return err
		}
	} else if err := r.prepareNotifications(); err != nil {
		return err
	}
	_, err = r.Store.ChangeWebhooks(r.ctx, &messages.ChangeWebhooks{Action: &messages.ChangeWebhooks_Notifications{
		Notifications: &messages.SetNotifications{Tenant: r.Tenant, Bucket: r.bucket, Targets: targets},
	}})
	switch {
	case detail(err, model.DetailReason) == model.ReasonNoBucket:
		return errNoBucket(r.bucket)
	case isNotFound(err):
		return s3err.InvalidArgument("Queue", detail(err, "name"), "A specified destination ARN does not exist. "+
			"An admin creates its webhook with 'tiercel storage webhook set'.")
	}
	return err
}

// prepareNotifications precedes a configuration that has rules.
func (r *request) prepareNotifications() error {
	// The receiver learns what a listing shows, and may be the caller's own.
	listing := r.asListing(r.bucket)
	if err := listing.may(listBucket, "", listing.object); err != nil {
		return err
	}
	// The rules belong to the bucket's row, which a plain directory does not have yet.
	b, err := r.readRecord(r.bucket)
	if err != nil || b.row != nil {
		return err
	}
	err = r.writeBucket(&bucketRow{CreatedUnixMs: 1}, new(uint64(0))) // it stays listed with the date 1970
	if model.CodeOf(err) == model.CodePreconditionFailed {            // another request has created the row
		return nil
	}
	return err
}

// The rest of this file has the streams of clients that listen.

const (
	// The interval of keep-alives, in seconds. Only a write shows that the client has left.
	defaultPing, maxPing = 10, 30
	keepAlive            = `{"Records":null}` + "\n"

	// listenPage limits the changes that a stream holds while its client does not read.
	listenPage = 64
	// queryTimeout limits the queries of one round, beyond its wait.
	queryTimeout = 10 * time.Second
	// A stream outlasts a failover, because its client could not continue where it has ended.
	maxOutage, outagePause = time.Minute, 250 * time.Millisecond

	// The feed that a listener creates only has to cover a slow client.
	listenerKeepSeconds, listenerFeedBytes = 3600, 8 << 20
)

// listen answers MinIO's ListenBucketNotification, and without a bucket its ListenNotification. The response is a line
// of JSON for each event from now on.
func (r *request) listen() error {
	filter := r.listenFilter()
	if err := filter.Check(); err != nil {
		return err
	}
	ping, err := count("ping", r.param("ping"), defaultPing)
	if err != nil {
		return err
	}
	if r.Grant != "" {
		return s3err.InvalidRequest("a presigned URL cannot listen for events, because the response would outlast it")
	}
	from := changes.Request{Tenant: r.Tenant, Prefix: "/", Limit: listenPage}
	if r.bucket != "" {
		from.Prefix = prefixOf(r.bucket, filter.FixedPrefix())
	}
	if err := model.CheckStoredPrefix(from.Prefix); err != nil {
		return err
	}
	l := &listener{
		caller: r.asListing(r.bucket), filter: filter, from: from,
		ping: time.Duration(min(max(ping, 1), maxPing)) * time.Second,
	}
	if err := r.auditListen(from.Prefix); err != nil {
		return err
	}
	if l.from.After, err = r.endOfFeed(from); err != nil {
		return err
	}
	if err := r.front.Subscribe(l.run); err != nil {
		return err
	}
	r.http.SetContentType("text/event-stream")
	r.setHeader("Cache-Control", "no-cache")
	r.setHeader("X-Accel-Buffering", "no") // nginx would hold the events back
	return nil
}

func (r *request) listenFilter() s3event.Filter {
	f := s3event.Filter{Prefix: r.prefix, Suffix: r.param("suffix")}
	for _, p := range r.query {
		if p.Name == paramEvents && p.Value != "" {
			f.Events = append(f.Events, p.Value)
		}
	}
	return f
}

// endOfFeed returns the current cursor for a prefix. If no feed contains it, it creates one for the whole bucket.
func (r *request) endOfFeed(from changes.Request) (*messages.ChangeCursor, error) {
	page, err := r.Changes.Read(r.ctx, from)
	if isNotFound(err) {
		if err := r.createFeed(); err != nil {
			return nil, err
		}
		page, err = r.Changes.Read(r.ctx, from)
	}
	return page.GetCursor(), err
}

// createFeed creates a small feed for the request's bucket, or for all buckets. It needs the same rights as PUT /feeds,
// and is audited like it.
func (r *request) createFeed() error {
	dir := "/"
	if r.bucket != "" {
		dir = prefixOf(r.bucket, "")
	}
	switch err := r.mayCreateFeed(); {
	case s3err.Code(err) == s3err.AccessDenied.Code:
		return s3err.Denied("no feed records the changes of %s, and this key may not create one; "+
			"ask an admin to run 'tiercel feed set %s'", dir, dir)
	case err != nil:
		return err
	}
	a := r.auditRecord(r.object, nil)
	if err := r.admitAudit(a); err != nil {
		return err
	}
	ctx := r.ctx
	if r.WithAuthor != nil {
		ctx = r.WithAuthor(ctx, r.Who, a)
	}
	_, err := r.Store.SetFeed(ctx, &messages.SetFeed{
		Tenant: r.Tenant, Prefix: dir, KeepSeconds: listenerKeepSeconds, MaxBytes: listenerFeedBytes,
	})
	if r.Audit != nil {
		a = r.auditRecord(r.object, err)
		a.Kind = api.AuditChange
		a.Detail = "feed=" + dir
		r.Audit(r.Who, a)
	}
	return err
}

func (r *request) mayCreateFeed() error {
	if r.bucket != "" {
		return r.may(putNotification, "", r.object)
	}
	policies, err := r.Buckets.All(r.ctx, r.Tenant)
	if err != nil {
		return err
	}
	// The feed of "/" covers each bucket, so the Deny of any policy rejects it.
	q := &access.Request{
		Who: r.Who, Tenant: r.Tenant, Actions: access.SetFeed.Actions, Path: "/", Scope: access.Tree,
		Like: &access.SetFeed.Like, Policies: policies,
		Fact: func(key string) (string, bool) {
			value, found, _ := r.fact(key, r.object) // only facts about an object can fail
			return value, found
		},
	}
	if !access.Decide(q).Allowed {
		return s3err.AccessDenied
	}
	return nil
}

// asListing returns a request of the same caller that lists the keys of a bucket which the filter may select. It has
// none of r's other parameters, so a policy that allows only listings with a delimiter does not allow it. It is not
// pooled, and can make decisions until the response has ended.
func (r *request) asListing(bucket string) *request {
	return &request{
		Server: r.Server, http: r.http, ctx: r.ctx, Caller: r.Caller, session: r.session, method: http.MethodGet,
		op: &operation{action: listBucket}, object: &object{bucket: bucket},
		prefix: s3event.Filter{Prefix: r.prefix}.FixedPrefix(),
	}
}

// mayListen decides on a result of asListing. An event shows what a listing does, so it needs both actions. As in a
// listing, a caller with grants only below the prefix sees those parts, which are set in r.visible.
func (r *request) mayListen() error {
	b, err := r.recordOf(r.bucket)
	if err != nil {
		return err
	}
	for _, action := range []string{listenBucket, listBucket} {
		n := needOf(action, "")
		n.prefix = r.prefix
		explicit, err := r.decide(n, r.object, b)
		if err == nil {
			continue
		}
		if r.visible = access.Readable(r.Who, prefixOf(r.bucket, r.prefix)); explicit || len(r.visible) == 0 {
			return err
		}
	}
	return nil
}

// listener writes the events of one response, after its handler has returned.
type listener struct {
	caller *request // from asListing; without a bucket if it listens to all
	filter s3event.Filter
	from   changes.Request
	ping   time.Duration
}

// run writes events until an error, which it always returns. That cuts the response. After a regular end, MinIO's
// clients would silently connect again, and miss the events in between.
func (l *listener) run(stream pipeline.Stream) error {
	err := l.follow(stream)
	e := s3err.From(err)
	if model.CodeOf(err) == model.CodeCursorExpired {
		e = s3err.New(http.StatusGone, "EventsLost",
			"the feed no longer has the next events; listen again, and then list the bucket")
	}
	type reason struct{ Code, Message string }
	last, _ := json.Marshal(struct { // strings cannot fail
		Records []struct{}
		Error   reason
	}{Error: reason{e.Code, e.Message}})
	_, _ = stream.Write(append(last, '\n')) // the client may have left
	return err
}

func (l *listener) follow(stream pipeline.Stream) error {
	// The first keep-alive is due immediately. It carries the headers, so the client knows that it misses nothing now.
	var written time.Time
	succeeded := time.Now()
	for {
		if time.Since(written) >= l.ping {
			if _, err := stream.Write([]byte(keepAlive)); err != nil {
				return err
			}
			written = time.Now()
		}
		lines, err := l.next(l.ping - time.Since(written))
		// The credentials may have been revoked during the wait. That comes before any other result of it.
		if ended := stream.Check(); ended != nil {
			return ended
		}
		if err != nil {
			if s3err.From(err).Status < http.StatusInternalServerError || time.Since(succeeded) > maxOutage ||
				model.CodeOf(err) == model.CodeCursorExpired || l.caller.ctx.Err() != nil {
				return err
			}
			time.Sleep(outagePause)
			continue
		}
		succeeded = time.Now()
		if len(lines) > 0 {
			if _, err := stream.Write(lines); err != nil {
				return err
			}
			written = time.Now()
		}
	}
}

// next waits for a page of changes, and returns the lines of those that the caller has selected and may see now. It
// advances the cursor only if it succeeds.
func (l *listener) next(wait time.Duration) (lines []byte, _ error) {
	ctx, cancel := context.WithTimeout(l.caller.ctx, wait+queryTimeout)
	defer cancel()
	l.from.Wait = wait
	page, err := l.caller.Changes.Read(ctx, l.from)
	if err != nil {
		return nil, err
	}
	allowed := map[string]*request{} // by bucket; nil: denied
	decide := func(bucket string) error {
		listing := l.caller.asListing(bucket)
		listing.ctx = ctx
		allowed[bucket] = nil
		err := listing.mayListen()
		if err == nil {
			allowed[bucket] = listing
		}
		return err
	}
	// This also runs for an empty page, so that a new Deny ends an idle stream.
	if l.caller.bucket != "" {
		if err := decide(l.caller.bucket); err != nil {
			return nil, err
		}
	}
	for _, change := range page.Changes {
		e, ok := s3event.Of(change)
		if !ok || !l.filter.Selects(e) {
			continue
		}
		// A stream of all buckets leaves out those that the caller may not list.
		if _, known := allowed[e.Bucket]; !known {
			if err := decide(e.Bucket); err != nil && s3err.Code(err) != s3err.AccessDenied.Code {
				return nil, err
			}
		}
		if listing := allowed[e.Bucket]; listing != nil && listing.isVisible(change.Row.Path) {
			lines = append(lines, e.Line(l.from.Tenant)...)
		}
	}
	l.from.After = page.Cursor
	return lines, nil
}
