package catalog_test

import (
	"cmp"
	"fmt"
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file has the random commands for volumes, workers, jobs and the cluster row.

// node returns a worker that has not left.
func (s *randomSite) node() string {
	nodes, _ := s.c.Workers()
	return cmp.Or(oneOf(s, slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		return s.worker(node).State == messages.WorkerState_LEFT
	})...), "n-1")
}

func (s *randomSite) register(node string) {
	label := decimal(s.index)
	s.send(&messages.RegisterWorker{Node: node, Worker: &messages.WorkerRow{
		Address: label, DiskType: "ssd", Dc: oneOf(s, "east", "west"), Rack: label, Host: node, Version: label,
		Incarnation: s.index, RaftId: oneOf(s, 0, s.index), MaxClusterVersion: nextVersion, Http: label, Name: label,
		Hostname: label,
	}})
}

// openVolume returns an open volume of a tier, and creates one if necessary.
func (s *randomSite) openVolume(tier uint32) uint64 {
	for _, v := range s.c.Volumes() {
		if v.Tier == tier && v.State == messages.VolumeState_OPEN {
			return v.Id
		}
	}
	for {
		members := []string{s.node(), s.node(), s.node()}[s.some(3):]
		create := &messages.CreateVolume{Tier: tier, Members: members, Decision: "best", Large: len(members) > 1}
		create.Widest = create.Large && tier == 1
		if tier == 2 && len(members) == 3 {
			create.Erasure = uint32(model.SchemeOf(2, 1))
		}
		if res := s.send(create); res.Code == "" {
			return res.Id
		}
	}
}

func (s *randomSite) volumes() {
	s.openVolume(1)
	v := oneOf(s, s.c.Volumes()...)
	id, generation, end := v.Id, v.Generation, oneOf(s, v.CommittedEnd, v.CommittedEnd+200, v.CommittedEnd*9/10)
	member, digest := cmp.Or(oneOf(s, v.Members...), &messages.VolumeMember{}), []byte("digest")
	node, replica := member.Disk, member.ReplicaGen
	switch n := s.some(10); {
	case v.State == messages.VolumeState_OPEN && n > 5:
		s.send(&messages.ReopenVolume{Volume: id, Generation: generation, RecoveredEnd: end})
	case v.State == messages.VolumeState_OPEN || n == 0:
		s.send(&messages.SealVolume{
			Volume: id, Generation: generation, SurvivorEnd: end, Digest: digest, Intact: []string{node, s.node()},
			Fenced: []*messages.FencedCopy{{Disk: node, End: end}, {Disk: s.node(), End: end}},
		})
	case v.Recovered && s.oneIn(2):
		s.adopt(v, member)
	case len(v.Lost) > 0 && n > 7:
		s.send(&messages.ExtendVolume{Volume: id, Generation: generation, Disk: v.Lost[0].Disk, End: end})
	case n < 3:
		s.send(&messages.VerifyMember{
			Volume: id, Generation: generation, Disk: node, ReplicaGen: replica, Digest: digest, End: v.SealedEnd,
		})
	case n == 3:
		s.send(&messages.MarkDamaged{Volume: id, Generation: generation, Disk: node, ReplicaGen: replica})
	case n == 4:
		s.send(&messages.TruncateVolume{
			Volume: id, Generation: generation, Disk: node, ReplicaGen: replica, End: end, Outdated: s.index%2 == 0,
		})
	case n < 8:
		m := s.change(id, []string{s.node()}[s.some(2):], oneOf(s, "", node)).GetChangeMembers()
		m.Job = oneOf[uint64](s, 1, 1, 2)
		added := s.send(m)
		if s.oneIn(2) {
			s.send(verify(id, oneOf(s, m.Add...), added.Id, string(digest)).GetVerifyMember())
		}
	default:
		s.compact(v)
	}
}

func (s *randomSite) compact(v *messages.VolumeRow) {
	if s.send(&messages.RetireVolume{Volume: v.Id, Generation: v.Generation, Merge: s.index%2 == 0}).Code != "" {
		return
	}
	records, _ := s.c.LiveRecords([]uint64{v.Id}, "", 8)
	for _, r := range records {
		to := s.extent(s.openVolume(v.Tier), r.Extent.BodyBytes)
		to.Encoding = r.Extent.Encoding
		s.send(&messages.MoveRecord{From: r.Extent, To: to})
	}
	s.send(&messages.DropVolume{Volume: v.Id, Generation: v.Generation})
}

