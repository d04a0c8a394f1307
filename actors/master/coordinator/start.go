package coordinator

import (
	"encoding/hex"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// startTimeout bounds the wait for the log; logging the start of a master again is harmless.
const startTimeout = 10 * time.Second

func (c *Coordinator) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	if len(m.Answers) != 1 {
		return
	}
	if usage := m.Answers[0].GetQuotaStand(); usage != nil {
		c.onQuotaUsage(ctx, m.Header.GetRequest(), usage)
		return
	}
	c.volumes.OnCatalog(ctx, m.Header.GetRequest(), m.Answers[0].GetStatus())
}

// OnCatalog stores the catalog's rows of the cluster and its workers. It returns true as long as the start of this
// master is not in the log.
func (c *Coordinator) OnCatalog(ctx *runtime.Context, status *messages.ClusterStatusReply) (busy bool) {
	c.Cluster = status.Cluster
	c.SetWorkers(status.WorkerNodes, status.Workers)
	c.applied = max(c.applied, status.Applied)
	c.metadata.setLogMembers(status.ConfState)
	c.voters = logconf.VoterSets(status.ConfState)
	c.enroll()
	c.logStateHash(ctx, status)
	if c.logStart(ctx) {
		return true
	}
	c.learnLimits(ctx)
	c.paceExpiry(ctx, status)
	return false
}

// logStateHash logs the hash of the catalog's state every HashEvery entries. Every node that applies the entry compares
// its own state with it.
func (c *Coordinator) logStateHash(ctx *runtime.Context, status *messages.ClusterStatusReply) {
	if status.Applied < c.hashedAt+c.cfg.HashEvery {
		return
	}
	c.hashedAt = status.Applied
	c.Propose(ctx, checkHash(status.Applied, status.StateHash), func(ctx *runtime.Context, o *messages.CommitOutcome) {
		// If other entries came first, all nodes have remembered their hash at the index in the result.
		if hash, _ := hex.DecodeString(o.Result.GetDetails()["hash"]); len(hash) > 0 {
			c.Propose(ctx, checkHash(o.Result.Id, hash), func(*runtime.Context, *messages.CommitOutcome) {})
		}
	})
}

func checkHash(index uint64, hash []byte) *messages.Command {
	return &messages.Command{Kind: &messages.Command_CheckStateHash{
		CheckStateHash: &messages.CheckStateHash{AtIndex: index, Hash: hash},
	}}
}

// logStart logs the commands that must precede all others: the defaults of a new cluster, a raised generation, this
// worker, and the start of this master. It returns false when all of it is there.
func (c *Coordinator) logStart(ctx *runtime.Context) (busy bool) {
	if !c.startProposed.IsZero() && ctx.Now().Sub(c.startProposed) < startTimeout {
		return true
	}
	node := string(ctx.Runtime().Node())
	var cmd *messages.Command
	switch {
	case c.Cluster == nil:
		cmd = &messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: c.cfg.Bootstrap}}
	// A takeover or a recovery has raised the generation in this node's data directory, and the log does not have it
	// yet.
	case c.Cluster.Generation < c.cfg.Generation:
		cmd = &messages.Command{Kind: &messages.Command_RaiseGeneration{
			RaiseGeneration: &messages.RaiseGeneration{
				Generation: c.cfg.Generation, Fork: c.cfg.Fork, Node: node, Superseded: c.cfg.Superseded,
			},
		}}
	case c.Cluster.Term != c.cfg.Term || c.Cluster.Master != node:
		// The previous master has gone silent and is probably down, so the first round does not wait long for it.
		if c.cfg.Election.GetCause() == messages.Election_SILENCE && c.Cluster.Master != node {
			c.volumes.Doubt(ctx, c.Cluster.Master)
		}
		c.Propose(ctx, &messages.Command{Kind: &messages.Command_RegisterWorker{
			RegisterWorker: &messages.RegisterWorker{Node: node, Worker: c.cfg.Worker},
		}}, func(*runtime.Context, *messages.CommitOutcome) {})
		// The master skips a random number of volume ids and replica generations. If the cluster has lost log entries,
		// it is then unlikely to assign a number that a copy on some disk already has.
		cmd = &messages.Command{Kind: &messages.Command_MasterStarted{
			MasterStarted: &messages.MasterStarted{
				Node: node, Term: c.cfg.Term, Generation: c.Cluster.Generation, Skip: 1 + ctx.Rand()%storage.MaxSkip,
			},
		}}
		cmd.GetMasterStarted().Election = c.cfg.Election
	default:
		return false
	}
	c.startProposed = ctx.Now()
	c.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		c.startProposed = time.Time{}
		if o.Dropped {
			return // the log takes no entries now; the next tick tries again
		}
		// A conflict is no failure: a repeated Bootstrap gets it when the first one has succeeded.
		if err := o.Result.Err("start master"); err != nil && model.CodeOf(err) != model.CodeConflict {
			ctx.Log().Warn("the start of this master was refused", "error", err)
			return // there is a newer master
		}
		c.volumes.Reconcile(ctx)
	})
	return true
}
