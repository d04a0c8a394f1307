package compaction

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

// dump is a compactor whose surroundings are played: a catalog with a retiring volume
// 1 that holds `left` extents, a volume 9 that takes them, workers, repair.
type dump struct {
	*mastertest.Rig
	cfg       Config
	left      []*messages.NamedExtent
	budget    pace.Budget
	asked     []*messages.AskBandwidth
	grant     bool     // grant bandwidth immediately
	reads     []uint64 // positions, in order
	under     int      // reads and appends that were begun and not committed
	most      int
	lagging   int  // reports of a follower that say no before one says yes
	fenced    bool // those reports say that the copy takes no more records
	reports   int
	end       uint64
	readFails bool
	appendFor time.Duration // how long the primary takes for an append
	appends   int
	copiers   []string // workers that got the orders
	walks     int
	checks    int
	deleted   []string // copies that workers were told to delete

	badRecords uint64        // at the start of the volume
	failAfter  time.Duration // how long a read takes that fails

	// onPins may change the reply of a gateway, and reports whether it is sent.
	onPins func(*messages.ListPinsReply) bool
	// refused has the moves that got no volume. All get one if it is nil.
	refused map[uint64]bool
	// report is the capacity of each disk; nil: unknown.
	report *messages.CapacityReport
}

func newDump(t *testing.T, extents int) *dump {
	d := &dump{Rig: mastertest.New(t, 2), grant: true}
	d.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_COMPACTION, State: messages.JobState_RUNNING}}
	d.cfg = Config{
		Term: mastertest.Term, Generation: mastertest.Generation,
	}
	d.Status.Volumes = []*messages.VolumeRow{
		{Id: 1, Tier: 2, State: messages.VolumeState_RETIRING, RetiredAt: 3, Generation: 1, SealedEnd: 9000,
			LiveBytes: int64(extents) * 150,
			Members: []*messages.VolumeMember{
				{Disk: "w-1", ReplicaGen: 11, Verified: true}, {Disk: "w-2", ReplicaGen: 12},
			}},
		{Id: 9, Tier: 2, State: messages.VolumeState_OPEN, Generation: 4,
			Members: []*messages.VolumeMember{{Disk: "w-1"}, {Disk: "w-2"}}},
	}
	for i := range extents {
		d.left = append(d.left, &messages.NamedExtent{
			Tenant: "default", Path: fmt.Sprintf("/%d", i), Version: uint64(100 + i),
			Extent: &messages.Extent{
				Volume: 1, Generation: 1, Offset: uint64(i) * 150, RecordBytes: 150, BodyBytes: 100,
			},
		})
	}
	d.Lookups = d.rows
	for _, node := range d.Status.WorkerNodes {
		d.Spawn(node, messages.GatewayPath, func(ctx *runtime.Context, msg any) {
			if m, ok := msg.(*messages.ListPins); ok {
				reply := &messages.ListPinsReply{Header: messages.ReplyHeader(m.Header), Node: node}
				if d.onPins == nil || d.onPins(reply) {
					ctx.Reply(reply)
				}
			}
		})
	}
	d.Spawn("m", messages.CoordinatorPath, d.commits)
	d.Spawn("m", messages.RepairPath, d.repair)
	d.Spawn("m", messages.PlacementPath, func(ctx *runtime.Context, _ any) {
		views := map[string]*messages.DiskView{}
		for _, node := range d.Status.WorkerNodes {
			views[node] = &messages.DiskView{Reached: true, Report: d.report}
		}
		ctx.Reply(&messages.ScoreDisksReply{Disks: views})
	})
	d.Spawn("w-1", messages.DiskPath("w-1"), d.worker("w-1"))
	d.Spawn("w-2", messages.DiskPath("w-2"), d.worker("w-2"))
	d.Spawn("m", messages.DiskPath("m"), d.worker("m"))
	return d
}

func (d *dump) compact(span time.Duration) {
	d.Start("m", "compactor", func() runtime.Actor { return New(d.cfg) })
	d.World.Run(span)
}

