package master

import (
	"errors"
	"fmt"
	goruntime "runtime"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/messages"
)

const (
	volumeBytes = 1 << 30
	// voterDiskBytes is too small for a volume, so that repair copies to stubs only.
	voterDiskBytes = 1000 << 20
	idleFor        = 20 * time.Second
	statusCalls    = 10
)

// VolumesResult is what a cluster with many sealed volumes costs. All times are processor time, except Failover.
type VolumesResult struct {
	Workers, Volumes int

	Failover    time.Duration // virtual, from the master's crash until the workers hear that the next one is ready
	FailoverCPU time.Duration // of all voters meanwhile
	Takeover    time.Duration // of all voters, in the first seconds after the crash
	LongestTurn time.Duration // of any actor meanwhile
	Idle        float64       // share of one core, for all actors of the master's node
	IdleRepair  float64       // the part of it that repair takes, mostly for sweeps
	Status      time.Duration // of all voters, for one status through another voter's gateway
	StatusBytes int
	Oversize    uint64
}

// withWorkers forms a cluster with o.Workers stubs, and calls measure.
func withWorkers(o Options, measure func(*cluster) error) error {
	defer sim.DeterministicRand(o.Seed)()
	goruntime.LockOSThread() // the clock is this thread's
	defer goruntime.UnlockOSThread()
	c, err := newCluster(o)
	if err != nil {
		return err
	}
	c.swarm.usedBytes = 0 // as empty as the voters, or a rebalance would be measured
	for range o.Workers {
		c.swarm.add()
	}
	if err := c.join(&Result{}, o); err != nil {
		return err
	}
	c.world.Run(5 * time.Second)
	// Preload bypasses the log, and keeps the catalogs equal only if all have applied the same index.
	level := func() bool {
		applied := c.catalog().Applied()
		return !slices.ContainsFunc(c.real, func(r *realNode) bool { return r.catalog.Applied() != applied })
	}
	if !c.world.RunUntil(level, time.Minute) {
		return errors.New("the voters did not reach the same applied index")
	}
	return measure(c)
}

// sealedVolume returns the row of a full volume of tier 1.
func sealedVolume(deadShare float64, nodes ...string) *messages.VolumeRow {
	row := &messages.VolumeRow{
		Tier: 1, State: messages.VolumeState_SEALED, Generation: 1, CommittedEnd: volumeBytes,
		SealedEnd: volumeBytes, LiveBytes: int64(volumeBytes * (1 - deadShare)), Digest: []byte("full"),
	}
	for _, node := range nodes {
		row.Members = append(row.Members, &messages.VolumeMember{Disk: node, Verified: true})
	}
	return row
}

// preload gives the running voters and the stubs full, sealed volumes of tier 1, each on three random stubs.
func (c *cluster) preload(volumes int, deadShare float64) error {
	all := c.swarm.workers
	holders := make([][3]*worker, volumes)
	for i := range holders {
		for n := 0; n < len(holders[i]); {
			if w := all[c.world.Rand().IntN(len(all))]; !slices.Contains(holders[i][:n], w) {
				holders[i][n] = w
				n++
			}
		}
	}
	var rows []*messages.VolumeRow
	for _, r := range c.real {
		if !r.node.Up() {
			continue
		}
		// Preload keeps and changes the rows, so each catalog needs its own. It assigns the same ids in all of them.
		rows = make([]*messages.VolumeRow, volumes)
		for i, h := range holders {
			rows[i] = sealedVolume(deadShare, string(h[0].node.ID()), string(h[1].node.ID()), string(h[2].node.ID()))
		}
		r.catalog.Preload(rows)
	}
	// The master's actors learn of preloaded rows only with the next log entry. If the stubs reported their copies
	// before that, repair's sweep would delete them as copies of unknown volumes.
	last := c.real[len(c.real)-1].catalog
	before := last.Applied()
	if !c.world.RunUntil(func() bool { return last.Applied() > before }, time.Hour) {
		return errors.New("nothing was logged after the volumes were loaded")
	}
	for i, row := range rows {
		for n, w := range holders[i] {
			w.disks[0].loaded = append(w.disks[0].loaded, loadedCopy{row.Id, row.Members[n].ReplicaGen})
		}
	}
	return nil
}

// RunVolumes measures a failover, the idle master and the status in a cluster with many volumes.
func RunVolumes(o Options, volumes int) (VolumesResult, error) {
	r := VolumesResult{Workers: o.Workers, Volumes: volumes}
	err := withWorkers(o, func(c *cluster) error {
		if err := c.failOver(&r, o.DeadShare); err != nil {
			return err
		}
		done := o.measuring("idle")
		c.meter.node = c.swarm.master
		c.meter.begin(processor)
		c.world.Run(idleFor)
		done()
		r.Idle = float64(c.meter.totalTime()) / float64(idleFor)
		r.IdleRepair = float64(c.meter.actor(messages.RepairPath)) / float64(idleFor)
		r.Oversize = c.world.Node(c.swarm.master).Counters().OversizeMessages.Load()
		return c.status(&r)
	})
	return r, err
}

// failOver crashes the master, and loads the volumes into the other voters before they elect the next one. The new
// master thus starts with all of them. It meters all nodes, because any voter may win.
func (c *cluster) failOver(r *VolumesResult, deadShare float64) error {
	old := c.swarm.master
	from := c.world.Elapsed()
	c.real[0].node.Crash(false)
	c.meter.node = ""
	c.meter.begin(processor)
	if err := c.preload(r.Volumes, deadShare); err != nil {
		return err
	}
	if !c.world.RunUntil(func() bool { return c.swarm.master != old }, time.Minute) {
		return errors.New("no new master was ready within a virtual minute")
	}
	r.Failover = c.world.Elapsed() - from
	r.FailoverCPU = c.meter.totalTime()
	c.world.Run(5 * time.Second)
	r.Takeover = c.meter.totalTime()
	r.LongestTurn = c.meter.longest
	return nil
}

