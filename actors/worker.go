package actors

import (
	"tiercel/actors/disk"
	"tiercel/actors/runtime"
	"tiercel/actors/worker"
	"tiercel/messages"
)

func (t *tree) worker() runtime.Actor { return worker.New(worker.Config{DataDir: t.dataDir}) }

func (t *tree) dataDir() runtime.Actor {
	data, opt := t.data, t.opt
	return disk.New(disk.Config{
		ID: string(t.rt.Node()), Device: runtime.DataDevice(t.rt), FS: t.rt.FS(), Volumes: data.Volumes,
		CoordinatorPath: messages.CoordinatorPath, RepairPath: messages.RepairPath, WorkerPath: messages.WorkerPath,
		DiskType: opt.Worker.DiskType, MaxVolumeBytes: opt.MaxVolumeBytes,
		ReserveBytes: opt.ReserveBytes, CapacityBytes: opt.CapacityBytes, FileSystem: opt.FileSystem,
		ReportEvery: opt.ReportEvery, KeepBallast: data.Dir.KeepBallast,
		DiskBusy: opt.DiskBusy, AppendTimeout: opt.AppendTimeout, Epoch: data.Dir.Identity().HighestEpoch,
		RaiseEpoch: data.Dir.RaiseEpoch, Notices: t.notices, TokenFile: opt.TokenFile,
	})
}
