package membership

import (
	"slices"
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// licensedFailover reports whether more nodes may become voters: the cluster was created with failover, and the licence
// has it, expired or not. Present voters stay voters in any case.
func (ms *Membership) licensedFailover() bool {
	return ms.cluster.GetFailover() && license.Of(ms.cluster.GetLicense()).Kept().Has(license.Failover)
}

// denyPromotion refuses to promote a node if that needs a feature that is not licensed. A voter needs none.
func (ms *Membership) denyPromotion(row *messages.WorkerRow) error {
	grant := license.Of(ms.cluster.GetLicense())
	if slices.Contains(ms.conf.Voters, row.GetRaftId()) || grant.Kept().Has(license.Failover) {
		return nil
	}
	return grant.Deny(license.Failover).Err("promote")
}

// noteLicenseTime logs the time, now and then and when the licence has ended, because the catalog has no clock of its
// own.
func (ms *Membership) noteLicenseTime(ctx *runtime.Context, now time.Time) {
	const key = "license"
	row := ms.cluster.GetLicense()
	// The time is the median of the workers' clocks, so one wrong clock does not end a licence. Nothing is logged
	// unless the clocks of most healthy workers are known.
	clock, agreed := license.AgreedTime(ms.clocks(ctx, now))
	// If the logged time has leapt ahead and the clocks have gone back, this undoes the leap, but goes no further back.
	clock = license.TimeToNote(row, clock)
	if !agreed || !license.NoteDue(row, clock) || ms.awaitsOutcome(key, now) {
		return
	}
	ms.proposedAt[key] = now
	ms.Propose(ctx, &messages.Command{Kind: &messages.Command_NoteLicenseTime{
		NoteLicenseTime: &messages.NoteLicenseTime{AtUnixMs: clock.UnixMilli()},
	}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			delete(ms.proposedAt, key)
			if !propose.TookEffect(ctx, "note the time", o) {
				return
			}
			switch ended := clock.UnixMilli() >= row.ExpiresUnixMs; {
			case ended && !row.Expired:
				ctx.Log().Warn("the licence has expired: "+license.AfterExpiry, "license", row.Id, "level", row.Level)
			case !ended && row.Expired:
				ctx.Log().Warn("the licence is valid again: it had expired only because clocks were wrong",
					"license", row.Id, "level", row.Level)
			}
		})
}

// clocks returns the clocks that healthy workers have reported, this node's included, and the number of those workers.
func (ms *Membership) clocks(ctx *runtime.Context, now time.Time) (clocks []license.Clock, healthy int) {
	own := string(ctx.Runtime().Node())
	clocks = []license.Clock{{Node: own, Time: ctx.WallClock()}}
	healthy = 1
	for i, node := range ms.nodes {
		if node == own || ms.rows[i].State != messages.WorkerState_HEALTHY {
			continue
		}
		healthy++
		if clock := ms.heartbeats[node].GetClockUnixMs(); clock != 0 {
			clocks = append(clocks, license.EstimateClock(node, time.UnixMilli(clock), now.Sub(ms.heartbeatAt[node])))
		}
	}
	return clocks, healthy
}

// reportWrongClocks sends warnings about wrong clocks to the coordinator, for the status.
func (ms *Membership) reportWrongClocks(ctx *runtime.Context, now time.Time) {
	clocks, _ := ms.clocks(ctx, now)
	warnings := license.WrongClocks(clocks)
	// The coordinator keeps the last list, so it gets an empty one when the clocks are right again.
	if len(warnings) > 0 || ms.clocksWrong {
		ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath), &messages.WrongClocks{Warnings: warnings})
	}
	ms.clocksWrong = len(warnings) > 0
}

// onInstallLicense keeps a licence until the catalog has been read, and starts that read.
func (ms *Membership) onInstallLicense(ctx *runtime.Context, m *messages.InstallLicense) {
	w := installing{to: ctx.Sender(), m: m}
	if len(ms.installs) >= maxInstalls {
		w.answer(ctx, false, model.Errorf(model.CodeOverloaded, "install licence",
			"%d licences are being installed already; try again", maxInstalls))
		return
	}
	ms.installs = append(ms.installs, w)
	ms.readCatalog(ctx)
}

const maxInstalls = 100

// installing is a licence that waits for the next read of the catalog, because it is compared with the present one.
type installing request[*messages.InstallLicense]

// installLicenses verifies the licences that wait, and logs those that are valid.
func (ms *Membership) installLicenses(ctx *runtime.Context) {
	waiting := ms.installs
	ms.installs = nil
	for _, w := range waiting {
		// Unlike noteLicenseTime, this uses the known clocks even if they are not those of most workers.
		clock, _ := license.AgreedTime(ms.clocks(ctx, ctx.Now()))
		set, err := ms.cfg.LicenseKeys.Set(w.m.Text, clock, ms.cluster.GetClusterId(), ms.cluster.GetLicense())
		if err != nil {
			w.answer(ctx, false, err)
			continue
		}
		if w.m.IfNewer && !license.Newer(ms.cluster.GetLicense(), set.License) {
			w.answer(ctx, true, nil) // as the catalog would answer; every node asks this when it starts
			continue
		}
		set.IfNewer = w.m.IfNewer
		ms.Propose(ctx,
			&messages.Command{Author: w.m.Header.GetAuthor(), Kind: &messages.Command_SetLicense{SetLicense: set}},
			func(ctx *runtime.Context, o *messages.CommitOutcome) {
				if err := propose.Failure("install licence", o); err != nil {
					w.answer(ctx, false, err)
					return
				}
				ctx.Log().Info("a licence was proposed", "license", set.License.Id, "level", set.License.Level,
					"installed", o.Result.Created)
				w.answer(ctx, !o.Result.Created, nil)
			})
	}
}

// answer replies to the request. kept means that the present licence stays in place.
func (w installing) answer(ctx *runtime.Context, kept bool, err error) {
	ctx.Send(w.to, &messages.InstallLicenseReply{
		Header: messages.ReplyHeader(w.m.Header), Kept: kept, Error: messages.FromError(err),
	})
}
