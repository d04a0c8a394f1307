package repair

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/master/placement"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
)

// repairRig is repair with workers that remember their orders.
type repairRig struct {
	*mastertest.Rig
	cfg     Config
	orders  map[string][]proto.Message
	copies  map[string][]*messages.VolumeReport // what workers report
	grants  []grantAt
	ordered map[string]string         // by worker: path of the actor that sent the newest order
	lost    []*messages.ChangeMembers // that never came to the log; nil: all do
}

type grantAt struct {
	at    time.Duration
	bytes uint64
	err   string
}

func newRepairRig(t *testing.T, workers int) *repairRig {
	y := &repairRig{
		Rig: mastertest.New(t, workers), orders: make(map[string][]proto.Message),
		copies: make(map[string][]*messages.VolumeReport), ordered: make(map[string]string),
	}
	y.cfg = Config{
		Term: mastertest.Term, Generation: mastertest.Generation,
		ReconcileTick: time.Second,
	}
	y.Status.Cluster.Settings = &messages.Settings{}
	y.Status.Cluster.NextVolume, y.Status.Cluster.NextReplicaGen = 100, 1000
	for _, node := range y.Status.WorkerNodes {
		if node != "m" {
			y.Spawn(node, messages.DiskPath(node), func(ctx *runtime.Context, msg any) { y.worker(ctx, node, msg) })
		}
	}
	y.Spawn("m", messages.CoordinatorPath, y.commits)
	y.Start("m", messages.PlacementPath, func() runtime.Actor {
		return placement.New(placement.Config{CompareEvery: time.Second})
	})
	master := y.World.Node("m").Runtime().(runtime.Host)
	master.System().Root.Send(master.Local(messages.PlacementPath),
		&messages.ScoreDisks{Round: &messages.VolumeRound{Status: y.Status}})
	y.Start("m", messages.MasterPath, func() runtime.Actor { return NewSupervisor(y.cfg) })
	y.Start("m", messages.RepairPath, func() runtime.Actor { return New(y.cfg) })
	for _, node := range y.Status.WorkerNodes {
		y.send(node, &messages.CapacityReport{
			Disk: node, TotalBytes: 1 << 40, FreeBytes: 1 << 39, AcceptsWrites: true, WritableBytes: 1 << 39,
		})
	}
	return y
}

// commits does to the rows what apply would.
func (y *repairRig) commits(ctx *runtime.Context, msg any) {
	if m, ok := msg.(*messages.Commit); ok {
		for _, cmd := range m.Commands {
			if change := cmd.GetChangeMembers(); change != nil && y.lost != nil {
				y.lost = append(y.lost, change)
				return
			}
			mark := cmd.GetMarkDamaged()
			for _, row := range y.Status.Volumes {
				if member := row.MemberOn(mark.GetDisk()); member != nil && row.Id == mark.Volume {
					member.Verified, member.Damaged = false, true
				}
			}
		}
	}
	y.Coordinator(ctx, msg)
}

func (y *repairRig) worker(ctx *runtime.Context, node string, msg any) {
	switch m := msg.(type) {
	case *messages.ReportVolumes:
		ctx.SendBulk(ctx.Sender(), &messages.ReportVolumesReply{
			Header: messages.ReplyHeader(m.Header), Disk: node, Volumes: y.copies[node],
		})
	case *messages.SettleVolume, *messages.VerifyCopy, *messages.DropCopy:
		y.orders[node] = append(y.orders[node], m.(proto.Message))
		y.ordered[node] = ctx.Sender().Id
	case *messages.BandwidthGranted:
		y.grants = append(y.grants, grantAt{y.World.Elapsed(), m.Bytes, m.Error.GetCode()})
	}
}

// send sends something as a worker: a disk report to placement, all else to repair.
func (y *repairRig) send(node string, msg proto.Message) {
	if node == "m" {
		return
	}
	host := y.World.Node(model.NodeID(node)).Runtime().(runtime.Host)
	to := messages.RepairPath
	switch msg.(type) {
	case *messages.CapacityReport:
		to = messages.PlacementPath
	case *messages.SettleVolumeReply, *messages.VerifyCopyReply:
		to = cmp.Or(y.ordered[node], to)
	}
	host.System().Root.RequestWithCustomSender(host.Peer("m", to), msg, host.Local(messages.DiskPath(node)))
}

