package actors

import (
	"context"
	"path"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master"
	"tiercel/actors/master/archive"
	"tiercel/actors/master/compaction"
	"tiercel/actors/master/coordinator"
	"tiercel/actors/master/link"
	"tiercel/actors/master/membership"
	"tiercel/actors/master/placement"
	"tiercel/actors/master/quotas"
	"tiercel/actors/master/repair"
	"tiercel/actors/runtime"
	"tiercel/actors/task"
	"tiercel/cluster/tier"
	"tiercel/internal/env"
	"tiercel/messages"
)

// master returns the producer of the master's actors for one Raft term. The node spawns them when it becomes the
// leader, so none of their state survives a change of the master.
func (t *tree) master(term uint64, election *messages.Election) runtime.Producer {
	return func() runtime.Actor {
		generation := t.data.Dir.Identity().Generation
		child := func(at string, p runtime.Producer) master.Child {
			return master.Child{Name: path.Base(at), Producer: p}
		}
		jobs := repair.Config{Generation: generation, Term: term, ReconcileTick: t.opt.ReportEvery}
		if t.opt.Mover != nil {
			jobs.SpawnMover = t.spawnMover
		}
		children := []master.Child{
			child(messages.PlacementPath, func() runtime.Actor { // first, so that no request to it is lost
				return placement.New(placement.Config{CompareEvery: t.opt.ReportEvery})
			}),
			child(messages.CoordinatorPath, t.coordinator(term, election)),
			child(messages.MembershipPath, t.membership(term)),
			child(messages.RepairPath, func() runtime.Actor { return repair.New(jobs) }),
			child(messages.QuotasPath, func() runtime.Actor { return quotas.New() }),
			child(messages.CompactionPath, func() runtime.Actor {
				return compaction.New(compaction.Config{Generation: generation, Term: term})
			}),
			child(messages.ArchivePath, func() runtime.Actor {
				return archive.New(archive.Config{
					Generation: generation, Term: term, ClusterID: string(t.data.Dir.Identity().ClusterID),
					Fork:  t.data.Dir.Identity().Fork,
					Every: t.opt.ArchiveEvery, CheckpointAfter: t.opt.CheckpointAfter,
				})
			}),
		}
		if t.opt.DriveLink != nil {
			children = append(children, child(messages.LinkPath, func() runtime.Actor { return link.New(t.spawnLink) }))
		}
		return master.New(children, repair.NewSupervisor(jobs))
	}
}

// Mover returns the blocking work of a job.
type Mover func(
	job *messages.JobRow, from *messages.MoverReport, report func(*messages.MoverReport),
) func(context.Context, env.Env) error

// spawnMover implements repair.SpawnMover.
func (t *tree) spawnMover(
	parent *runtime.Context, job *messages.JobRow, from *messages.MoverReport, report func(*messages.MoverReport),
) *actor.PID {
	return t.opt.Runner.Spawn(parent, task.Task{Name: "mover", Run: t.opt.Mover(job, from, report)})
}

func (t *tree) coordinator(term uint64, election *messages.Election) runtime.Producer {
	id := t.data.Dir.Identity()
	opt := t.opt
	cfg := coordinator.Config{
		Generation: id.Generation, Term: term, Fork: id.Fork, Superseded: id.Superseded, Election: election,
		Worker: &messages.WorkerRow{
			Address: t.rt.Address(), DiskType: opt.Worker.DiskType, Dc: opt.Worker.Dc, Rack: opt.Worker.Rack,
			Host: opt.Worker.Host, Hostname: opt.Worker.Hostname, Name: opt.Worker.Name, MetadataOnly: t.metadataOnly,
			Version: opt.Worker.Version, Http: opt.Worker.Http, Incarnation: t.rt.Incarnation(), RaftId: id.RaftID,
			MaxClusterVersion: uint64(opt.Knows),
		},
		Bootstrap: &messages.Bootstrap{
			ClusterId: string(id.ClusterID), ReplicationFactor: opt.ReplicationFactor, Tiers: tier.DefaultRows(),
			ClusterVersion: opt.Knows, IdempotencyKeysPerTenant: opt.IdempotencyKeys, Failover: opt.Failover,
			Settings: opt.Settings, License: opt.License,
		},
		VolumesOpen: opt.VolumesOpen, HashEvery: opt.HashEvery, ReconcileTick: opt.ReportEvery,
		MasterInterval: opt.masterInterval(), Archives: opt.ArchiveEvery > 0, Added: opt.Added,
	}
	return func() runtime.Actor { return coordinator.New(cfg) }
}

func (t *tree) membership(term uint64) runtime.Producer {
	id := t.data.Dir.Identity()
	opt := t.opt
	cfg := membership.Config{
		Generation: id.Generation, Term: term, RaftID: id.RaftID,
		HeartbeatInterval: opt.HeartbeatInterval, BrakeShare: opt.BrakeShare, HandOverAfter: opt.HandOverAfter,
		LicenseKeys: opt.LicenseKeys,
	}
	return func() runtime.Actor { return membership.New(cfg) }
}
