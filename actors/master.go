package actors

import (
	"path"

	"tiercel/actors/master"
	"tiercel/actors/master/archive"
	"tiercel/actors/master/compaction"
	"tiercel/actors/master/coordinator"
	"tiercel/actors/master/membership"
	"tiercel/actors/master/quotas"
	"tiercel/actors/master/repair"
	"tiercel/actors/runtime"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// master makes the tree of one epoch.
func (t *tree) master(term uint64, election *messages.Election) runtime.Producer {
	return func() runtime.Actor {
		generation := t.data.Dir.Identity().Generation
		child := func(at string, p runtime.Producer) master.Child {
			return master.Child{Name: path.Base(at), Producer: p}
		}
		return master.New([]master.Child{
			child(coordinatorPath, t.coordinator(term, election)),
			child(membershipPath, t.membership(term)),
			child(repairPath, func() runtime.Actor {
				return repair.New(repair.Config{
					Generation: generation, Term: term, CatalogPath: catalogPath, CoordinatorPath: coordinatorPath,
					WorkerPath: WorkerPath, ReconcileTick: t.opt.ReportEvery,
				})
			}),
			child(quotasPath, func() runtime.Actor {
				return quotas.New(quotas.Config{CatalogPath: catalogPath, CoordinatorPath: coordinatorPath})
			}),
			child(compactionPath, func() runtime.Actor {
				return compaction.New(compaction.Config{
					Generation: generation, Term: term, CatalogPath: catalogPath, CoordinatorPath: coordinatorPath,
					WorkerPath: WorkerPath, RepairPath: repairPath, VolumePath: volumePath,
				})
			}),
			child(archivePath, func() runtime.Actor {
				return archive.New(archive.Config{
					Generation: generation, Term: term, ClusterID: string(t.data.Dir.Identity().ClusterID),
					LogPath: logPath, CatalogPath: catalogPath, CoordinatorPath: coordinatorPath,
					VolumePath: volumePath, Every: t.opt.ArchiveEvery, CheckpointAfter: t.opt.CheckpointAfter,
				})
			}),
		})
	}
}

func (t *tree) coordinator(term uint64, election *messages.Election) runtime.Producer {
	id, opt := t.data.Dir.Identity(), t.opt
	cfg := coordinator.Config{
		Generation: id.Generation, Term: term, Fork: id.Fork, Superseded: id.Superseded, Election: election,
		Worker: &messages.WorkerRow{
			Address: t.rt.Address(), DiskType: opt.Worker.DiskType, Dc: opt.Worker.Dc, Rack: opt.Worker.Rack,
			Host:    opt.Worker.Host,
			Version: opt.Worker.Version, Http: opt.Worker.Http, Incarnation: t.rt.Incarnation(), RaftId: id.RaftID,
			MaxClusterVersion: uint64(opt.Knows),
		},
		LogPath: logPath, CatalogPath: catalogPath, WorkerPath: WorkerPath, MemberPath: memberPath,
		MembershipPath: membershipPath, RepairPath: repairPath, CompactionPath: compactionPath,
		ArchivePath: archivePath,
		Bootstrap: &messages.Bootstrap{
			ClusterId: string(id.ClusterID), ReplicationFactor: opt.ReplicationFactor, Tiers: tier.DefaultRows(),
			ClusterVersion: opt.Knows, IdempotencyKeysPerTenant: opt.IdempotencyKeys, Failover: opt.Failover,
			Settings: opt.Settings, License: opt.License,
		},
		VolumesOpen: opt.VolumesOpen, HashEvery: opt.HashEvery, ReconcileTick: opt.ReportEvery,
		MasterInterval: opt.masterInterval(), Archives: opt.ArchiveEvery > 0,
	}
	return func() runtime.Actor { return coordinator.New(cfg) }
}

func (t *tree) membership(term uint64) runtime.Producer {
	id, opt := t.data.Dir.Identity(), t.opt
	cfg := membership.Config{
		Generation: id.Generation, Term: term, RaftID: id.RaftID,
		LogPath: logPath, CatalogPath: catalogPath, MemberPath: memberPath, CoordinatorPath: coordinatorPath,
		HeartbeatInterval: opt.HeartbeatInterval, BrakeShare: opt.BrakeShare, HandOverAfter: opt.HandOverAfter,
		LicenseKeys: opt.LicenseKeys,
	}
	return func() runtime.Actor { return membership.New(cfg) }
}