// sealed adds a sealed volume of tier 1 with whole copies on nodes.
func (y *repairRig) sealed(id uint64, nodes ...string) *messages.VolumeRow {
	row := &messages.VolumeRow{
		Id: id, Tier: 1, State: messages.VolumeState_SEALED, Generation: 1, SealedEnd: 1000, CommittedEnd: 1000,
		LiveBytes: 900, Digest: []byte("d"),
	}
	for i, node := range nodes {
		row.Members = append(row.Members, &messages.VolumeMember{
			Disk: node, ReplicaGen: 10*id + uint64(i), Verified: true,
		})
		y.copies[node] = append(y.copies[node], &messages.VolumeReport{
			Volume: id, Tier: 1, Generation: 1, ReplicaGen: 10*id + uint64(i), End: 1000, Watermark: 1000, Sealed: true,
		})
	}
	y.Status.Volumes = append(y.Status.Volumes, row)
	return row
}

// keepReporting lets every worker tell of its disk once a second, as real ones do.
func (y *repairRig) keepReporting() {
	y.World.At(time.Second, func() {
		for _, node := range y.Status.WorkerNodes {
			y.send(node, &messages.CapacityReport{
				Disk: node, TotalBytes: 1 << 40, FreeBytes: 1 << 39, AcceptsWrites: true, WritableBytes: 1 << 39,
			})
		}
		y.keepReporting()
	})
}

func dropped(orders []proto.Message) (out []*messages.DropCopy) {
	for _, o := range orders {
		if d, ok := o.(*messages.DropCopy); ok {
			out = append(out, d)
		}
	}
	return out
}

func TestRepair_DeletesExactlyTheCopiesThatNoRowNames(t *testing.T) {
	y := newRepairRig(t, 3)
	y.sealed(1, "w-1", "w-2", "w-3")
	y.copies["w-1"] = append(y.copies["w-1"],
		&messages.VolumeReport{Volume: 2, Generation: 1, ReplicaGen: 77, End: 500, Sealed: true}, // dropped long ago
		// of nobody's numbers
		&messages.VolumeReport{Volume: 500, Generation: 1, ReplicaGen: 78, End: 500, Sealed: true},
	)
	y.World.Run(5 * time.Second)
	got := dropped(y.orders["w-1"])
	require.Len(t, got, 2)
	assert.True(t, proto.Equal(&messages.DropCopy{
		Header: got[0].Header, Volume: 2, ReplicaGen: 77, Cause: "its volume was dropped",
	}, got[0]))
	assert.EqualValues(t, 500, got[1].Volume)
	assert.True(t, got[1].SetAside, "what was never made here may be somebody's: it is kept")
	assert.Equal(t, y.cfg.Term, got[0].Header.EpochTerm)
	assert.Empty(t, dropped(y.orders["w-2"]))
}

func TestRepair_ACopyThatAppearsWhileItIsAskedIsNotDeleted(t *testing.T) {
	y := newRepairRig(t, 3)
	y.sealed(1, "w-1", "w-2")
	// The worker reports a copy whose membership the newest rows have and older ones had not.
	y.copies["w-3"] = []*messages.VolumeReport{{Volume: 1, Generation: 1, ReplicaGen: 999, End: 1000, Sealed: true}}
	y.World.At(1, func() {
		y.Status.Volumes[0].Members = append(y.Status.Volumes[0].Members,
			&messages.VolumeMember{Disk: "w-3", ReplicaGen: 999})
	})
	y.World.Run(5 * time.Second)
	assert.Empty(t, dropped(y.orders["w-3"]))
}

func TestRepair_DoesNothingOnRowsOfAnotherMaster(t *testing.T) {
	y := newRepairRig(t, 3)
	y.Status.Cluster.Term = 6 // this master's start is not in the log yet
	y.copies["w-1"] = []*messages.VolumeReport{{Volume: 2, Generation: 1, ReplicaGen: 77, End: 500}}
	y.World.Run(5 * time.Second)
	assert.Empty(t, y.orders)
	assert.Empty(t, y.Logged)
}

func TestRepair_MissingShortAndUnsealedCopiesAreMarkedDamaged(t *testing.T) {
	y := newRepairRig(t, 3)
	y.sealed(1, "w-1", "w-2", "w-3")
	y.sealed(2, "w-1", "w-2", "w-3")
	y.keepReporting()
	y.copies["w-1"] = y.copies["w-1"][:1]
	y.copies["w-2"][1].End = 400
	y.copies["w-3"][0].Sealed = false
	y.World.Run(40 * time.Second) // one change of a volume at a time; the next sweep says the rest
	var marked []string
	for _, cmd := range y.Logged {
		if m := cmd.GetMarkDamaged(); m != nil {
			marked = append(marked, m.Disk+" "+m.Cause)
		}
	}
	slices.Sort(marked)
	assert.Equal(t, []string{
		"w-1 its file is gone", "w-2 it has 400 of 1000 bytes", "w-3 its files are older than its seal",
	}, slices.Compact(marked))
}

