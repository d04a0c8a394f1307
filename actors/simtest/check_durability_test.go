package simtest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/inventory"
	"tiercel/messages"
)

// This file checks invariants 22 to 25 against the oracle of durability_oracle_test.go.

// lagAllowance is how long the status may count a follower of tier 2 that lacks a record: a second, and two reports.
const lagAllowance = 3 * time.Second

func lossesOf(m *messages.Survival) losses {
	return losses{int(m.GetDisks()), int(m.GetHosts()), int(m.GetRacks()), int(m.GetDatacenters())}
}

// truth returns what each file and each tier survives together with the log, if undetected faults are ignored.
func (w *rackWorld) truth() (census, map[string]losses) {
	all := w.takeCensus()
	_, possible := w.views()
	log := w.survives(possible, all[theLog]...)
	truth := map[string]losses{theLog: log, "tier 1": log, "tier 2": log, "tier 3": log}
	// A receipt knows the voters only from the master's announcements.
	announced := w.survives(func(s share) bool { return !w.longDown(s.disk.host) }, all[theLog]...)
	unlogged := slices.ContainsFunc(w.a.hosts, func(h *host) bool {
		row, _ := w.newest().catalog.Worker(string(h.name))
		return w.longDown(h) && row.State < messages.WorkerState_UNREACHABLE
	})
	for _, path := range all.paths() {
		content := w.survives(possible, all[path]...)
		truth[path] = announced.min(content)
		if unlogged && content[hostLevel] < 0 {
			content = losses{} // only a fault in the log makes the status call a tier unavailable
		}
		row, _ := w.newest().catalog.Stat(clientTenant, path)
		if row.Tier != 2 || w.world.Now().Sub(time.UnixMilli(row.ModifiedUnixMs)) > lagAllowance {
			tier := fmt.Sprint("tier ", row.Tier)
			truth[tier] = truth[tier].min(content)
		}
	}
	return all, truth
}

// checkClaims checks invariant 22 for the status and a few receipts. A claim must be true when it is requested, or when
// it arrives. It returns the status, or nil if there is none.
func (w *rackWorld) checkClaims() (status *messages.ClusterStatusReply) {
	w.t.Helper()
	all, before := w.truth()
	check := func(source, subject string, claim losses) {
		if before[subject].atLeast(claim) {
			w.a.count(source + " checked")
		} else if now, after := w.truth(); !after[subject].atLeast(claim) {
			w.a.violate("overstatement: the %s says that %s survives %v, but it survives %v: %v; voters: %v",
				source, subject, claim, after[subject], now[subject], now[theLog])
		}
	}
	paths := all.paths()
	w.concurrently(1+min(3, len(paths)), func(n *siteNode, i int) (err error) {
		if i > 0 {
			path := paths[w.world.Rand().IntN(len(paths))]
			r, err := n.edge.Stat(n.ctx, clientTenant, path, true)
			if err == nil && !r.Unchecked {
				receipt := inventory.Receipt{Volumes: r.Volumes, Locations: r.Locations, Away: r.Away, Faults: r.Faults}
				check("receipt", path, losses{-1, receipt.Hosts(), -1, -1})
			}
			return err
		}
		if status, err = n.edge.Status(n.ctx); status.GetLogSurvives() == nil {
			return err
		}
		check("status", theLog, lossesOf(status.LogSurvives))
		for t, claim := range status.Survives {
			tier := fmt.Sprint("tier ", t+1)
			check("status", tier, lossesOf(claim))
			if claim.Racks > 0 && lossesOf(claim) == before[tier] {
				w.a.count("exact status with a spare rack")
			}
		}
		return nil
	})
	return status
}

// checkPutReceipt checks invariant 22 for the content of a write that was just acknowledged.
func (w *rackWorld) checkPutReceipt(path string, r *messages.PutReply) {
	receipt := inventory.Receipt{Volumes: r.Volumes, Faults: r.Faults}
	_, possible := w.views()
	for _, e := range r.Row.Extents {
		record := w.readShares(w.newest().catalog, e)
		if len(r.Volumes) > 0 && receipt.Hosts() > w.survives(possible, record)[hostLevel] {
			w.a.violate("overstatement: the write of %s claims to survive %d hosts: %v", path, receipt.Hosts(), record)
		}
	}
}

// watchSteps calls checkNoStepDown soon after each change of the catalog.
func (w *rackWorld) watchSteps(checked uint64) {
	w.world.At(100*time.Millisecond, func() {
		applied := w.newest().catalog.Applied()
		if applied > checked {
			w.checkNoStepDown(w.takeCensus())
		}
		w.watchSteps(max(applied, checked))
	})
}

