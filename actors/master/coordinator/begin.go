package coordinator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// quotas is the state for quotas: which tenants have a limit, what is reserved, and the writes that wait until the
// catalog has answered how much their tenant uses.
//
// Every command of this epoch goes through the coordinator, and the catalog of this node sends outcomes and answers in
// the order of the log. So when an answer arrives, the outcomes of all writes that it counts as used have arrived, too,
// and their reservations have ended: no write is counted twice, and none is left out.
type quotas struct {
	limited  map[string]bool // tenants with a limit; nil: the catalog has not answered yet
	ledger   *quota.Ledger
	waiting  []waitingWrite
	lookup   uint64         // number of the lookup in the catalog; 0: none is pending
	checking []waitingWrite // the writes that it is about
	since    time.Time      // when it was sent
}

// waitingWrite is a write that waits for the catalog's answer.
type waitingWrite struct {
	to      *actor.PID
	header  *messages.Header
	session uint64
	item    *messages.BeginItem
}

// effect is what the outcome of a command changes about quotas.
type effect struct {
	key          quota.Key // the reservation that ends
	upload       uint64    // id of the upload that ends, unless the command was refused; 0: none
	tenant       string    // its limit is set or removed; empty: none
	limited      bool      // set, not removed
	changesQuota bool      // the outcome changes something
}

// maxWaitingWrites bounds the writes that wait for the catalog.
const maxWaitingWrites = 1 << 15

// effectOf returns what the outcome of a command will change about quotas.
func effectOf(cmd *messages.Command) effect {
	// Reserved is the number of the write whose reservation the command ends, or 0.
	e := effect{key: quota.Key{Session: cmd.Session, Write: cmd.Reserved}}
	switch k := cmd.Kind.(type) {
	case *messages.Command_SetQuota:
		e.tenant = k.SetQuota.GetTenant()
		e.limited = true
	case *messages.Command_RemoveQuota:
		e.tenant = k.RemoveQuota.GetTenant()
	case *messages.Command_CommitUpload:
		e.upload = k.CommitUpload.GetUpload()
	case *messages.Command_AbortUpload:
		e.upload = k.AbortUpload.GetUpload()
	}
	e.changesQuota = cmd.Reserved != 0 || e.upload != 0 || e.tenant != ""
	return e
}

// applyQuotaOutcome applies the outcome of a command to the quotas. It is called before the sender gets the outcome, so
// that the sender's next write finds the room that was freed.
func (c *Coordinator) applyQuotaOutcome(p *pending, o *messages.CommitOutcome) {
	e := p.effect
	if !e.changesQuota || o.Dropped {
		return
	}
	p.effect = effect{}
	// The reservation ends even if the command was refused. The other effects need its success.
	if e.key.Write != 0 {
		c.quotas.ledger.Release(e.key)
	}
	if o.Result.GetCode() != "" {
		return
	}
	if e.upload != 0 {
		c.quotas.ledger.UploadEnded(e.upload)
	}
	if e.tenant != "" && c.quotas.limited != nil {
		if e.limited {
			c.quotas.limited[e.tenant] = true
		} else {
			delete(c.quotas.limited, e.tenant)
		}
	}
}

// onBegin grants each item a volume. Items of tenants with a limit wait until the catalog has answered how much the
// tenant uses. So do items whose encoding rules are not known to be current.
func (c *Coordinator) onBegin(ctx *runtime.Context, m *messages.Begin) {
	reply := &messages.BeginReply{
		Header: messages.ReplyHeader(m.Header), Grants: make([]*messages.BeginGrant, 0, len(m.Items)),
	}
	waits := false
	given := batchVolumes{}
	for _, item := range m.Items {
		switch {
		// The master's own writes, those of compaction and the archive, reserve no quota.
		case m.Session == 0:
			reply.Grants = append(reply.Grants, c.room(ctx, m.Session, item, given))
		case c.quotas.limited == nil:
			reply.Grants = append(reply.Grants, &messages.BeginGrant{Item: item.Item, Error: messages.FromError(
				model.Errorf(model.CodeUnavailable, "begin",
					"the master has just started and does not know the tenants' limits yet"))})
		case !c.quotas.limited[item.Tenant] && c.encodings.current(item):
			reply.Grants = append(reply.Grants, c.room(ctx, m.Session, item, given))
		case len(c.quotas.waiting) >= maxWaitingWrites:
			reply.Grants = append(reply.Grants, &messages.BeginGrant{Item: item.Item, Error: messages.FromError(
				model.Errorf(model.CodeOverloaded, "begin",
					"%d writes of tenants with limits wait; try again", maxWaitingWrites))})
		default:
			waits = true
			c.quotas.waiting = append(c.quotas.waiting, waitingWrite{
				to: ctx.Sender(), header: m.Header, session: m.Session, item: item,
			})
		}
	}
	// A Begin may be answered in several replies. admitWrites sends the grants of the items that wait.
	if len(reply.Grants) > 0 || !waits {
		c.replyBegin(ctx, ctx.Sender(), reply)
	}
	c.lookupQuotas(ctx)
}