// caller is an actor that passes requests to its node's gateway, and keeps the newest answer.
type caller struct{ answer messages.Answer }

// Receive implements runtime.Actor.
func (a *caller) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case messages.Answer:
		a.answer = m
	case proto.Message:
		if _, ok := m.(messages.Headed); ok {
			ctx.Request(ctx.Runtime().Local(messages.GatewayPath), m)
		}
	}
}

// status asks what GET /cluster/status asks, and checks that the answers cover all volumes.
func (c *cluster) status(r *VolumesResult) error {
	i := slices.IndexFunc(c.real, func(n *realNode) bool { return n.node.Up() && n.node.ID() != c.swarm.master })
	host := c.real[i].node.Runtime().(runtime.Host)
	a := &caller{}
	pid, err := c.real[i].node.Runtime().SpawnRoot("caller", func() runtime.Actor { return a })
	if err != nil {
		return fmt.Errorf("spawn the caller: %w", err)
	}
	ask := func(m proto.Message) messages.Answer {
		a.answer = nil
		host.System().Root.Send(pid, m)
		c.world.RunUntil(func() bool { return a.answer != nil }, time.Minute)
		return a.answer
	}
	c.meter.node = ""
	c.meter.begin(processor)
	for range statusCalls {
		// An empty selection asks for totals, without any volume rows.
		query := &messages.ClusterStatus{Header: &messages.Header{}, Select: &messages.VolumeSelection{}}
		s, _ := ask(query).(*messages.ClusterStatusReply)
		debt, _ := ask(&messages.DescribeReplication{Header: &messages.Header{}}).(*messages.DescribeReplicationReply)
		// Tiers[0] is tier 1. A volume that compaction has begun to empty is retiring instead of sealed. DebtBytes are
		// missing copies, and less than volumeBytes means that no preloaded volume lacks one.
		if s.GetVolumeTotals().GetRawBytes() < int64(r.Volumes)*3*volumeBytes || len(debt.GetTiers()) == 0 ||
			debt.Tiers[0].Sealed+debt.Tiers[0].Retiring < uint64(r.Volumes) ||
			debt.Tiers[0].DebtBytes >= volumeBytes {
			return fmt.Errorf("the status does not show %d intact volumes: %v, %v", r.Volumes, s.GetError(), debt)
		}
		r.StatusBytes = proto.Size(s)
	}
	r.Status = each(c.meter.totalTime(), statusCalls)
	return nil
}

// RunRepair returns the virtual time from when a worker with about this many copies counts as unreachable until all
// its volumes have three verified copies elsewhere, and the most workers that were busy with that at one time.
func RunRepair(o Options, copies int) (took time.Duration, mostBusy int, err error) {
	err = withWorkers(o, func(c *cluster) error {
		for _, r := range c.real {
			r.node.FS().SetCapacity(voterDiskBytes)
		}
		lost := c.swarm.workers[len(c.swarm.workers)-1]
		lost.dead = true
		// Each volume has three copies, so this gives each worker that many copies on average.
		if err := c.preload(copies*o.Workers/3, o.DeadShare); err != nil {
			return err
		}
		node := string(lost.node.ID())
		if !c.world.RunUntil(func() bool {
			row, _ := c.catalog().Worker(node)
			return row.State >= messages.WorkerState_UNREACHABLE
		}, time.Hour) {
			return errors.New("the lost worker did not become unreachable")
		}
		lacks := func(x loadedCopy) bool {
			row, _ := c.catalog().Volume(x.volume)
			return len(slices.DeleteFunc(slices.Clone(row.GetMembers()), func(m *messages.VolumeMember) bool {
				return m.Disk == node || !m.Verified
			})) < 3
		}
		for ; slices.ContainsFunc(lost.disks[0].loaded, lacks); took += time.Second {
			if took > time.Hour {
				return errors.New("the repair did not end within a virtual hour")
			}
			c.world.Run(time.Second)
			busy := 0
			for _, w := range c.swarm.workers {
				if slices.ContainsFunc(w.disks, func(d *disk) bool { return len(d.copying) > 0 }) {
					busy++
				}
			}
			mostBusy = max(mostBusy, busy)
		}
		return c.checkAlive()
	})
	return took, mostBusy, err
}

// String returns the result as a row below VolumesHead.
func (r VolumesResult) String() string {
	ms := func(d time.Duration) string { return fmt.Sprintf("%.1f ms", d.Seconds()*1000) }
	return fmt.Sprintf("| %d | %d | %.1f %% (%.1f %%) | %s, %d kB | %s, %s | %s (%s) | %d |", r.Workers, r.Volumes,
		100*r.Idle, 100*r.IdleRepair, ms(r.Status), r.StatusBytes/1000, ms(r.Failover), ms(r.FailoverCPU),
		ms(r.Takeover), ms(r.LongestTurn), r.Oversize)
}

// VolumesHead is the head of a table of VolumesResults.
const VolumesHead = "| workers | volumes | idle master, of a core (repair) | status, CPU and size | failover, " +
	"virtual and CPU | takeover, CPU (longest turn) | oversize messages |\n|--:|--:|--:|--:|--:|--:|--:|"
