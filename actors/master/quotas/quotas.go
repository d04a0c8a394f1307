package quotas

import (
	"cmp"
	"maps"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// Quotas is the actor.
type Quotas struct {
	propose.Proposer
	next      uint64 // number of the newest request
	lookups   propose.Callbacks[*messages.LookupAnswer]
	described propose.Callbacks[[]int64]
	histories map[string]*quota.History // of tenants with a limit
	verifying []verifying
	surveyed  time.Time // time of the running survey's last step
}

type due struct{}

const (
	// sampleEvery is the shortest time between two samples of usage.
	sampleEvery = 5 * time.Second
	// samplePage bounds the tenants in one answer of the catalog.
	samplePage = 5000
	// maxWaitingRequests bounds the requests that wait for one check of the usage.
	maxWaitingRequests = 1000
	// defaultQuotasPage bounds a list that names no limit.
	defaultQuotasPage = 1000
)

// New makes the actor.
func New() *Quotas {
	return &Quotas{
		Proposer: propose.New(), lookups: make(propose.Callbacks[*messages.LookupAnswer]),
		described: make(propose.Callbacks[[]int64]), histories: make(map[string]*quota.History),
	}
}

// Receive handles one message; each case is one line.
func (q *Quotas) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		q.onStarted(ctx)
	case due:
		q.onDue(ctx)
	case *messages.LookupReply:
		q.onLookup(ctx, m)
	case *messages.CommitReply:
		q.OnOutcomes(ctx, m)
	case *messages.DescribeReservedReply:
		q.described.Call(ctx, m.Header.GetRequest(), m.ReservedBytes)
	case *messages.ListQuotas:
		q.onList(ctx, m)
	case *messages.ChangeQuota:
		q.onChange(ctx, m)
	case *messages.VerifyQuotas:
		q.onVerify(ctx, m)
	}
}

func (q *Quotas) onStarted(ctx *runtime.Context) {
	// Start returns a random number, so that replies to requests from before a restart match no callback.
	q.next = q.Start(ctx)
	q.onDue(ctx)
}

// onDue takes samples, and forgets requests that were never answered.
func (q *Quotas) onDue(ctx *runtime.Context) {
	ctx.After(sampleEvery, due{})
	now := ctx.Now()
	q.Expire(now)
	q.lookups.Expire(now)
	q.described.Expire(now)
	q.sample(ctx, "", make(map[string]bool))
}

// sample records the usage of all tenants with a limit, page by page. met collects the tenants seen in this round.
func (q *Quotas) sample(ctx *runtime.Context, after string, met map[string]bool) {
	q.sendLookup(ctx, &messages.LookupItem{Kind: &messages.LookupItem_ListTenants{
		ListTenants: &messages.ListTenants{After: after, Limit: samplePage, LimitedOnly: true},
	}}, func(ctx *runtime.Context, a *messages.LookupAnswer) {
		page := a.GetListTenants()
		// The next onDue starts over. met is incomplete, so no history may be forgotten now.
		if page.GetError() != nil {
			return
		}
		for _, t := range page.GetTenants() {
			met[t.Name] = true
			if q.histories[t.Name] == nil {
				q.histories[t.Name] = &quota.History{}
			}
			q.histories[t.Name].Note(quota.Sample{At: ctx.Now(), UsedBytes: t.Row.UsedBytes}, sampleEvery)
		}
		if page.GetNext() != "" {
			q.sample(ctx, page.Next, met)
			return
		}
		// Forget the tenants that have no limit any more.
		maps.DeleteFunc(q.histories, func(name string, _ *quota.History) bool { return !met[name] })
	})
}

// sendLookup sends one lookup to the catalog.
func (q *Quotas) sendLookup(
	ctx *runtime.Context, item *messages.LookupItem, then func(*runtime.Context, *messages.LookupAnswer),
) {
	q.next++
	q.lookups.Add(ctx, q.next, then)
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
		Header: &messages.Header{Request: q.next}, Items: []*messages.LookupItem{item},
	})
}

func (q *Quotas) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	// sendLookup sends one item. A reply with any other number of answers is treated as lost, and its callback expires.
	if len(m.Answers) == 1 {
		q.lookups.Call(ctx, m.Header.GetRequest(), m.Answers[0])
	}
}

