package volumes

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/license"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// use is what is known about the writes in flight to an open volume. It only delays a planned seal: if it is wrong,
// the gateways repeat their writes on another volume.
type use struct {
	writes int       // granted and not committed
	at     time.Time // of the last grant, or of a gateway's last report
}

// Granted notes that a write is on its way to a volume.
func (k *Keeper) Granted(ctx *runtime.Context, w *Write) {
	now := ctx.Now()
	k.uses[w.Volume] = use{k.uses[w.Volume].writes + 1, now}
	k.addLoad(ctx, now, w)
}

// Arrived notes that the commit of a granted write has arrived.
func (k *Keeper) Arrived(ctx *runtime.Context, volume uint64) {
	k.removeLoad(ctx.Now(), volume, 1)
	u, found := k.uses[volume]
	if u.writes > 1 {
		k.uses[volume] = use{u.writes - 1, u.at}
		return
	}
	delete(k.uses, volume)
	// This was the last write for which a planned seal has waited.
	if found && k.closing[volume] != "" {
		k.Reconcile(ctx)
	}
}

// onVolumesInUse renews the leases of volumes. The writes may have been granted by an earlier master.
func (k *Keeper) onVolumesInUse(ctx *runtime.Context, m *messages.VolumesInUse) {
	for volume, writes := range m.Writes {
		k.uses[volume] = use{max(k.uses[volume].writes, int(writes)), ctx.Now()}
	}
}

// postpone reports whether a planned seal must wait for writes in flight, or for a follower that lags. If so, the
// volume gets no more grants, and the next round plans the seal again.
func (k *Keeper) postpone(a *rules.Action) bool {
	_, busy := k.uses[a.Volume]
	// A follower lags if its copy has another length than the primary's. One that has not reported is not awaited.
	for _, disk := range a.Replicas[1:] {
		r := k.lastRound.reports[disk][a.Volume]
		busy = busy || (r != nil && r.End != k.lastRound.reports[a.Replicas[0]][a.Volume].GetEnd())
	}
	// closing has the cause of each postponed seal, by volume. Only the first postponement starts another round.
	if busy && k.closing[a.Volume] == "" {
		k.closing[a.Volume] = a.Cause
		k.anotherRound = true // the next round creates its successor, if it has none yet
		k.host.Withdraw(a.Volume)
	}
	return busy
}

// expireUses forgets the writes that no gateway reports any more, and the closing volumes that are sealed.
func (k *Keeper) expireUses(ctx *runtime.Context, r *round) {
	oldest := ctx.Now().Add(-useLease.Get(ctx))
	maps.DeleteFunc(k.uses, func(_ uint64, u use) bool { return u.at.Before(oldest) })
	maps.DeleteFunc(k.closing, func(volume uint64, _ string) bool {
		return !slices.ContainsFunc(r.rows, func(row *messages.VolumeRow) bool { return row.Id == volume })
	})
}

// KeepRoute keeps volumes open for a route, and reports whether the route is new. A replicated route lasts for as long
// as this master serves. A coded one ends when it is idle, because its rule may have been removed.
// So does a home route.
func (k *Keeper) KeepRoute(ctx *runtime.Context, r rules.Route) (added bool) {
	_, known := k.routes[r]
	k.routes[r] = ctx.Now()
	if !known {
		k.Reconcile(ctx)
	}
	return !known
}

// Owe sets what the volume of a widest class should survive.
func (k *Keeper) Owe(class rules.Class, least rules.Owed) { k.owed[class] = least }

// entries ends the idle routes, and returns the others as in rules.Input.
func (k *Keeper) entries(ctx *runtime.Context) map[rules.Class][]string {
	maps.DeleteFunc(k.routes, func(r rules.Route, at time.Time) bool {
		_, isHome := r.Home()
		// OnDemand is true for the coded, widest and archive classes. A home route keeps a volume open on the disk that
		// has the other parts of a file with one copy.
		return (r.OnDemand() || isHome) && ctx.Now().Sub(at) >= codedIdle.Get(ctx)
	})
	out := make(map[rules.Class][]string)
	byEntry := func(a, b rules.Route) int { return cmp.Compare(a.Entry, b.Entry) }
	for _, r := range slices.SortedFunc(maps.Keys(k.routes), byEntry) {
		out[r.Class] = append(out[r.Class], r.Entry)
	}
	if k.ArchiveApart() { // its route never ends, or an idle cluster would leave a small volume after each write
		out[rules.ArchiveRoute.Class] = []string{rules.ArchiveRoute.Entry}
	}
	return out
}

// ArchiveApart reports whether the archive of the catalog has dedicated volumes.
func (k *Keeper) ArchiveApart() bool {
	return rules.ArchiveApart(k.Cluster, license.CountWorkers(k.Rows))
}

// sealIdle seals the coded and the widest volumes that have had no route for a while. A new master has no routes.
func (k *Keeper) sealIdle(ctx *runtime.Context, r *round, usable []rules.Usable) {
	idleSince := make(map[uint64]time.Time)
	for _, u := range usable {
		if (u.Scheme.Coded() || u.Widest) && len(u.Routes) == 0 {
			idleSince[u.Volume] = cmp.Or(k.idleSince[u.Volume], ctx.Now())
		}
	}
	k.idleSince = idleSince
	for _, row := range r.rows {
		if since, idle := idleSince[row.Id]; idle && ctx.Now().Sub(since) >= codedIdle.Get(ctx) {
			k.sealOpen(ctx, r, row, "it gets no writes")
		}
	}
}