// lookupQuotas asks the catalog about the waiting writes. Only one lookup runs at a time; writes that arrive meanwhile
// wait for the next one.
func (c *Coordinator) lookupQuotas(ctx *runtime.Context) {
	q := &c.quotas
	if len(q.waiting) == 0 || (q.lookup != 0 && ctx.Now().Sub(q.since) < usageTimeout.Get(ctx)) {
		return
	}
	n := min(len(q.waiting), maxQuotaLookups.Get(ctx))
	q.checking = q.waiting[:n:n]
	q.waiting = slices.Clone(q.waiting[n:])
	usage := &messages.QuotaStand{Writes: make([]*messages.QuotaQuestion, 0, n)}
	for _, a := range q.checking {
		usage.Writes = append(usage.Writes, &messages.QuotaQuestion{
			Part:   a.item.Part,
			Tenant: a.item.Tenant, Path: a.item.Path, Tier: a.item.Tier, Bytes: cmp.Or(a.item.WriteBytes, a.item.Bytes),
		})
	}
	q.lookup = c.requestUsage(ctx, usage)
	q.since = ctx.Now()
}

func (c *Coordinator) requestUsage(ctx *runtime.Context, usage *messages.QuotaStand) (number uint64) {
	c.lastRequest++
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
		Header: &messages.Header{Request: c.lastRequest},
		Items:  []*messages.LookupItem{{Kind: &messages.LookupItem_QuotaStand{QuotaStand: usage}}},
	})
	return c.lastRequest
}

// onQuotaUsage handles an answer of the catalog.
func (c *Coordinator) onQuotaUsage(ctx *runtime.Context, number uint64, r *messages.QuotaStandReply) {
	q := &c.quotas
	// Three kinds of lookups are answered here: that of learnLimits (All), that of maintainQuotas (gone sessions and
	// uploads), and the one for waiting writes, whose number is q.lookup.
	if r.All && q.limited == nil {
		c.learn(r)
	}
	for _, session := range r.GoneSessions {
		if n := q.ledger.SessionGone(session); n > 0 {
			ctx.Log().Info("reservations of a gateway that is gone were released", "session", session, "writes", n)
		}
	}
	for _, upload := range r.GoneUploads {
		q.ledger.UploadEnded(upload)
	}
	if number != q.lookup {
		return
	}
	judged := q.checking
	q.lookup = 0
	q.checking = nil
	c.admitWrites(ctx, judged, r)
	c.lookupQuotas(ctx)
}

// learn stores which tenants have a limit, and what their uploads have staged under earlier masters.
func (c *Coordinator) learn(r *messages.QuotaStandReply) {
	c.quotas.limited = make(map[string]bool, len(r.Limited))
	for _, tenant := range r.Limited {
		c.quotas.limited[tenant] = true
	}
	for _, u := range r.Staged {
		c.quotas.ledger.Inherit(u.Id, u.Tenant, u.Bytes)
	}
}

// admitWrites reserves quota for each write, and grants a volume to the writes that fit.
func (c *Coordinator) admitWrites(ctx *runtime.Context, judged []waitingWrite, r *messages.QuotaStandReply) {
	var replies []*messages.BeginReply
	var last *messages.BeginReply
	var askers []*actor.PID
	given := batchVolumes{}
	for i, a := range judged {
		// The writes of one Begin are adjacent, and share a reply.
		if last == nil || last.Header.Request != a.header.GetRequest() || !askers[len(askers)-1].Equal(a.to) {
			last = &messages.BeginReply{Header: messages.ReplyHeader(a.header)}
			replies = append(replies, last)
			askers = append(askers, a.to)
		}
		if r.Error != nil || i >= len(r.Writes) {
			last.Grants = append(last.Grants, &messages.BeginGrant{Item: a.item.Item, Error: messages.FromError(
				model.Errorf(model.CodeUnavailable, "begin",
					"the catalog does not know yet how much the tenant uses; try again"))})
			continue
		}
		w := r.Writes[i]
		// The sender has compressed or encrypted the content by the tenant's rules as it knew them, which may have
		// changed.
		if err := c.encodings.check(a.item, w.RulesVersion); err != nil {
			last.Grants = append(last.Grants, &messages.BeginGrant{Item: a.item.Item, Error: messages.FromError(err)})
			continue
		}
		held, err := c.quotas.ledger.Reserve(
			quota.Account{Limited: w.Limited, LimitBytes: w.LimitBytes, UsedBytes: w.UsedBytes},
			quota.Request{
				Key: quota.Key{Session: a.session, Write: a.item.Write}, Tenant: a.item.Tenant, MoreBytes: w.MoreBytes,
				Upload: a.item.Upload,
				Bytes:  quota.Charge(c.Cluster, a.item.Tier, cmp.Or(a.item.WriteBytes, a.item.Bytes)),
			},
			ctx.Now())
		if err != nil {
			last.Grants = append(last.Grants, &messages.BeginGrant{Item: a.item.Item, Error: messages.FromError(err)})
			continue
		}
		g := c.room(ctx, a.session, a.item, given)
		// The reservation stays even if the grant is an error, so the gateway must learn of it in order to release it.
		if g.Reserved = held; held {
			g.Write = a.item.Write
		}
		last.Grants = append(last.Grants, g)
	}
	for i, reply := range replies {
		c.replyBegin(ctx, askers[i], reply)
	}
}

