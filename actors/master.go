package actors

import (
	"path"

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
		jobs := repair.Config{
			Generation: generation, Term: term, Path: RepairPath, MasterPath: MasterPath, CatalogPath: CatalogPath,
			CoordinatorPath: CoordinatorPath, WorkerPath: WorkerPath, ReconcileTick: t.opt.ReportEvery,
			PlacementPath: PlacementPath,
		}
		children := []master.Child{
			child(PlacementPath, func() runtime.Actor { // first, so that no request to it is lost
				return placement.New(placement.Config{MembershipPath: MembershipPath, CompareEvery: t.opt.ReportEvery})
			}),
			child(CoordinatorPath, t.coordinator(term, election)),
			child(MembershipPath, t.membership(term)),
			child(RepairPath, func() runtime.Actor { return repair.New(jobs) }),
			child(QuotasPath, func() runtime.Actor {
				return quotas.New(quotas.Config{CatalogPath: CatalogPath, CoordinatorPath: CoordinatorPath})
			}),
			child(CompactionPath, func() runtime.Actor {
				return compaction.New(compaction.Config{
					Generation: generation, Term: term, CatalogPath: CatalogPath, CoordinatorPath: CoordinatorPath,
					WorkerPath: WorkerPath, RepairPath: RepairPath, GatewayPath: GatewayPath, VolumePath: volumePath,
					PlacementPath: PlacementPath,
				})
			}),
			child(ArchivePath, func() runtime.Actor {
				return archive.New(archive.Config{
					Generation: generation, Term: term, ClusterID: string(t.data.Dir.Identity().ClusterID),
					LogPath: LogPath, CatalogPath: CatalogPath, CoordinatorPath: CoordinatorPath,
					VolumePath: volumePath, Every: t.opt.ArchiveEvery, CheckpointAfter: t.opt.CheckpointAfter,
				})
			}),
		}
		if drive := t.opt.DriveLink; drive != nil {
			children = append(children, child(LinkPath, func() runtime.Actor { return link.New(GatewayPath, drive) }))
		}
		return master.New(children, repair.NewSupervisor(jobs))
	}
}

func (t *tree) coordinator(term uint64, election *messages.Election) runtime.Producer {
	id, opt := t.data.Dir.Identity(), t.opt
	cfg := coordinator.Config{
		Generation: id.Generation, Term: term, Fork: id.Fork, Superseded: id.Superseded, Election: election,
		Worker: &messages.WorkerRow{
			Address: t.rt.Address(), DiskType: opt.Worker.DiskType, Dc: opt.Worker.Dc, Rack: opt.Worker.Rack,
			Host: opt.Worker.Host, Name: opt.Worker.Name,
			Version: opt.Worker.Version, Http: opt.Worker.Http, Incarnation: t.rt.Incarnation(), RaftId: id.RaftID,
			MaxClusterVersion: uint64(opt.Knows),
		},
		LogPath: LogPath, CatalogPath: CatalogPath, WorkerPath: WorkerPath, MemberPath: MemberPath,
		MembershipPath: MembershipPath, RepairPath: RepairPath, PlacementPath: PlacementPath, ArchivePath: ArchivePath,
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
		LogPath: LogPath, CatalogPath: CatalogPath, MemberPath: MemberPath, CoordinatorPath: CoordinatorPath,
		HeartbeatInterval: opt.HeartbeatInterval, BrakeShare: opt.BrakeShare, HandOverAfter: opt.HandOverAfter,
		LicenseKeys: opt.LicenseKeys, PlacementPath: PlacementPath,
	}
	return func() runtime.Actor { return membership.New(cfg) }
}
