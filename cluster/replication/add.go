package replication

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// reason is the job for which a volume is changed, and why.
type reason struct {
	key   JobKey
	cause string
}

// reasons returns why a volume needs further copies, one reason for each missing copy: first copies on workers that are
// away or gone or have a failed disk, then those on workers that are being drained or are in maintenance.
func (p *planner) reasons(v *volume, missing int) (out []reason) {
	for _, m := range v.away {
		out = append(out, reason{JobKey{Kind: messages.JobKind_REPAIR, Subject: m.Disk}, p.awayCause(m.Disk)})
	}
	for _, m := range v.gone {
		out = append(out, p.goneReason(m.Disk))
	}
	for _, m := range v.failed {
		out = append(out, failedReason(m.Disk))
	}
	for _, m := range v.leaving {
		out = append(out, drainReason(m.Disk))
	}
	for _, m := range v.excused {
		if len(v.sources("")) < leastReachable {
			out = append(out, lastCopyReason(m.Disk))
		}
	}
	for len(out) < missing {
		out = append(out, adaptReason(v, "fewer"))
	}
	return out
}

// adaptReason is the reason for a volume whose tier wants another number of copies.
func adaptReason(v *volume, have string) reason {
	key := JobKey{Kind: messages.JobKind_ADAPT, Tier: uint32(v.tier)}
	if v.coded() {
		return reason{key,
			fmt.Sprintf("%s wants fragments on %d hosts, volumes have %s", v.row.Scheme(), len(v.all), have)}
	}
	return reason{key, fmt.Sprintf("the %s tier wants %d copies, volumes have %s", v.tier.Name(), v.target, have)}
}

func (p *planner) awayCause(disk string) string {
	if d := p.disks[disk]; d == nil || d.State != messages.WorkerState_UNREACHABLE {
		return fmt.Sprintf("worker %s is not known", disk)
	}
	return fmt.Sprintf("worker %s missed 5 heartbeats", disk)
}

func (p *planner) goneReason(disk string) reason {
	return reason{
		JobKey{Kind: messages.JobKind_EVACUATION, Subject: disk},
		fmt.Sprintf("worker %s is %s", disk,
			strings.Replace(messages.StateName(p.disks[disk].State), "left", "permanently removed", 1)),
	}
}

func drainReason(disk string) reason {
	return reason{JobKey{Kind: messages.JobKind_DRAIN, Subject: disk}, fmt.Sprintf("worker %s is being drained", disk)}
}

// missing returns how many copies on different hosts a volume lacks, not counting those that are being made.
func (p *planner) missing(v *volume) int {
	return p.wantedNow(v) - p.spread(nodesOf(v.good, v.pending)).hosts + one(p.sharesHost(v))
}

// add plans at most one further copy of a volume.
func (p *planner) add(v *volume) {
	missing := p.missing(v)
	if missing <= 0 {
		return
	}
	reasons := p.reasons(v, missing)
	if !v.hasSource() && !v.needsRescue() {
		for _, m := range v.leaving {
			p.block(drainReason(m.Disk).key, fmt.Sprintf("volume %d has no intact copy that can be reached", v.row.Id))
		}
		return
	}
	for _, r := range reasons[:min(len(reasons), missing)] {
		p.noteWork(r.key, r.cause, v.row.Id, v.row.SealedEnd)
	}
	if v.changing() {
		return // one change of a volume at a time
	}
	sources := v.sources("")
	for _, r := range reasons {
		if p.suppressed(r.key) || p.heldByBrake(r.key) || !p.runs(r.key) {
			continue
		}
		p.noteWork(r.key, r.cause, v.row.Id, v.row.SealedEnd)
		if p.in.Total > 0 && p.total >= p.in.Total {
			return // no worker can start another copy now
		}
		disk, decision, blocked := p.choose(v, r.key.Kind, nodesOf(v.good, v.pending), nil)
		p.block(r.key, blocked)
		if blocked != "" && p.yieldsSpace(v, r.key.Kind) {
			continue // the volume may also lack a copy that can use more space
		}
		if disk == "" {
			return
		}
		v.added = disk
		p.reserve(disk)
		p.free[disk] -= float64(v.row.SealedEnd)
		s := v.step(AddReplica, disk, r.key, r.cause+": "+decision)
		if len(sources) > 0 {
			s.From = sources[0]
		}
		p.emit(&p.adds, s)
		return
	}
}