// beforeFaults is a runtime.Tracer that calls checkNoStepDown just before the log reports a change of a disk or a
// worker. watchSteps alone could judge a step by a fault that was detected a few milliseconds after it.
type beforeFaults struct{ *rackWorld }

func (w beforeFaults) Receiving(_, _ *actor.PID, msg any) {
	m, _ := msg.(*messages.ApplyEntries)
	for _, e := range m.GetEntries() {
		if len(e.Data) == 0 || e.Kind != 0 || w.newest() == nil || e.Index <= w.newest().catalog.Applied() {
			continue // no command, or one that another voter has applied already
		}
		if cmd, _ := e.Command(); cmd.GetChangeDisks() != nil || cmd.GetChangeWorkerState() != nil {
			w.checkNoStepDown(w.takeCensus())
			return
		}
	}
}

func (beforeFaults) Requesting(*actor.PID, proto.Message)     {}
func (beforeFaults) Sending(_, _ *actor.PID, _ proto.Message) {}
func (beforeFaults) Renumbered(_, _ *actor.PID, _, _ uint64)  {}

// checkNoStepDown checks invariant 23. It compares the shares of each file and of the log with their baseline. Both are
// judged by the present faults, so that a fault is no step down. A state with surplus shares is never a baseline.
func (w *rackWorld) checkNoStepDown(all census) {
	lasting := w.lastingDisks()
	certain, possible := w.views()
	for _, name := range append(all.paths(), theLog) {
		old, now := w.baseline[name], all[name]
		learnDamage(old, now)
		lower := func(view func(share) bool) bool {
			had, has := w.survivesAtRest(view, old), w.survives(view, now...)
			return !has.atLeast(had) && !has.atLeast(had.min(w.askedFor(name, old, now, lasting)))
		}
		if old != nil && lower(certain) && lower(possible) {
			w.a.violate("step down: %s survived %v, and now %v: from %v to %v", name, w.survivesAtRest(certain, old),
				w.survives(certain, now...), old, now)
		}
		if old != nil && old[0].volume.GetId() != now[0].volume.GetId() {
			w.a.count("file moved")
		}
		surplus := false
		for i := range now {
			now[i] = now[i].only(possible)
			surplus = surplus || len(now[i].shares) > min(now[i].pieces(), now[i].layout.shares)
		}
		if !surplus {
			w.baseline[name] = now
		}
	}
}

// survivesAtRest is like survives, but counts one replica on each host. A host has a second one only during a move
// between its disks. If another replica is missing meanwhile, the number of shares does not show that surplus.
func (w *rackWorld) survivesAtRest(counts func(share) bool, sets []shareSet) losses {
	least := w.survives(counts, sets...)
	for _, set := range sets {
		if set.layout.need == 1 && set.layout.perHost == 1 {
			least[0] = min(least[0], w.survives(counts, set)[hostLevel])
		}
	}
	return least
}

// learnDamage distrusts the shares of a baseline that have been found damaged since.
func learnDamage(old, now []shareSet) {
	for i := range min(len(old), len(now)) {
		for j, s := range old[i].shares {
			if v := now[i].volume; v.GetId() == old[i].volume.GetId() && v.MemberOn(s.disk.id()).GetDamaged() {
				old[i].shares[j].trusted = false
			}
		}
	}
}

// askedFor returns the most that a file can survive in the tier or scheme to which a rule has just moved it. It returns
// anyLoss if no rule has.
func (w *rackWorld) askedFor(name string, old, now []shareSet, disks []*disk) losses {
	limit := anyLoss
	if name == theLog { // a vote depends on one disk wherever it is, although only content disks are counted
		limit[0] = 0
		return limit
	}
	for i, record := range now {
		was := old[min(i, len(old)-1)]
		if was.volume.Id == record.volume.Id {
			continue
		}
		_, results := w.placements(record.layout, disks)
		best := results[len(results)-1]
		asked := was.volume.Tier != record.volume.Tier || record.layout.need > 1 || !w.a.schemes[dirOf(name)].Coded()
		if asked && (was.layout != record.layout || was.volume.Tier != record.volume.Tier) {
			limit = limit.min(best)
		}
	}
	return limit
}

// lastingDisks returns the disks that the cluster has not given up, even if they are down. It leaves out those that
// are so new that a move in flight may have been planned without them.
func (w *rackWorld) lastingDisks() (disks []*disk) {
	for _, h := range w.a.hosts {
		row, _ := w.newest().catalog.Worker(string(h.name))
		for _, d := range h.contentDisks() {
			if row.Disk(d.id()) == nil || row.State >= messages.WorkerState_DECOMMISSIONED {
				delete(w.arrived, d)
				continue
			}
			w.arrived[d] = cmp.Or(w.arrived[d], w.now())
			if w.now()-w.arrived[d] > moveInFlight {
				disks = append(disks, d)
			}
		}
	}
	return disks
}