// adopt sends one of the commands that follow a recovery.
func (s *randomSite) adopt(v *messages.VolumeRow, member *messages.VolumeMember) {
	switch s.some(4) {
	case 0:
		s.send(&messages.AdoptCopy{
			Volume: v.Id, Generation: v.Generation, Disk: s.node(), CopyGeneration: v.Generation + s.some(2),
			ReplicaGen: oneOf(s, 1000+s.index, s.c.Cluster().NextReplicaGen),
		})
	case 1:
		s.send(&messages.MarkScanned{Volume: v.Id, From: oneOf(s, 0, v.SealedEnd/2), Below: v.SealedEnd})
	default:
		s.send(&messages.AdoptVolume{
			Volume: oneOf(s, v.Id, v.Id, v.Id+1000), Tier: v.Tier, Generation: v.Generation,
			End:    v.SealedEnd + 300*s.some(2),
			Copies: []*messages.MemberRef{{Disk: member.Disk, ReplicaGen: oneOf(s, member.ReplicaGen, 1000+s.index)}},
		})
		file := s.attributes(model.LostFoundDir + decimal(s.index))
		file.Tier, file.Lock = v.Tier, nil
		s.send(&messages.PutFile{File: file, FoundFor: new(s.path()), Extents: []*messages.Extent{{
			Volume: v.Id, Generation: v.Generation, Offset: v.SealedEnd, RecordBytes: 300, BodyBytes: file.SizeBytes,
		}}})
	}
}

// disks changes a disk of a worker, and may use, drain, remove or forget it.
func (s *randomSite) disks(node string) {
	disk := node + "." + decimal(s.some(3))
	s.send(&messages.ChangeDisks{Node: node, Disks: []*messages.DiskRow{{
		Id: disk, Path: decimal(s.index), DiskType: "hdd", State: messages.DiskState(s.some(4)), Cause: "a test",
		Unreadable: s.oneIn(2),
	}}})
	s.send(&messages.CreateJob{Kind: messages.JobKind_DRAIN, Subject: disk, OneDisk: true})
	switch s.some(4) {
	case 0:
		s.send(&messages.CreateVolume{Tier: 3, Members: []string{disk}})
	case 1:
		s.send(&messages.SetDraining{Node: node, Disk: disk})
	case 2:
		s.send(&messages.RemoveWorker{Node: node, Disk: disk, Forced: s.oneIn(2)})
	default:
		s.send(&messages.ChangeDisks{Node: node, Forget: []string{disk}})
	}
}

func (s *randomSite) workers() {
	node, job := s.node(), oneOf(s, s.c.Jobs()...).GetId()
	switch n := s.some(32); {
	case n == 0:
		s.send(&messages.RegisterWorker{Node: node, Worker: &messages.WorkerRow{
			Incarnation: s.index, MaxClusterVersion: nextVersion, Dc: s.worker(node).Dc, MetadataOnly: true,
		}})
		s.send(&messages.RemoveWorker{Node: node, Forced: !s.oneIn(3)})
		s.register(fmt.Sprint("n-", s.index))
	case n == 1:
		s.send(&messages.RaiseGeneration{
			Generation: s.c.Cluster().Generation + 1, Fork: decimal(s.index), Node: s.node(),
			Superseded: []uint64{s.worker(node).RaftId},
		})
		s.register(fmt.Sprint("n-", s.index))
	case n < 6:
		s.register(node)
	case n < 11:
		to := messages.WorkerState(max(1, s.some(5)))
		s.send(&messages.ChangeWorkerState{Node: node, From: s.worker(node).State, To: to, Missed: 3, Cause: "silent"})
	case n < 14:
		s.send(&messages.OpenSession{Node: node, Incarnation: s.worker(node).Incarnation})
	case n < 17:
		s.disks(node)
		s.send(&messages.SetDraining{Node: node, Draining: s.oneIn(2)})
		s.send(&messages.SetMaintenance{Host: node, Name: node, DurationMs: int64(s.index % 3)})
	case n < 19:
		s.send(&messages.CreateJob{Kind: messages.JobKind_REWRITE})
	case n < 23:
		s.send(&messages.CreateJob{
			Kind: oneOf(s, messages.JobKind_DRAIN, messages.JobKind_ADAPT), Subject: node, Tier: uint32(s.some(2)),
			Cause: decimal(s.index), TotalBytes: s.index, TotalItems: s.index, BytesPerSecond: s.some(3),
		})
	case n < 28:
		m := updateJob(job, s.index, s.index).GetUpdateJob()
		m.TotalItems, m.DoneItems, m.Quarantined = s.index, s.index, []*messages.JobQuarantine{{Volume: 1}}
		m.Walk = &messages.JobWalk{Cursor: decimal(s.index)}
		s.send(m)
	default:
		s.send(&messages.ChangeJobState{Id: job, To: messages.JobState(1 + s.some(5)), Cause: "an operator"})
	}
}

