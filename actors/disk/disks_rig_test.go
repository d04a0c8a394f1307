package disk

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

const diskA, diskB, diskC = "h.a", "h.b", "h.c"

var pathA = messages.DiskPath(diskA)

// disksRig is a node with three content disks.
type disksRig struct {
	*rig
	a         *sim.Disk
	stores    map[string]*volume.Store
	devices   map[string]*lateDevice
	budget    *Budget
	heartbeat time.Duration // from the next start on
}

func newDisksRig(t *testing.T) *disksRig {
	r := &disksRig{rig: newRig(t, 1), stores: map[string]*volume.Store{}, devices: map[string]*lateDevice{}}
	r.node.Crash(false)
	r.node = r.world.AddNode("h", vfs.NewMemFS(1), 1, r.bootDisks)
	for _, id := range []string{diskC, diskB, diskA} {
		fs := vfs.NewMemFS(1)
		_, err := fs.Create(datadir.IdentityFile(false))
		require.NoError(t, err)
		require.NoError(t, fs.MkdirAll("tmp"))
		r.a = r.node.NewDisk(fs)
		r.node.Mount("/"+id, r.a)
	}
	r.restart()
	return r
}

func (r *disksRig) bootDisks(rt runtime.Runtime) error {
	dir, err := datadir.Open(rt.FS(), strings.NewReader(strings.Repeat("random", 100)), true)
	if r.a == nil || err != nil {
		return err
	}
	r.budget = new(Budget)
	for _, id := range []string{diskA, diskB, diskC} {
		device := &lateDevice{Device: rt.Device("/" + id)}
		r.devices[id] = device
		fs, err := device.Open()
		require.NoError(r.t, err)
		r.stores[id], _, err = volume.Open(fs, volume.Options{})
		require.NoError(r.t, err)
		_, err = rt.SpawnRoot(messages.DiskPath(id), func() runtime.Actor {
			return New(Config{
				ID: id, Device: device, FS: fs, Volumes: r.stores[id], Budget: r.budget, CoordinatorPath: masterPath,
				WorkerPath: "worker", MaxVolumeBytes: 1 << 30, ReportEvery: time.Second, AppendTimeout: time.Second,
				Epoch: dir.Identity().HighestEpoch, RaiseNodeEpoch: dir.RaiseEpoch, HeartbeatInterval: r.heartbeat,
				RaiseEpoch: func(model.Epoch) error { return fs.SyncDir(".") }, RepairPath: "repair",
			})
		})
		require.NoError(r.t, err)
	}
	return r.collectReports(rt)
}

// fill opens a volume on diskA and the followers, and appends records of 100 kB. It returns the last one.
func (r *disksRig) fill(id uint64, tier uint32, records int, followers ...string) (last *messages.Extent) {
	members := append([]string{diskA}, followers...)
	for _, disk := range slices.Backward(members) {
		open := r.opening(1, 0)
		open.Volume, open.Tier, open.Members = id, tier, members
		require.Nil(r.t, ask[*messages.OpenVolumeReply](r.rig, messages.DiskPath(disk), open).Error)
	}
	for range records {
		m := r.appending(1)
		m.Volume, m.Items[0].Body = id, []byte(strings.Repeat("0123456789", 10_000))
		item := ask[*messages.AppendRecordsReply](r.rig, messages.VolumePath(diskA, id, 1), m).Items[0]
		require.Nil(r.t, item.Error)
		last = item.Extent
	}
	return last
}

func (r *disksRig) fenceOn(disk string) *messages.FenceVolumeReply {
	return ask[*messages.FenceVolumeReply](r.rig, messages.DiskPath(disk),
		&messages.FenceVolume{Header: r.header(), Volume: 1, Generation: 1})
}

// copyFromA is an order to fetch volume 1 up to a record.
func (r *disksRig) copyFromA(last *messages.Extent) *messages.SettleVolume {
	return &messages.SettleVolume{
		Header: r.header(), Volume: 1, Tier: 3, Generation: 1, ReplicaGen: 2, SealedEnd: endOf(last),
		Sources: []string{diskA},
	}
}

// reportsOfA runs the world, and returns the reports of diskA from that time. The other disks must stay healthy.
func (r *disksRig) reportsOfA(span time.Duration) (reports []*messages.CapacityReport) {
	r.reports = nil
	r.world.Run(span)
	require.NoError(r.t, r.node.Halted())
	for _, m := range r.reports {
		if m.Capacity.Disk == diskA {
			reports = append(reports, m.Capacity)
		} else {
			require.Empty(r.t, m.Capacity.Failing)
		}
	}
	return reports
}

func (r *disksRig) after(span time.Duration) *messages.CapacityReport {
	reports := r.reportsOfA(span)
	return reports[len(reports)-1]
}

func (r *disksRig) configure(s *messages.Settings) {
	for _, id := range []string{diskA, diskB, diskC} {
		r.send(messages.DiskPath(id), &messages.SettingsChanged{Settings: s})
	}
}