// checkAtRest waits until invariants 24 and 25 hold. Only a full or slow disk lets a warning replace the best spread.
func (w *rackWorld) checkAtRest() {
	w.t.Helper()
	w.eventually(time.Minute, func() string {
		status := w.checkClaims()
		if status.GetCluster().GetBrake().GetEngaged() {
			w.order(&messages.ReleaseBrake{})
		}
		all := w.takeCensus()
		return cmp.Or(w.unsaved(all), w.narrowFile(all), w.narrowVotes(all[theLog]))
	})
}

// warnsOf reports whether the figures behind the status warn of a record's tier: of missing copies if the record lacks
// some, and else of a narrow spread.
func (w *rackWorld) warnsOf(record shareSet) bool {
	tier := w.order(&messages.DescribeReplication{}).(*messages.DescribeReplicationReply).Tiers[record.volume.Tier-1]
	return tier.NarrowReason != "" || (tier.Degraded > 0 && record.only(share.readable).pieces() < record.layout.shares)
}

// unsaved describes a violation of invariant 25, or returns "".
func (w *rackWorld) unsaved(all census) string {
	for _, path := range all.paths() {
		for _, record := range all[path] {
			readable := w.survives(share.readable, record)[hostLevel] >= 0
			for _, s := range record.shares {
				switch {
				case !s.disk.works():
				case s.trusted && !s.intact:
					return fmt.Sprintf("the damage of %s is not detected: %v", path, record)
				case readable && record.volume.MemberOn(s.disk.id()).Damaged:
					return fmt.Sprintf("not saved: %s is readable, and stays in a damaged copy: %v", path, record)
				}
			}
		}
	}
	return ""
}

// narrowFile describes a readable record that violates invariant 24, or returns "".
func (w *rackWorld) narrowFile(all census) string {
	disks := w.workingDisks()
	for _, path := range all.paths() {
		for _, record := range all[path] {
			has := w.survives(share.readable, record)
			if has[hostLevel] < 0 {
				continue
			}
			_, results := w.placements(record.layout, disks)
			if i := slices.IndexFunc(results, func(r losses) bool { return r != has && r.atLeast(has) }); i >= 0 {
				if w.cramped && w.warnsOf(record) {
					w.a.count("narrow spread reported")
					continue
				}
				return fmt.Sprintf("narrow spread: %s survives %v, but could %v: %v", path, has, results[i], record)
			}
			if head := all[path][0]; head.layout.need > 1 && record.layout.need == 1 && w.fits(head.layout) &&
				!w.cramped && w.survives(share.readable, head)[hostLevel] > has[hostLevel] {
				return fmt.Sprintf("the coded file %s has a weak tail: %v", path, all[path])
			}
		}
	}
	return ""
}

// fits reports whether the working disks can hold all shares of a layout.
func (w *rackWorld) fits(l layout) bool {
	fit, _ := w.placements(l, w.workingDisks())
	return fit == l.shares
}

// narrowVotes describes how the voters violate invariant 24, or returns "". Content disks do not matter for votes.
func (w *rackWorld) narrowVotes(sets []shareSet) string {
	var dirs []*disk
	for _, h := range w.a.hosts {
		dirs = append(dirs, h.dataDir())
	}
	// The number of voters never shrinks, so three stay if five would survive less when all hosts have returned.
	_, three := w.placements(layout{3, 2, 1}, dirs)
	_, five := w.placements(layout{5, 3, 1}, dirs)
	most, ofThree := 5, three[len(three)-1]
	ofThree[0] = 0
	if !five[len(five)-1].atLeast(ofThree) {
		most = max(3, sets[0].layout.shares)
	}
	dirs = slices.DeleteFunc(dirs, (*disk).gone)
	if len(sets) > 1 {
		return fmt.Sprint("the change of the voters does not end: ", sets)
	}
	has := w.survives(share.readable, sets...)
	for voters := sets[0].layout.shares; voters <= most; voters += 2 {
		_, results := w.placements(layout{voters, voters/2 + 1, 1}, dirs)
		for _, r := range results {
			r[0] = has[0]
			if r != has && r.atLeast(has) {
				return fmt.Sprintf("narrow spread: the log survives %v, but could %v: %v", has, r, sets)
			}
		}
	}
	return ""
}