// Found by a seed: the job finished while a worker with one of its copies was offline. The worker then requested
// bandwidth forever.
func TestRepair_GrantsBytesOfAJobThatIsDoneButNotOfOneThatWasCancelled(t *testing.T) {
	y := newRepairRig(t, 3)
	y.Status.Jobs = []*messages.JobRow{
		{Id: 5, Kind: messages.JobKind_REPAIR, Subject: "a", State: messages.JobState_DONE},
		{Id: 6, Kind: messages.JobKind_REPAIR, Subject: "b", State: messages.JobState_CANCELLED},
	}
	y.World.Run(time.Second)
	y.send("w-1", &messages.AskBandwidth{Header: &messages.Header{Request: 1}, Job: 5, Bytes: 100})
	y.World.Run(time.Second)
	require.Len(t, y.grants, 1)
	assert.EqualValues(t, 100, y.grants[0].bytes)
	y.send("w-1", &messages.AskBandwidth{Header: &messages.Header{Request: 2}, Job: 6, Bytes: 100})
	y.World.Run(time.Second)
	require.Len(t, y.grants, 2)
	assert.Equal(t, "unavailable", y.grants[1].err)
}

// Found by seed 60128: a master that had not heard from any worker yet ended a scrub immediately.
func TestRepair_AScrubWaitsForWorkersThatHaveNotReportedToANewMaster(t *testing.T) {
	y := newRepairRig(t, 3)
	y.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_SCRUB, State: messages.JobState_RUNNING}}
	ended := func() bool {
		return slices.ContainsFunc(y.Logged, func(c *messages.Command) bool {
			return c.GetChangeJobState().GetTo() == messages.JobState_DONE
		})
	}
	y.World.Run(20 * time.Second) // its workers told of themselves once, long ago
	assert.False(t, ended(), "they are healthy, and none has said that it is done")
	for _, w := range y.Status.Workers {
		w.State = messages.WorkerState_UNREACHABLE
	}
	y.World.Run(5 * time.Second)
	assert.True(t, ended(), "offline copies cannot be checked")
}

// Found by a seed: a tier 3 volume whose only disk lost the unsynced end of it was
// ordered to be settled again and again.
func TestRepair_LogsWhatTheOnlyHolderHasLostAndNothingElse(t *testing.T) {
	for _, tc := range []struct {
		name  string
		nodes []string
		reply *messages.SettleVolumeReply
		want  bool
	}{
		{"it is intact and shorter", []string{"w-1"}, &messages.SettleVolumeReply{Intact: true, End: 400}, true},
		{"its copy is damaged: another reading may find more", []string{"w-1"},
			&messages.SettleVolumeReply{End: 400}, false},
		{"another holds it too", []string{"w-1", "w-2"}, &messages.SettleVolumeReply{Intact: true, End: 400}, false},
		{"it has all of it", []string{"w-1"}, &messages.SettleVolumeReply{Intact: true, End: 1000}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			y := newRepairRig(t, 3)
			y.keepReporting()
			row := y.sealed(1, tc.nodes...)
			for _, m := range row.Members {
				m.Verified = false
			}
			y.World.RunUntil(func() bool { return len(y.orders["w-1"]) > 0 }, time.Minute) // idle plans are rare
			require.NotEmpty(t, y.orders["w-1"], "it is told to settle its copy")
			assert.NotZero(t, y.orders["w-1"][0].(*messages.SettleVolume).RowIndex)
			r := tc.reply
			r.Header, r.Volume, r.Disk, r.Generation, r.ReplicaGen = &messages.Header{}, 1, "w-1", 1, 10
			r.Error = &messages.Error{Code: "unavailable", Message: "the copy is not whole"}
			y.send("w-1", r)
			y.World.Run(3 * time.Second)
			var logged []*messages.TruncateVolume
			for _, cmd := range y.Logged {
				if k := cmd.GetTruncateVolume(); k != nil {
					logged = append(logged, k)
				}
			}
			if !tc.want {
				assert.Empty(t, logged)
				return
			}
			require.NotEmpty(t, logged)
			assert.True(t, proto.Equal(&messages.TruncateVolume{
				Volume: 1, Generation: 1, Disk: "w-1", ReplicaGen: 10, End: 400,
			}, logged[0]))
		})
	}
}

