package repair

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/maintenance"
	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/cluster/replication"
	"tiercel/cluster/whatif"
	"tiercel/messages"
)

func (r *Repair) hosts() names.Hosts { return names.HostsOf(r.status.WorkerNodes, r.status.Workers) }

// onDrainHost starts or cancels the drain of each worker of a host. It proposes the commands together, so that copies
// do not move between these workers.
func (r *Repair) onDrainHost(ctx *runtime.Context, to *actor.PID, m *messages.DrainHost) {
	host, err := r.hosts().Find(m.Host)
	if err != nil {
		r.replyJob(ctx, to, m.Header, 0, nil, err)
		return
	}
	var drains []replication.JobKey
	for _, node := range host.Nodes {
		drains = append(drains, replication.JobKey{Kind: messages.JobKind_DRAIN, Subject: node})
	}
	if m.DryRun {
		r.draft(ctx, to, m.Header, 0, drains...)
		return
	}
	reply := &messages.StartJobReply{Header: messages.ReplyHeader(m.Header)}
	left := len(host.Nodes)
	if !m.Cancel {
		// The warnings say what the cluster will lack without this host. They do not prevent the drain.
		reply.Warnings = r.lacksWithout(ctx, drains...)
	}
	for _, key := range drains {
		cmd := cancelDrain(key)
		if !m.Cancel {
			cmd = operatorJob(&messages.CreateJob{Kind: key.Kind, Subject: key.Subject})
		}
		// A cancellation returns no job id, and the job is no longer active afterwards, so look it up now.
		active := r.jobID(key)
		r.change(ctx, "drain", cmd, func(ctx *runtime.Context, id uint64, err error) {
			if reply.Error == nil {
				reply.Error = messages.FromError(err)
			}
			if j := r.job(cmp.Or(id, active)); j != nil {
				reply.Jobs = append(reply.Jobs, r.info(ctx.Now(), j))
			}
			left--
			if left == 0 {
				ctx.SendBulk(to, reply)
			}
		})
	}
}

// afterLog is like later, but reads the state of the voters before the catalog.
func afterLog[M any](r *Repair, ctx *runtime.Context, m M, handle func(*runtime.Context, *actor.PID, M)) {
	if len(r.awaitLog)+len(r.operatorRequests) >= maxWaitingRequests {
		return
	}
	to := ctx.Sender()
	r.awaitLog = append(r.awaitLog, func(ctx *runtime.Context) { handle(ctx, to, m) })
	r.readLog(ctx)
}

func (r *Repair) readLog(ctx *runtime.Context) {
	if len(r.awaitLog) > 0 {
		ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.DescribeLog{Header: &messages.Header{}})
	}
}

func (r *Repair) onLog(ctx *runtime.Context, m *messages.DescribeLogReply) {
	// If requests wait already, a round is in progress, or the next tick starts one.
	reading := len(r.operatorRequests) > 0
	r.log = m
	r.operatorRequests = append(r.operatorRequests, r.awaitLog...)
	r.awaitLog = nil
	if !reading {
		r.startRound(ctx)
	}
}

// silentTicks is the age of a worker's newest report from which the safety check counts the worker as down.
const silentTicks = 3

func (r *Repair) whatIfInput() whatif.Input {
	in := whatif.Input{
		Cluster: r.cluster(), Hosts: r.hosts(), Workers: make(map[string]*messages.WorkerRow), VolumesOn: r.view.On,
		Log: r.log.GetProgress(), Network: r.network, Disks: r.scores.GetDisks(),
		// Writes of tier 2 do not wait for their followers, so a lagging follower's copy of an open volume does not
		// count.
		Lagging: whatif.Lagging(r.lag(uint32(model.TierImportant))),
		// The report of a data directory has the id of its node, and so shows whether the node runs.
		Responds: func(node string) bool {
			age := r.scores.GetDisks()[node].GetReportAgeMicros()
			return r.reached(node) && age < silentTicks*r.cfg.ReconcileTick.Microseconds()
		},
	}
	// During a change of the voters there are two sets, and each needs a majority.
	if sets := logconf.VoterSets(r.log.GetConfState()); len(sets) > 1 {
		in.Joint = sets
	}
	for i, node := range r.status.WorkerNodes {
		in.Workers[node] = r.status.Workers[i]
	}
	return in
}

// maintenanceStart is the newest start of a maintenance that was proposed and has not been answered.
type maintenanceStart struct {
	host     string
	deadline time.Time // for its outcome
}

// onChangeMaintenance starts, extends or ends a maintenance. A start waits until the previous one is logged, so that
// its check counts that host as down. The answer is assessed again after the change is logged.
func (r *Repair) onChangeMaintenance(ctx *runtime.Context, to *actor.PID, m *messages.ChangeMaintenance) {
	const op = "maintenance"
	host, err := r.hosts().Find(m.Host)
	answer := func(ctx *runtime.Context, err error) {
		reply := &messages.MaintenanceReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)}
		if err == nil {
			reply.Hosts = append(reply.Hosts, maintenance.Assess(r.whatIfInput(), host))
		}
		ctx.Send(to, reply)
	}
	if err != nil || m.DryRun {
		answer(ctx, err)
		return
	}
	var start maintenanceStart
	// Only a start is checked for safety. A duration of 0 ends a maintenance, and a host that is in one only gets a new
	// period.
	if m.DurationMs != 0 && r.cluster().MaintenanceOf(host.ID) == nil {
		other := r.startingMaintenance
		// Another start was proposed, and the rows do not show it yet. Both checks could pass, although the cluster
		// cannot spare both hosts. So try again after the next plan.
		if ctx.Now().Before(other.deadline) && r.cluster().MaintenanceOf(other.host) == nil {
			retry := func(ctx *runtime.Context) { r.onChangeMaintenance(ctx, to, m) }
			r.operatorRequests = append(r.operatorRequests, retry)
			return
		}
		if a := maintenance.Assess(r.whatIfInput(), host); len(a.Blockers) > 0 && !m.Force {
			answer(ctx, model.Errorf(model.CodeConflict, op, "not started, because it is not safe to stop %s: %s",
				host.Name, strings.Join(slices.Concat(a.Blockers, a.Warnings), "; ")))
			return
		}
		start = maintenanceStart{host.ID, ctx.Now().Add(propose.Timeout)}
		r.startingMaintenance = start
	}
	r.change(ctx, op, &messages.Command{Kind: &messages.Command_SetMaintenance{
		SetMaintenance: &messages.SetMaintenance{Host: host.ID, Name: host.Name, DurationMs: m.DurationMs},
	}}, func(ctx *runtime.Context, _ uint64, err error) {
		// A later start may have replaced this one meanwhile.
		if r.startingMaintenance == start {
			r.startingMaintenance = maintenanceStart{}
		}
		answer(ctx, err)
	})
}

func (r *Repair) onListMaintenance(ctx *runtime.Context, to *actor.PID, m *messages.ListMaintenance) {
	reply := &messages.MaintenanceReply{Header: messages.ReplyHeader(m.Header)}
	in := r.whatIfInput()
	for _, host := range in.Hosts {
		if in.Cluster.MaintenanceOf(host.ID) != nil {
			reply.Hosts = append(reply.Hosts, maintenance.Assess(in, host))
		}
	}
	ctx.Send(to, reply)
}