func (s *randomSite) settings() *messages.Settings {
	return setSettings(0, func(m *messages.Settings) {
		m.QuotaCountsCopies, m.UploadExpirySeconds, m.BackupKeepSeconds = s.oneIn(2), 30*s.some(3), 30
		m.ErasureMinBytes = s.index % 20
	}).GetSetSettings().Settings
}

func (s *randomSite) operator() {
	cluster := s.c.Cluster()
	usage, _ := s.c.Tenant(s.tenant)
	switch s.some(16) {
	case 0:
		s.send(&messages.SetQuota{Tenant: s.tenant, LimitBytes: usage.GetUsedBytes() + oneOf[int64](s, 900, 1e6, 1e7)})
	case 1:
		s.send(&messages.RemoveQuota{Tenant: s.tenant})
		s.rewrite()
	case 2, 3:
		s.send(&messages.SetFileLimit{
			Tenant: s.tenant, Remove: s.oneIn(2), Files: usage.GetFiles() + oneOf[int64](s, 3, 1e3, 1e4),
		})
	case 4:
		s.send(&messages.SetSettings{Settings: s.settings()})
	case 5:
		tier := oneOf(s, bootstrap().GetBootstrap().Tiers...)
		tier.Copies, tier.MinCopies, tier.DiskPreference = uint32(s.some(3)), 1, "ssd"
		s.send(&messages.SetTier{Tier: tier})
	case 6:
		s.send(&messages.SetStormBrake{Brake: &messages.StormBrake{Engaged: s.oneIn(2), Reason: "many are missing"}})
	case 7:
		s.send(&messages.KeepMaster{Node: s.node()})
	case 8, 9:
		s.send(&messages.MasterStarted{Node: s.node(), Term: cluster.Term + 1, Skip: s.some(3)})
	case 10:
		s.send(&messages.CheckStateHash{AtIndex: s.index, Hash: s.c.StateHash()})
		s.send(&messages.RaiseVersion{Version: nextVersion})
	case 11: // a short time without a licence
		if s.oneIn(2) {
			s.send(setLicense("free", 1, 1<<40).GetSetLicense())
		}
		s.send(&messages.NoteLicenseTime{AtUnixMs: 1 << 41})
		s.register(s.node())
		s.send(&messages.CreateVolume{Tier: 1, Members: []string{s.node()}})
		s.volumes()
		s.workers()
		if s.oneIn(2) {
			s.send(&messages.NoteLicenseTime{AtUnixMs: 2})
		}
		renewed := setLicense("enterprise", 1, 1<<40).GetSetLicense()
		renewed.License.IssuedUnixMs = int64(s.index)
		s.send(renewed)
	case 12:
		if s.oneIn(2) {
			s.send(&messages.RecoverCatalog{Generation: cluster.Generation + 1, Fork: "fork", Founder: "n-0"})
		}
	default:
		id := oneOf(s, 0, oneOf(s, cluster.Pins...).GetId())
		s.send(&messages.SetPin{Id: id, Snapshot: oneOf(s, 0, id), Release: s.oneIn(4)})
	}
}