// onList answers with a page of tenants.
func (q *Quotas) onList(ctx *runtime.Context, m *messages.ListQuotas) {
	to := ctx.Sender()
	header := messages.ReplyHeader(m.Header)
	limit := cmp.Or(m.Limit, defaultQuotasPage)
	if m.Tenant != "" {
		if err := model.CheckTenant(m.Tenant); err != nil {
			ctx.Reply(&messages.ListQuotasReply{Header: header, Error: messages.FromError(err)})
			return
		}
	}
	q.list(ctx, &messages.ListTenants{Tenant: m.Tenant, After: m.After, Limit: limit},
		func(ctx *runtime.Context, quotas []*messages.QuotaInfo, next string, err error) {
			ctx.SendBulk(to, &messages.ListQuotasReply{
				Header: header, Error: messages.FromError(err), Quotas: quotas, Next: next,
			})
		})
}

// list gathers rows, reservations and forecasts of tenants.
func (q *Quotas) list(
	ctx *runtime.Context, m *messages.ListTenants,
	then func(ctx *runtime.Context, quotas []*messages.QuotaInfo, next string, err error),
) {
	q.sendLookup(ctx, &messages.LookupItem{Kind: &messages.LookupItem_ListTenants{ListTenants: m}},
		func(ctx *runtime.Context, a *messages.LookupAnswer) {
			page := a.GetListTenants()
			if err := page.GetError().Err("list quotas"); err != nil {
				then(ctx, nil, "", err)
				return
			}
			names := make([]string, 0, len(page.GetTenants()))
			for _, t := range page.GetTenants() {
				names = append(names, t.Name)
			}
			q.requestReserved(ctx, names, func(ctx *runtime.Context, reserved []int64) {
				quotas := make([]*messages.QuotaInfo, 0, len(names))
				for i, t := range page.GetTenants() {
					quotas = append(quotas, q.info(ctx.Now(), t, reserved[i]))
				}
				then(ctx, quotas, page.GetNext(), nil)
			})
		})
}

// requestReserved asks the coordinator what is reserved for these tenants.
func (q *Quotas) requestReserved(ctx *runtime.Context, tenants []string, then func(*runtime.Context, []int64)) {
	q.next++
	q.described.Add(ctx, q.next, then)
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), &messages.DescribeReserved{
		Header: &messages.Header{Request: q.next}, Tenants: tenants,
	})
}

// info returns a tenant's limit, usage, reservations and forecast.
func (q *Quotas) info(now time.Time, t *messages.NamedTenant, reserved int64) *messages.QuotaInfo {
	info := &messages.QuotaInfo{
		Tenant: t.Name, Limited: t.Row.Limited, LimitBytes: t.Row.LimitBytes, UsedBytes: t.Row.UsedBytes,
		Files: t.Row.Files, ReservedBytes: reserved, FileLimit: t.Row.FileLimit,
	}
	// The samples of a tenant outlive the removal of its limit until the next round, so Limited is checked, too.
	if h := q.histories[t.Name]; h != nil && t.Row.Limited {
		if at, ok := h.FullAt(t.Row.LimitBytes, t.Row.UsedBytes, now); ok {
			info.FullUnixMs = at.UnixMilli()
		}
	}
	return info
}

// onChange sets or removes a limit, and replies with the tenant's new state.
func (q *Quotas) onChange(ctx *runtime.Context, m *messages.ChangeQuota) {
	to := ctx.Sender()
	header := messages.ReplyHeader(m.Header)
	cmd := &messages.Command{
		Kind: &messages.Command_SetQuota{SetQuota: &messages.SetQuota{Tenant: m.Tenant, LimitBytes: m.LimitBytes}},
	}
	// A request changes one thing. With a limit on the number of files, its fields about bytes are ignored.
	if m.Files != nil {
		cmd.Kind = &messages.Command_SetFileLimit{SetFileLimit: m.Files}
	} else if m.Remove {
		cmd.Kind = &messages.Command_RemoveQuota{RemoveQuota: &messages.RemoveQuota{Tenant: m.Tenant}}
	}
	cmd.Author = m.Header.GetAuthor()
	q.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if err := propose.Failure("change a quota", o); err != nil {
			ctx.Send(to, &messages.ChangeQuotaReply{Header: header, Error: messages.FromError(err)})
			return
		}
		q.list(ctx, &messages.ListTenants{Tenant: m.Tenant},
			func(ctx *runtime.Context, quotas []*messages.QuotaInfo, _ string, err error) {
				r := &messages.ChangeQuotaReply{Header: header, Error: messages.FromError(err)}
				if len(quotas) == 1 {
					r.Quota = quotas[0]
				}
				ctx.Send(to, r)
			})
	})
}
