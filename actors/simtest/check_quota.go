package simtest

import (
	"math/rand/v2"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// checkQuotaRows checks invariant 5 in a catalog: usage never exceeds the greater of the limit and the usage when the
// limit was set, and it equals the sum of the files.
func (s *story) checkQuotaRows(h *host) {
	place := placeOf(h.catalog)
	if h.quotaAt == place {
		return
	}
	h.quotaAt = place
	for _, name := range h.catalog.Limited() {
		row, _ := h.catalog.Tenant(name)
		s.count("state looked at with a limit")
		if row.Limited && row.UsedBytes > max(row.LimitBytes, row.UsedWhenLimitedBytes) {
			s.violate("tenant %s uses %d bytes of %d at index %d (%d when that was set)", name, row.UsedBytes,
				row.LimitBytes, place.index, row.UsedWhenLimitedBytes)
		}
		// As with bytes, an operator may set a limit below the current usage.
		most := max(row.FileLimit.GetFiles(), row.FileLimit.GetFilesWhenSet())
		// Only a tenant that has or had versioning has a VersionClock. The delete marker of an existing file is
		// accepted even above the limit.
		if row.VersionClock != nil {
			most *= 2 // each file can add a delete marker
		}
		if row.FileLimit != nil && row.Files > most {
			s.violate("tenant %s has %d files at index %d, above its limit %v", name, row.Files, place.index,
				row.FileLimit)
		}
	}
	for _, d := range h.catalog.Miscounted() {
		s.violate("tenant %s counts %d bytes in %d files at index %d, and its files come to %d in %d",
			d.Tenant, d.CountedBytes, d.CountedFiles, place.index, d.FoundBytes, d.FoundFiles)
	}
}

// scheduleQuotas schedules operator requests that set, verify and remove the clients' quota, in every third run with
// faults.
func (s *story) scheduleQuotas(horizon time.Duration) {
	if s.params.Seed%3 != 1 || len(s.params.Faults) == 0 {
		return
	}
	s.quotas = true
	random := rand.New(rand.NewPCG(s.params.Seed, 0x71756f74))
	for range 3 + random.IntN(5) {
		at := time.Duration(random.Int64N(int64(horizon)))
		limit := 500 + random.Int64N(9000)
		draw := random.IntN(8)
		s.world.At(at, func() {
			switch {
			case s.faultsEnded:
			case draw == 0:
				s.sendRequest(&messages.ChangeQuota{Header: s.header(), Tenant: clientTenant, Remove: true})
			case draw == 1:
				s.sendRequest(&messages.VerifyQuotas{Header: s.header()})
			case draw == 2:
				// A request with Files changes only the limit on files, and its LimitBytes is not applied.
				files := &messages.SetFileLimit{Tenant: clientTenant, Files: limit / 1000, Remove: limit%4 == 0}
				s.sendRequest(&messages.ChangeQuota{
					Header: s.header(), Tenant: clientTenant, LimitBytes: -1, Files: files,
				})
			default:
				s.sendRequest(&messages.ChangeQuota{Header: s.header(), Tenant: clientTenant, LimitBytes: limit})
			}
		})
	}
}

// checkReserved checks that all quota reservations are released after the last write, and has the master verify the
// usage counters.
func (s *story) checkReserved() {
	if !s.quotas {
		return
	}
	a := &auditor{story: s}
	s.spawn("auditor", "auditor", func() runtime.Actor { return a })
	if !s.world.RunUntil(func() bool { return a.released && a.verified }, quota.Lease+time.Minute) {
		s.violate("%d bytes are still reserved although nobody writes, or usage was not verified (%v)",
			a.reserved, a.verified)
	}
}

// auditor polls the tenants' reservations and usage.
type auditor struct {
	story    *story
	reserved int64
	released bool
	verified bool
}

type auditDue struct{}

// Receive sends the polls and checks the replies.
func (a *auditor) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started, auditDue:
		a.sendRequest(ctx)
	case *messages.ListQuotasReply:
		if m.Error != nil {
			return
		}
		a.reserved = 0
		for _, q := range m.Quotas {
			a.reserved += q.ReservedBytes
		}
		a.released = a.reserved == 0
	case *messages.VerifyQuotasReply:
		a.verified = a.verified || m.Error == nil
		for _, d := range m.Differences {
			a.story.violate("quota verify found %v", d)
		}
	}
}

func (a *auditor) sendRequest(ctx *runtime.Context) {
	if a.released && a.verified {
		return
	}
	to := ctx.Runtime().Peer(a.story.anyHost().name, gatewayPath)
	ctx.Request(to, &messages.ListQuotas{Header: a.story.header()})
	ctx.Request(to, &messages.VerifyQuotas{Header: a.story.header()})
	ctx.After(2*time.Second, auditDue{})
}