func (d *dump) rows(ctx *runtime.Context, msg any) {
	m, ok := msg.(*messages.Lookup)
	if !ok {
		return
	}
	find := m.Items[0].GetFindExtents()
	if find == nil {
		d.Status.Applied = d.Applied
		ctx.Reply(&messages.LookupReply{
			Header:  messages.ReplyHeader(m.Header),
			Answers: []*messages.LookupAnswer{{Kind: &messages.LookupAnswer_Status{Status: d.Status}}},
		})
		return
	}
	d.walks++
	assert.Equal(d.T, []uint64{1}, find.Volumes)
	at := 0
	_, _ = fmt.Sscan(find.After, &at)
	page := &messages.FindExtentsReply{Found: d.left[at:min(at+100, len(d.left))]}
	if at+100 < len(d.left) {
		page.Next = fmt.Sprint(at + 100)
	}
	ctx.Reply(&messages.LookupReply{
		Header:  messages.ReplyHeader(m.Header),
		Answers: []*messages.LookupAnswer{{Kind: &messages.LookupAnswer_FindExtents{FindExtents: page}}},
	})
}

func (d *dump) repair(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case func(*runtime.Context):
		m(ctx)
	case *messages.AskBandwidth:
		d.asked = append(d.asked, m)
		rates := pace.Rates{Node: d.Status.Cluster.Settings.GetNodeBackgroundBytesPerSecond()}
		wait, _ := d.budget.Take(ctx.Now(), rates, m.Job, m.Bytes, m.MemberBytes)
		if to := ctx.Sender(); d.grant {
			ctx.After(wait, func(ctx *runtime.Context) {
				ctx.Send(to, &messages.BandwidthGranted{
					Header: messages.ReplyHeader(m.Header), Job: m.Job, Bytes: m.Bytes, Volume: m.Volume,
				})
			})
		}
	}
}

func (d *dump) worker(node string) mastertest.Func {
	return func(ctx *runtime.Context, msg any) {
		switch m := msg.(type) {
		case *messages.CopyRecord:
			d.copiers = append(d.copiers, node)
			d.copyRecord(ctx, m)
		case func(*runtime.Context):
			m(ctx)
		case *messages.CheckCopy:
			d.checks++
		case *messages.DropCopy:
			d.deleted = append(d.deleted,
				fmt.Sprintf("%d.%d on %s, dropped: %v", m.Volume, m.ReplicaGen, node, d.dropped()))
		case *messages.ReportVolumes:
			d.reports++
			assert.EqualValues(d.T, 7, m.Header.EpochTerm)
			report := &messages.VolumeReport{Volume: 9, Generation: 4, Watermark: d.end}
			d.lagging--
			if d.lagging >= 0 {
				report.Watermark, report.Fenced = 10, d.fenced
			}
			ctx.Reply(&messages.ReportVolumesReply{
				Header: messages.ReplyHeader(m.Header), Disk: node, Volumes: []*messages.VolumeReport{report},
			})
		}
	}
}

// copyRecord replies with a record that the primary has fsynced; its follower has not said so yet.
func (d *dump) copyRecord(ctx *runtime.Context, m *messages.CopyRecord) {
	assert.Equal(d.T, "w-1", m.Source, "only a verified copy is read")
	assert.EqualValues(d.T, mastertest.Term, m.Header.EpochTerm)
	d.reads = append(d.reads, m.Extent.Offset/150)
	reply := &messages.CopyRecordReply{Header: messages.ReplyHeader(m.Header), Source: m.Source}
	to := ctx.Sender()
	if d.readFails || m.Extent.Offset/150 < d.badRecords {
		reply.Unread, reply.Error = true, &messages.Error{Code: "corrupt"}
		ctx.After(d.failAfter, func(ctx *runtime.Context) { ctx.Send(to, reply) })
		return
	}
	d.under++
	d.most = max(d.most, d.under)
	d.appends++
	d.end += 150
	reply.DurableOn = []string{"w-1"}
	reply.Extent = &messages.Extent{
		Volume: m.Volume, Generation: m.Generation, Offset: d.end - 150, RecordBytes: 150,
		BodyBytes: m.Extent.BodyBytes,
	}
	ctx.After(d.appendFor, func(ctx *runtime.Context) { ctx.Send(to, reply) })
}

