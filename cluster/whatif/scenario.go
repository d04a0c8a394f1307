package whatif

import (
	"fmt"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Input is the master's view of the cluster.
type Input struct {
	Cluster   *messages.ClusterRow
	Hosts     names.Hosts
	Workers   map[string]*messages.WorkerRow
	Disks     map[string]*messages.DiskView // a disk without a report is assumed to work and have room
	Responds  func(node string) bool        // whether it has reported in the last few seconds
	VolumesOn func(disk string) []*messages.VolumeRow
	Log       []*messages.LogProgress // of all voters and learners
	Joint     [][]uint64              // during a change of voters, the new and the old ones; else nil
	Network   *messages.NetworkStatus // may be nil
	Lagging   []string                // from Lagging
}

// Runs reports whether a node is up now.
func (in *Input) Runs(node string) bool {
	// The states below UNREACHABLE are healthy and degraded. The state follows a stop only after several missed
	// heartbeats, so Responds is asked, too.
	return in.Workers[node].GetState() < messages.WorkerState_UNREACHABLE && in.Responds(node)
}

// NeedsDrain reports whether a disk works and has live content. The catalog's knowledge of the other copies is only as
// new as their last scrub, so such a disk may have the last intact one. A drain reads what it relies on.
func (in *Input) NeedsDrain(disk string) bool {
	node := messages.NodeOf(disk)
	works := durability.Works(disk, in.Workers[node]) && in.Runs(node) && in.Disks[disk].GetReport().GetFailing() == ""
	return works && slices.ContainsFunc(in.VolumesOn(disk), func(v *messages.VolumeRow) bool { return v.LiveBytes > 0 })
}

// Lagging returns the followers of tier 2 that are a second or more behind. Their copies of open volumes do not count.
func Lagging(followers []*messages.FollowerLag) (disks []string) {
	for _, f := range followers {
		if f.LagMs >= 1000 {
			disks = append(disks, f.Disk)
		}
	}
	return disks
}

// Scenario is a cluster after a loss. Whatever is down already counts as lost, too. So do hosts in maintenance, even if
// they run, because they may stop at any moment.
type Scenario struct {
	Input
	// Cuts names the pairs of remaining hosts that cannot reach each other. One host of each is isolated: it counts
	// neither for the quorum nor for writes.
	Cuts     []string
	isolated map[string]bool  // nodes
	voting   map[uint64]bool  // the Raft ids of the nodes that remain and are not isolated
	disks    map[string]*disk // those that remain
}

type disk struct {
	durability.Location
	takesData bool // it is neither draining nor isolated
}

// Without returns the cluster after a loss.
func Without(in Input, loss Loss) *Scenario {
	s := &Scenario{
		Input: in, isolated: make(map[string]bool), voting: make(map[uint64]bool), disks: make(map[string]*disk),
	}
	stays := func(node string) bool { return !slices.Contains(loss.Nodes, node) }
	for _, p := range in.Network.GetPairs() {
		from, _ := in.Hosts.Find(p.From.GetHost())
		to, _ := in.Hosts.Find(p.To.GetHost())
		// A cut does not matter if the loss takes away one of its ends anyway.
		if p.Kind == messages.PeerProblem_CUT && slices.ContainsFunc(from.Nodes, stays) &&
			slices.ContainsFunc(to.Nodes, stays) {
			s.Cuts = append(s.Cuts, from.Name+" and "+to.Name)
			for _, node := range to.Nodes {
				s.isolated[node] = true
			}
		}
	}
	for node, w := range in.Workers { // sets: the order does not matter
		if !stays(node) || !in.Runs(node) || in.Cluster.InMaintenance(node, w) {
			continue
		}
		s.voting[w.RaftId] = !s.isolated[node]
		for _, d := range w.ContentDisks(node) {
			if durability.Works(d.Id, w) && in.Disks[d.Id].GetReport().GetFailing() == "" &&
				!slices.Contains(loss.Disks, d.Id) {
				s.disks[d.Id] = &disk{durability.LocationOf(d.Id, w), !w.Draining && !d.Draining && !s.isolated[node]}
			}
		}
	}
	return s
}

// Locate is the durability.Locator of the scenario.
func (s *Scenario) Locate(id string) (durability.Location, bool) {
	if d := s.disks[id]; d != nil {
		return d.Location, true
	}
	return durability.Location{}, false
}

// Holds is durability.Holds without the followers that lag. That concerns only open replicated volumes outside tier 1,
// whose writes are acknowledged before the followers have them.
func (s *Scenario) Holds(row *messages.VolumeRow, m *messages.VolumeMember) bool {
	lags := row.State == messages.VolumeState_OPEN && model.Tier(row.Tier) != model.TierCritical &&
		!row.Scheme().Coded() && m != row.Members[0] && slices.Contains(s.Lagging, m.Disk)
	return !lags && durability.Holds(row, m)
}

// Votes reports whether a member of the log remains, and works.
func (s *Scenario) Votes(p *messages.LogProgress) bool {
	return s.voting[p.RaftId] && durability.WorkingVoter(p)
}

// WhyNoQuorum says that the cluster would have no master, or returns "".
func (s *Scenario) WhyNoQuorum() string { return s.whyNoQuorum(s.Votes) }

// WhyNeverQuorum is WhyNoQuorum for the time when all voters in contact have caught up. If it returns a reason, waiting
// for those voters does not help.
func (s *Scenario) WhyNeverQuorum() string {
	return s.whyNoQuorum(func(p *messages.LogProgress) bool { return s.voting[p.RaftId] && p.RecentlyActive })
}

// WhyVoteIsNeeded says why the cluster cannot do without the vote of a node, or returns "".
//
// The node's vote is at stake even if it is in maintenance or behind, and so does not count in a Scenario: it may
// confirm its own removal, after which the remaining voters have to continue alone.
func WhyVoteIsNeeded(in Input, node string) string {
	s := Without(in, Loss{Nodes: []string{node}})
	id := in.Workers[node].GetRaftId()
	inContact := slices.ContainsFunc(in.Log, func(p *messages.LogProgress) bool {
		return p.RaftId == id && p.RecentlyActive
	})
	if !inContact || !slices.Contains(slices.Concat(s.voterSets()...), id) {
		return ""
	}
	return s.WhyNoQuorum()
}

func (s *Scenario) voterSets() [][]uint64 {
	if s.Joint != nil {
		return s.Joint
	}
	return [][]uint64{s.voters()}
}

func (s *Scenario) whyNoQuorum(votes func(*messages.LogProgress) bool) string {
	for _, set := range s.voterSets() {
		remain := 0
		for _, p := range s.Log {
			if slices.Contains(set, p.RaftId) && votes(p) {
				remain++
			}
		}
		if need := durability.Quorum(len(set)).Need; remain < need {
			return fmt.Sprintf("the cluster would lose its quorum: %d of %d voters would remain, and it needs %d",
				remain, len(set), need)
		}
	}
	return ""
}

func (s *Scenario) voters() (ids []uint64) {
	for _, p := range s.Log {
		if !p.Learner {
			ids = append(ids, p.RaftId)
		}
	}
	return ids
}

// LacksStandby reports whether a sole voter would lose its standby, without which tier 1 takes no writes.
func (s *Scenario) LacksStandby() bool {
	standsBy := func(p *messages.LogProgress) bool { return p.Learner && s.Votes(p) }
	// A log without any learner has no standby to lose, and its writes wait for none.
	return len(s.voters()) == 1 && len(s.Log) > 1 && !slices.ContainsFunc(s.Log, standsBy)
}

// WritableHosts returns how many hosts would have room for new content of a tier. Where disks are the failure domain,
// it counts those.
func (s *Scenario) WritableHosts(t model.Tier) int {
	var writable durability.Topology
	for id, d := range s.disks { // a set: the order does not matter
		// While a worker is down, the setting disk.full_used_share does not apply, so Room gets 0 in its place.
		if r := s.Disks[id].GetReport(); d.takesData && (r == nil || placement.Room(r, 0, t) > 0) {
			writable.Add(d.Location)
		}
	}
	return writable.Count(durability.DomainIn(s.Cluster))
}

// WhyTooFewHosts says that the writes of a tier would fail for lack of hosts, or returns "".
func (s *Scenario) WhyTooFewHosts(t model.Tier) string {
	workers := 0
	for _, w := range s.Workers { // a sum: the order does not matter
		if w.State != messages.WorkerState_LEFT {
			workers++
		}
	}
	workers = tier.Domains(s.Cluster.GetSingleHost(), workers)
	// If the licence does not replicate the tier, the default of min_copies is that of a single worker.
	if !license.Replicates(s.Cluster, t) {
		workers = 1
	}
	if least, hosts := tier.MinCopies(s.Cluster.Tiers, t, workers), s.WritableHosts(t); hosts < least {
		return fmt.Sprintf("writes to tier %d would fail: they need %d %ss (min_copies), and %d would remain",
			t, least, durability.DomainIn(s.Cluster), hosts)
	}
	return ""
}