// choose picks a worker for a copy in addition to those on holders. allowed, if not nil, limits the workers. decision
// has the scores. If there is no worker, blocked says why; if both are empty, the best worker is busy, and waiting for
// it is better than a worse place.
func (p *planner) choose(
	v *volume, job messages.JobKind, holders []string, allowed func(*Disk) bool,
) (disk, decision, blocked string) {
	if blocked = p.noHostFor(v); blocked != "" {
		return "", "", blocked
	}
	all, lacks := p.candidates(v, p.yieldsSpace(v, job), allowed), len(holders) < v.wanted
	holders = v.withOthers(holders)
	req := placement.Request{Tier: v.tier, Bytes: v.row.SealedEnd, Copies: 1, Existing: holders}
	best, judged := placement.Pick(req, all, p.in.Ranking)
	if len(best) == 0 && allowed == nil && lacks {
		// A missing copy may use a host in maintenance. A lost one comes before the writes of clients, so it may also
		// use the space that they must leave free.
		req.Least = 1
		for i := range all {
			all[i].Watermark = ""
		}
		best, judged = placement.Pick(req, all, p.in.Ranking)
	}
	if len(best) == 0 {
		return "", "", "no worker can take a further copy" + placement.Refusals(judged)
	}
	if p.room(best[0]) {
		return best[0], placement.Decision(judged, 1), ""
	}
	// The best worker is busy. Take another one if it is as far from the other copies and has as good a disk. Pick
	// still gets the nodes in holders, to know where the other copies are.
	free := slices.DeleteFunc(slices.Clone(all), func(d placement.Disk) bool {
		return !p.room(d.ID) && !slices.Contains(holders, d.ID)
	})
	req.Least = 0
	next, others := placement.Pick(req, free, p.in.Ranking)
	if len(next) == 0 || p.disks[next[0]].Slow != "" && p.disks[best[0]].Slow == "" ||
		others[0].Terms.Disk < judged[0].Terms.Disk ||
		p.spread(append(slices.Clone(holders), next[0])).compare(p.spread(append(slices.Clone(holders), best[0]))) < 0 {
		return "", "", ""
	}
	return next[0], placement.Decision(others, 1), ""
}

// yieldsSpace reports whether a job's copy of a volume must leave the space that clients need, because it replaces no
// lost copy.
func (p *planner) yieldsSpace(v *volume, job messages.JobKind) bool {
	if job == messages.JobKind_ADAPT { // the tier wants more copies than when the volume was written
		return !v.coded() && tier.Row(p.in.Tiers, v.tier).GetChangedUnixMs() > v.row.SealedUnixMs &&
			(len(v.good) > 1 || v.tier == model.TierRebuildable)
	}
	return job == messages.JobKind_REBALANCE || job == messages.JobKind_DRAIN
}

// candidates returns the workers as they will be when all planned steps are done.
func (p *planner) candidates(v *volume, yields bool, allowed func(*Disk) bool) []placement.Disk {
	out := make([]placement.Disk, 0, len(p.nodes))
	for _, disk := range p.nodes {
		d := p.disks[disk]
		c := d.Disk
		taken := float64(d.Free) - p.free[disk]
		c.Writable = uint64(max(0, float64(d.Writable)-max(0, taken)))
		c.Free = uint64(max(0, p.free[disk]))
		c.Planned = float64(d.Free) - float64(min(c.Free, c.Total))
		c.Open += p.incoming[disk] // copies that no report counts yet
		c.KeptForClients = yields && int64(c.Free)-int64(v.row.SealedEnd) < d.ClientBytes
		if allowed != nil && !allowed(d) {
			c.Suspect = "a copy there would not help"
		}
		if d.Unswept && v.coded() && v.row.Recovered { // a new member would replace its fragment, which may be longer
			c.Suspect = "it has not reported its copies yet"
		}
		out = append(out, c)
	}
	return out
}