// commits grants volume 9 and does to the rows what apply would.
func (d *dump) commits(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.Begin:
		assert.True(d.T, m.Items[0].Reserved)
		if d.refused != nil {
			d.refused[m.Items[0].Item] = true
			ctx.Reply(&messages.BeginReply{Header: messages.ReplyHeader(m.Header), Grants: []*messages.BeginGrant{{
				Item: m.Items[0].Item, Error: &messages.Error{Code: string(model.CodeUnavailable)},
			}}})
			return
		}
		assert.NotNil(d.T, m.Items[0].Keeps, "the coordinator would grant a weaker volume")
		ctx.Reply(&messages.BeginReply{Header: messages.ReplyHeader(m.Header), Grants: []*messages.BeginGrant{{
			Item: m.Items[0].Item, Volume: 9, Generation: 4, Primary: "w-1", Members: []string{"w-1", "w-2"},
		}}})
	case *messages.Commit:
		if len(m.Commands[0].MovedTo()) > 0 {
			d.under--
			for i, n := range d.left {
				if proto.Equal(n.Extent, m.Commands[0].GetMoveRecord().GetFrom()) {
					d.left = append(d.left[:i:i], d.left[i+1:]...)
					break
				}
			}
			d.Status.Volumes[0].LiveBytes -= 150
		}
		if m.Commands[0].GetDropVolume() != nil && d.Status.Volumes[0].LiveBytes == 0 {
			d.Status.Volumes = d.Status.Volumes[1:]
		}
		d.Coordinator(ctx, msg)
	}
}

func (d *dump) dropped() bool { return len(d.Status.Volumes) == 1 }

func TestCompactor_MovesEverythingOnceEveryMemberHasItAndDropsTheVolume(t *testing.T) {
	d := newDump(t, 30)
	d.lagging = 40
	d.compact(20 * time.Second)
	assert.True(t, d.dropped())
	assert.Empty(t, d.left)
	assert.Greater(t, d.reports, 40, "the follower was asked until it had everything")
	assert.GreaterOrEqual(t, len(d.asked), 30, "each read waits for its turn")
	last := d.Logged[len(d.Logged)-1]
	assert.NotNil(t, last.GetDropVolume())
	assert.ElementsMatch(t, []string{
		"1.11 on w-1, dropped: true", "1.12 on w-2, dropped: true",
	}, d.deleted, "their space is freed immediately")
}

func TestCompactor_OrdersThePrimaryOfTheTargetToCopy(t *testing.T) {
	d := newDump(t, 1)
	d.compact(2 * compactEvery.Default)
	assert.Equal(t, []string{"w-1"}, d.copiers)
}

func TestCompactor_DoesNotWaitForAFollowerThatWasFenced(t *testing.T) {
	d := newDump(t, 3)
	d.lagging, d.fenced = 1, true
	d.compact(moveTimeout.Default / 2)
	assert.True(t, d.dropped())
	assert.Len(t, d.reads, 4, "the record that it lacks is moved again")
}

func TestCompactor_WaitsForASlowTargetUnlessItWasSealed(t *testing.T) {
	d := newDump(t, 1)
	d.appendFor = (sealedTargetTimeout + stepLimit.Default) / 2
	d.compact(2 * stepLimit.Default)
	assert.True(t, d.dropped(), "the append to a slow volume was abandoned")
	assert.Equal(t, 1, d.appends)

	d = newDump(t, 1)
	d.appendFor = (sealedTargetTimeout + stepLimit.Default) / 2
	d.Status.Volumes[1].State, d.Status.Volumes[1].LiveBytes = messages.VolumeState_SEALED, 1<<30
	d.compact(stepLimit.Default)
	assert.Len(t, d.left, 1)
}

func TestCompactor_DoesNotRetireTheTargetOfAMove(t *testing.T) {
	d := newDump(t, 1)
	d.lagging = 1000 // the record is written, but looks dead until the move is committed
	d.Status.Cluster.Settings = settings.Defaults()
	d.compact(2 * compactEvery.Default)
	target := d.Status.Volumes[1]
	target.State, target.SealedEnd = messages.VolumeState_SEALED, 150
	target.Members[0].Verified, target.Members[1].Verified = true, true
	retired := func() bool {
		return slices.ContainsFunc(d.Logged, func(c *messages.Command) bool { return c.GetRetireVolume() != nil })
	}
	d.World.Run(moveTimeout.Default / 2)
	assert.False(t, retired(), "the target was retired before the move was committed")
	d.World.Run(4 * moveTimeout.Default)
	assert.True(t, retired(), "the move has timed out")
}

