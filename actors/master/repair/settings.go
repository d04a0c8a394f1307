package repair

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/replication"
	"tiercel/cluster/shortage"
	"tiercel/messages"
)

// changeCluster logs a change of the cluster row, and replies with the new row and any new shortages.
func (r *Repair) changeCluster(
	ctx *runtime.Context, to *actor.PID, h *messages.Header, cmd *messages.Command,
	then func(*runtime.Context, *messages.ChangeClusterReply),
) {
	before := r.lacks()
	cmd.Author = h.GetAuthor()
	r.change(ctx, "change the cluster", cmd, func(ctx *runtime.Context, _ uint64, err error) {
		reply := &messages.ChangeClusterReply{Header: messages.ReplyHeader(h), Error: messages.FromError(err)}
		if err != nil {
			ctx.Send(to, reply)
			return
		}
		reply.Cluster = r.cluster()
		reply.Warnings = shortage.New(before, r.lacks())
		then(ctx, reply)
	})
}

func (r *Repair) onChangeSettings(ctx *runtime.Context, to *actor.PID, m *messages.ChangeSettings) {
	// AutoRebalanceAsked says that the request has named that setting, and not only kept its value.
	set := &messages.SetSettings{Settings: m.Settings, IfVersion: m.IfVersion, AutoRebalanceAsked: m.AutoRebalanceAsked}
	r.changeCluster(ctx, to, m.Header, &messages.Command{Kind: &messages.Command_SetSettings{SetSettings: set}},
		func(ctx *runtime.Context, reply *messages.ChangeClusterReply) { ctx.Send(to, reply) })
}

// readsForJob is for how many ticks the reply to ChangeTier waits for the job that adapts the copies.
const readsForJob = 3

// onChangeTier changes a tier and answers with the job that adapts the copies. The plan creates it with the first read
// of the catalog after the change, and the second one has it.
func (r *Repair) onChangeTier(ctx *runtime.Context, to *actor.PID, m *messages.ChangeTier) {
	key := replication.JobKey{Kind: messages.JobKind_ADAPT, Tier: m.Tier.GetTier()}
	// A short job may have ended by the time of the reply. Its id then tells it from earlier jobs of the same tier.
	newest := uint64(0)
	for _, j := range r.status.Jobs {
		newest = max(newest, j.Id)
	}
	// CopiesAsked and DiskAsked say that the request has named several copies or a disk type, and not only kept the
	// values of the row.
	set := &messages.SetTier{Tier: m.Tier, CopiesAsked: m.CopiesAsked, DiskAsked: m.DiskAsked, IfRow: m.IfRow}
	r.changeCluster(ctx, to, m.Header, &messages.Command{Kind: &messages.Command_SetTier{SetTier: set}},
		func(ctx *runtime.Context, reply *messages.ChangeClusterReply) {
			r.withJob(ctx, to, key, newest, reply, ctx.Now())
		})
}

// withJob sends reply with the id of the job for key: one that is active, or whose id is above after. The reply has no
// job if the plan needs none.
func (r *Repair) withJob(
	ctx *runtime.Context, to *actor.PID, key replication.JobKey, after uint64, reply *messages.ChangeClusterReply,
	since time.Time,
) {
	for _, j := range r.status.Jobs {
		if replication.KeyOf(j) == key && (j.Active() || j.Id > after) {
			reply.Job = max(reply.Job, j.Id)
		}
	}
	wanted := slices.ContainsFunc(r.output.Jobs, func(v replication.JobView) bool { return v.Key == key })
	// If the plan wants a job that has no row yet, its creation is in flight, and the reply waits for the next plan.
	if reply.Job != 0 || !wanted || ctx.Now().Sub(since) >= readsForJob*r.cfg.ReconcileTick {
		ctx.Send(to, reply)
		return
	}
	r.operatorRequests = append(r.operatorRequests, func(ctx *runtime.Context) {
		r.withJob(ctx, to, key, after, reply, since)
	})
}