// room grants a volume to an item. An item that only reserves gets none, and is refused if the disks cannot hold the
// whole upload, so that a client does not send gigabytes in vain.
func (c *Coordinator) room(
	ctx *runtime.Context, session uint64, item *messages.BeginItem, given batchVolumes,
) *messages.BeginGrant {
	if item.ReserveOnly {
		c.requestRoute(ctx, item, model.Scheme(item.Erasure)) // the volume is opened while the first part arrives
		// On a single node no part crosses the network, so the uploader chooses larger parts.
		g := &messages.BeginGrant{Item: item.Item, SingleNode: len(c.Nodes) == 1}
		// A tier move or a rewrite must leave the room that clients need. A client may also count on the space that
		// compaction and eviction can free.
		if item.ForJob && !c.JobFits(item.WriteBytes, model.Tier(item.Tier), model.Scheme(item.Erasure)) {
			g.Error = messages.FromError(c.noRoomForJob())
		} else if free, known := c.Free(); known && item.WriteBytes > free+c.space.GetFreeableBytes() {
			g.Error = messages.FromError(c.noRoom(c.withPins(fmt.Sprintf(
				"the file has %d bytes, and all disks together can take %d; delete files or add space",
				item.WriteBytes, free+c.space.GetFreeableBytes())), false))
		}
		return g
	}
	return c.grant(ctx, session, item, given)
}

// onReleaseQuota ends the reservations of writes that were given up.
func (c *Coordinator) onReleaseQuota(m *messages.ReleaseQuota) {
	for _, write := range m.Writes {
		c.quotas.ledger.Release(quota.Key{Session: m.Session, Write: write})
	}
}

// learnLimits asks the catalog which tenants have a limit. It is called when the start of this master is in the log:
// before, the catalog may lack entries of earlier masters.
func (c *Coordinator) learnLimits(ctx *runtime.Context) {
	if c.quotas.limited == nil {
		c.requestUsage(ctx, &messages.QuotaStand{All: true})
	}
}

// maintainQuotas ends the reservations of gateways and uploads that are gone, and repeats a lookup that was not
// answered.
func (c *Coordinator) maintainQuotas(ctx *runtime.Context) {
	q := &c.quotas
	if n := q.ledger.Expire(ctx.Now(), quotaLease.Get(ctx)); n > 0 {
		ctx.Log().Warn("reservations were not renewed and have expired", "writes", n)
	}
	if q.lookup != 0 && ctx.Now().Sub(q.since) >= usageTimeout.Get(ctx) {
		// The gateways retry their Begin.
		q.lookup = 0
		q.checking = nil
	}
	c.lookupQuotas(ctx)
	usage := &messages.QuotaStand{Sessions: q.ledger.Sessions(), Uploads: q.ledger.Uploads()}
	if len(usage.Sessions)+len(usage.Uploads) > 0 {
		c.requestUsage(ctx, usage)
	}
}

// onDescribeReserved answers actors/master/quotas.
func (c *Coordinator) onDescribeReserved(ctx *runtime.Context, m *messages.DescribeReserved) {
	r := &messages.DescribeReservedReply{
		Header: messages.ReplyHeader(m.Header), ReservedBytes: make([]int64, 0, len(m.Tenants)),
	}
	for _, tenant := range m.Tenants {
		r.ReservedBytes = append(r.ReservedBytes, c.quotas.ledger.Reserved(tenant))
	}
	ctx.Reply(r)
}