func TestCompactor_HasABoundedNumberUnderWay(t *testing.T) {
	d := newDump(t, 500)
	d.compact(30 * time.Second)
	assert.True(t, d.dropped())
	assert.LessOrEqual(t, d.most, passMoves.Default)
	assert.Greater(t, d.most, 1)
}

func TestCompactor_MovesMoreBytesInOnePassThanItsWindowHolds(t *testing.T) {
	d := newDump(t, 3*passBytes/model.MaxExtentBytes)
	for _, n := range d.left {
		n.Extent.BodyBytes = model.MaxExtentBytes
	}
	d.compact(30 * time.Second)
	assert.True(t, d.dropped())
	assert.Equal(t, passBytes/model.MaxExtentBytes, d.most)
	assert.NotNil(t, d.Logged[0].GetMoveRecord())
}

func TestCompactor_WaitsForBandwidth(t *testing.T) {
	d := newDump(t, 3)
	d.grant = false
	d.Status.Jobs = []*messages.JobRow{
		{Id: 4, Kind: messages.JobKind_COMPACTION, State: messages.JobState_DONE},
		{Id: 5, Kind: messages.JobKind_COMPACTION, State: messages.JobState_RUNNING},
		{Id: 6, Kind: messages.JobKind_DRAIN, State: messages.JobState_RUNNING},
	}
	d.compact(10 * time.Second)
	require.Len(t, d.asked, 3)
	assert.EqualValues(t, 5, d.asked[0].Job)
	assert.EqualValues(t, 150, d.asked[0].Bytes)
	assert.Empty(t, d.reads, "nothing is read before")
}

func TestCompactor_DoesNothingWhileItsJobIsPaused(t *testing.T) {
	d := newDump(t, 3)
	d.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_COMPACTION, State: messages.JobState_PAUSED}}
	d.compact(20 * time.Second)
	assert.Empty(t, d.reads)
	assert.Empty(t, d.Logged)
}

func TestCompactor_APauseEndsTheRunningPass(t *testing.T) {
	d := newDump(t, 900)
	d.grant = false
	d.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_COMPACTION, State: messages.JobState_RUNNING}}
	d.compact(10 * time.Second)
	require.Len(t, d.asked, passWaiting.Default)
	d.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_COMPACTION, State: messages.JobState_PAUSED}}
	d.World.Run(2 * bandwidthTimeout)
	assert.Len(t, d.asked, passWaiting.Default, "it continues with further records")

	d.grant = true
	d.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_COMPACTION, State: messages.JobState_RUNNING}}
	d.World.Run(2 * maxBackoff)
	assert.True(t, d.dropped())
}

func TestCompactor_RestsWhenAPassMovedNothing(t *testing.T) {
	d := newDump(t, 3)
	d.readFails = true
	d.compact(30 * time.Second)
	assert.False(t, d.dropped())
	assert.GreaterOrEqual(t, d.walks, 3)
	assert.LessOrEqual(t, d.walks, 7, "a pass every few seconds")
	assert.Equal(t, len(d.reads), d.checks, "the worker is told to look at its copy")
	d.World.Run(10 * time.Minute)
	assert.LessOrEqual(t, d.walks, 18, "and later one a minute")
	d.readFails = false
	d.World.Run(maxBackoff + 20*time.Second)
	assert.True(t, d.dropped())
}

func TestCompactor_DoesNotTryEveryExtentOfAVolumeThatCannotBeRead(t *testing.T) {
	d := newDump(t, 900)
	d.readFails = true
	d.compact(4 * time.Second)
	assert.Equal(t, 1, d.walks/9, "one walk of nine pages")
	assert.LessOrEqual(t, len(d.reads), maxFailedMoves+passMoves.Default)
}

func TestCompactor_MovesNothingBeforeThereIsAJob(t *testing.T) {
	d := newDump(t, 20)
	jobs := d.Status.Jobs
	d.Status.Jobs = nil
	d.compact(10 * time.Second)
	assert.Empty(t, d.reads)
	d.Status.Jobs = jobs
	d.World.Run(20 * time.Second)
	assert.True(t, d.dropped())
}
