package actors

import (
	"cmp"
	"slices"

	"tiercel/actors/disk"
	"tiercel/actors/raftlog"
	"tiercel/actors/runtime"
	"tiercel/actors/worker"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// contentReserveBytes is the most that a disk without metadata keeps free, for seals, deletions and compaction.
const contentReserveBytes = 16 << 20

// metadataOnly reports whether the data directory takes no volumes: the node is configured with other disks, and the
// data directory has no volume yet. Disks of earlier starts count, so that a start without --disk does not make repair
// fill the data directory. Disks that were added to the running node do not count.
func (d *Data) metadataOnly(given []worker.Mount) bool {
	had := slices.ContainsFunc(d.Dir.Identity().Mounts, func(m datadir.Mount) bool { return !m.Added })
	return (had || len(given) > 0) && len(d.Volumes.States()) == 0
}

func (t *tree) worker() runtime.Actor {
	cfg := worker.Config{
		State: &t.data.Worker, Dir: t.data.Dir, DirPath: t.opt.DataDir, Mounts: t.opt.Disks, Readers: &t.data.Disks,
		DataDir: t.dataDir, Disk: t.contentDisk, Inspect: t.opt.InspectDisk, MountID: t.opt.MountID,
		CheckDisk: t.data.checkCommitMark, MayCheckDisks: func() bool { return t.data.wal.Load() != nil },
	}
	// The worker warns if a disk shares DirDevice. That matters only if the data directory holds volumes, too.
	if !t.metadataOnly {
		cfg.DirDevice = t.opt.DataDevice
	}
	return worker.New(cfg)
}

// diskConfig returns the settings that all disks share.
func (t *tree) diskConfig() disk.Config {
	return disk.Config{
		CoordinatorPath: messages.CoordinatorPath, RepairPath: messages.RepairPath, WorkerPath: messages.WorkerPath,
		MaxVolumeBytes: t.opt.MaxVolumeBytes, ReportEvery: t.opt.ReportEvery, AppendTimeout: t.opt.AppendTimeout,
		Budget: &t.diskBudget, Epoch: t.data.Dir.Identity().HighestEpoch, HeartbeatInterval: t.opt.HeartbeatInterval,
	}
}

// dataDir returns the disk actor of the data directory. It exists even if that takes no volumes, because its reports
// carry the room for metadata and the notices of the node.
func (t *tree) dataDir() runtime.Actor {
	c := t.diskConfig()
	dir := t.data.Dir
	opt := t.opt
	c.ID = string(t.rt.Node())
	c.Path = opt.DataDir
	c.Attachment = t.rt.Incarnation()
	c.MetadataOnly = t.metadataOnly
	c.Device = runtime.DataDevice(t.rt)
	c.FS = t.rt.FS()
	c.Volumes = t.data.Volumes
	c.DiskType = opt.Worker.DiskType
	c.FileSystem = opt.FileSystem
	c.DiskBusy = opt.DiskBusy
	c.CapacityBytes = opt.CapacityBytes
	c.ReserveBytes = opt.ReserveBytes
	c.KeepBallast = dir.KeepBallast
	c.RaiseEpoch = dir.RaiseEpoch
	c.Notices = t.notices
	c.TokenFile = opt.TokenFile
	// Predecessor is the former id of a node that a takeover has left behind. Its volumes are still here.
	c.Inherited = dir.Identity().Predecessor != ""
	c.NodeEpoch = func() model.Epoch { return dir.Identity().HighestEpoch }
	return disk.New(c)
}

// contentDisk returns the actor of a disk other than the data directory.
func (t *tree) contentDisk(o worker.Opened) runtime.Actor {
	c := t.diskConfig()
	file := o.Disk.Identity()
	c.ID = file.DiskID
	c.Path = o.Path
	c.Attachment = o.Attachment
	c.Inherited = file.AdoptedFrom != ""
	dir := t.data.Dir
	c.Marks = func() (datadir.LogMark, datadir.CommitMark) { return dir.LogMark(), dir.CommitMark() }
	c.Device = o.Device
	c.FS = o.Disk.FS
	c.Volumes = o.Volumes
	c.DiskType = cmp.Or(o.DiskType, o.Hardware.DiskType, t.opt.Worker.DiskType)
	c.FileSystem = o.Hardware.FileSystem
	c.DiskBusy = o.Hardware.Busy
	c.CapacityBytes = o.CapacityBytes
	c.ReserveBytes = min(t.opt.ReserveBytes, contentReserveBytes)
	// The disk shares the file system of the data directory, and no capacity keeps it from filling that.
	if c.FileSystem != "" && c.FileSystem == t.opt.FileSystem && c.CapacityBytes == 0 {
		c.ReserveBytes = t.opt.ReserveBytes // its content must leave room for the log
	}
	c.RaiseEpoch = o.Disk.RaiseEpoch
	c.RaiseNodeEpoch = t.data.Dir.RaiseEpoch
	// The higher of the node's and the disk's epoch applies. A failing disk stores new epochs only in the data
	// directory, and a new data directory lacks those that its disks have seen.
	if c.Epoch.Less(file.HighestEpoch) {
		c.Epoch = file.HighestEpoch
	}
	return disk.New(c)
}

// checkCommitMark rejects a disk whose commit mark the log lacks. Voters that could not read their disks may have
// elected a master with a catalog that was rolled back. It would quarantine the disk's newer volumes, to which
// compaction may have moved older files. If the log is merely behind, a later attempt succeeds. It blocks.
func (d *Data) checkCommitMark(fs vfs.FS) error {
	mark := datadir.ReadCommitMark(fs, d.Dir.Identity())
	var starts []*messages.TermStart
	if known := d.termStarts.Load(); known != nil {
		starts = *known
	}
	if log := d.wal.Load(); mark.Index == 0 || (log != nil && raftlog.HasMark(log, starts, mark)) {
		return nil
	}
	return model.Errorf(model.CodeConflict, "open disk", "the disk is newer than this node's log, which lacks entry "+
		"%d. If that lasts, the data directory was rolled back: stop all nodes, and run 'tiercel recover "+
		"--discard-log' with all disks mounted. Do not replace the disk, which may have the only copies",
		mark.Index)
}