// Found by a seed: the follower missed the seal, and the only copy with the uncommitted end was then damaged.
// Compaction waited forever for the follower to become whole, so the committed records kept one copy.
func TestRepair_RecordsTheLengthOfAShortCopyIfTheOtherIsDamaged(t *testing.T) {
	y := newRepairRig(t, 3)
	y.keepReporting()
	row := y.sealed(1, "w-1", "w-2")
	row.Members[0].Verified = false
	row.Members[1].Verified, row.Members[1].Damaged = false, true
	y.World.RunUntil(func() bool { return len(y.orders["w-1"]) > 0 }, time.Minute)
	y.send("w-1", &messages.SettleVolumeReply{
		Header: &messages.Header{}, Volume: 1, Disk: "w-1", Generation: 1, ReplicaGen: 10, Intact: true, End: 400,
		Error: &messages.Error{Code: "unavailable", Message: "the copy is not whole"},
	})
	y.World.Run(3 * time.Second)
	assert.True(t, slices.ContainsFunc(y.Logged, func(c *messages.Command) bool {
		return c.GetTruncateVolume().GetEnd() == 400
	}))
}

func TestRepair_BandwidthStaysWithinTheLimitOfTheClusterAndOfTheJob(t *testing.T) {
	y := newRepairRig(t, 3)
	const limit, own = 1 << 20, 256 << 10
	y.Status.Cluster.Settings.BackgroundBytesPerSecond = limit
	y.Status.Jobs = []*messages.JobRow{
		{Id: 5, Kind: messages.JobKind_SCRUB, Subject: "a", State: messages.JobState_RUNNING},
		{Id: 6, Kind: messages.JobKind_SCRUB, Subject: "b", State: messages.JobState_RUNNING, BytesPerSecond: own},
		{Id: 7, Kind: messages.JobKind_SCRUB, Subject: "c", State: messages.JobState_PAUSED},
	}
	y.World.Run(time.Second)
	began := y.World.Elapsed()
	const piece = 128 << 10
	for i := range uint64(40) {
		y.send("w-1", &messages.AskBandwidth{Header: &messages.Header{Request: 100 + i}, Job: 5, Bytes: piece})
	}
	for i := range uint64(8) {
		y.send("w-2", &messages.AskBandwidth{Header: &messages.Header{Request: 100 + i}, Job: 6, Bytes: piece})
	}
	// Who waits long asks again: that is the same question.
	y.send("w-1", &messages.AskBandwidth{Header: &messages.Header{Request: 139}, Job: 5, Bytes: piece})
	y.send("w-3", &messages.AskBandwidth{Header: &messages.Header{}, Job: 7, Bytes: piece})
	y.World.Run(10 * time.Second)
	require.Len(t, y.grants, 49)
	refused, sum := 0, uint64(0)
	for _, g := range y.grants {
		if g.err != "" {
			refused++
			continue
		}
		sum += g.bytes
		most := float64(limit)*(g.at-began).Seconds() + limit + piece
		assert.LessOrEqual(t, float64(sum), most, "at %v", g.at-began)
	}
	assert.Equal(t, 1, refused, "a paused job gets nothing")
	assert.EqualValues(t, 48*piece, sum)
}

// What is refused because it would have to wait too long is not taken from anybody else.
func TestRepair_BandwidthThatWasRefusedIsThereForOthers(t *testing.T) {
	y := newRepairRig(t, 3)
	const limit, own = 1 << 20, 16 << 10
	y.Status.Cluster.Settings.BackgroundBytesPerSecond = limit
	y.Status.Jobs = []*messages.JobRow{
		{Id: 5, Kind: messages.JobKind_REPAIR, Subject: "a", State: messages.JobState_RUNNING},
		{Id: 6, Kind: messages.JobKind_SCRUB, Subject: "b", State: messages.JobState_RUNNING, BytesPerSecond: own},
	}
	y.World.Run(time.Second)
	ask := func(request, job, bytes uint64) {
		y.send("w-1", &messages.AskBandwidth{Header: &messages.Header{Request: request}, Job: job, Bytes: bytes})
		y.World.Run(100 * time.Millisecond)
	}
	for i := range uint64(50) {
		ask(100+i, 6, 1<<20) // 64 s at the job's own limit
	}
	ask(200, 5, 60<<20) // 60 s at the cluster's
	require.Len(t, y.grants, 51)
	for _, g := range y.grants {
		require.Equal(t, "overloaded", g.err, "nobody waits longer than %v", pace.MaxWait)
	}
	ask(300, 5, 128<<10)
	ask(301, 6, 4<<10)
	y.World.Run(time.Second)
	require.Len(t, y.grants, 53, "repair resumes immediately, as does the job that asked for too much")
	assert.EqualValues(t, 128<<10, y.grants[51].bytes)
	assert.EqualValues(t, 4<<10, y.grants[52].bytes)
}
