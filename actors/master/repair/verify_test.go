package repair

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// leaving has a volume on w-1, which is drained, and on w-2, which can hold it; w-3 cannot.
func leaving(t *testing.T) *repairRig {
	y := newRepairRig(t, 3)
	y.lost = []*messages.ChangeMembers{}
	y.sealed(1, "w-1", "w-2")
	for i, node := range y.Status.WorkerNodes {
		switch node {
		case "w-1":
			y.Status.Workers[i].Draining = true
		case "m", "w-3":
			y.Status.Workers[i].State = messages.WorkerState_UNREACHABLE
		}
	}
	y.Status.Jobs = []*messages.JobRow{
		{Id: 5, Kind: messages.JobKind_DRAIN, Subject: "w-1", State: messages.JobState_RUNNING},
	}
	y.keepReporting()
	y.World.Run(2 * time.Second)
	return y
}

func (y *repairRig) verifies() (out []*messages.VerifyCopy) {
	for _, o := range y.orders["w-2"] {
		if v, ok := o.(*messages.VerifyCopy); ok {
			out = append(out, v)
		}
	}
	return out
}

// Found by hand: a repair that restored a copy which an earlier job had brought counted for nobody.
func TestRepair_ARestoredCopyCountsForTheJobThatRestoresIt(t *testing.T) {
	y := newRepairRig(t, 3)
	row := y.sealed(1, "w-1", "w-2", "w-3")
	row.Members[0].Verified, row.Members[0].Damaged, row.Members[0].Job = false, true, 4
	y.Status.Jobs = []*messages.JobRow{
		{Id: 4, Kind: messages.JobKind_REPAIR, Subject: "w-9", State: messages.JobState_DONE},
		{Id: 5, Kind: messages.JobKind_REPAIR, Subject: "w-1", State: messages.JobState_RUNNING},
	}
	y.keepReporting()
	y.World.Run(3 * time.Second)
	require.NotEmpty(t, y.orders["w-1"])
	assert.EqualValues(t, 5, y.orders["w-1"][0].(*messages.SettleVolume).Job)
}

func TestRepair_ACopyThatStopsBecauseItsJobIsPausedIsNoFailure(t *testing.T) {
	y := newRepairRig(t, 3)
	row := y.sealed(1, "w-1", "w-2", "w-3")
	row.Members[0].Verified, row.Members[0].Job = false, 5
	job := &messages.JobRow{Id: 5, Kind: messages.JobKind_REPAIR, Subject: "w-9", State: messages.JobState_RUNNING}
	y.Status.Jobs = []*messages.JobRow{job}
	y.keepReporting()
	y.World.Run(3 * time.Second)
	ordered := len(y.orders["w-1"])
	require.NotZero(t, ordered)
	stops := &messages.SettleVolumeReply{
		Header: &messages.Header{}, Volume: 1, Generation: 1, ReplicaGen: 10, Disk: "w-1",
		Error: &messages.Error{Code: "unavailable", Message: "refused"},
	}

	job.State = messages.JobState_PAUSED
	y.World.Run(2 * time.Second)
	y.send("w-1", stops)
	y.World.Run(time.Second)
	job.State = messages.JobState_RUNNING
	y.World.Run(2 * time.Second)
	assert.Greater(t, len(y.orders["w-1"]), ordered, "verification continues in the next pass")
	for _, cmd := range y.Logged {
		assert.Empty(t, cmd.GetUpdateJob().GetQuarantined())
	}

	ordered = len(y.orders["w-1"])
	y.send("w-1", stops)
	y.World.Run(4 * time.Second)
	assert.Len(t, y.orders["w-1"], ordered, "while it runs it is one, and rests")
}

func TestRepair_ACopyGoesWhenAnotherOneWasReadAMomentAgo(t *testing.T) {
	y := leaving(t)
	require.Len(t, y.verifies(), 1)
	req := y.verifies()[0]
	assert.True(t, proto.Equal(&messages.VerifyCopy{
		Header: req.Header, Volume: 1, Generation: 1, ReplicaGen: 11, SealedEnd: 1000,
	}, req))
	y.World.Run(25 * time.Second)
	assert.Len(t, y.verifies(), 3, "an order that is not answered is repeated")
	assert.Empty(t, y.lost)
	y.send("w-2", &messages.VerifyCopyReply{Volume: 1, ReplicaGen: 10, Disk: "w-2"})
	y.World.Run(time.Second)
	assert.Empty(t, y.lost, "the answer of an earlier copy says nothing")
	y.send("w-2", &messages.VerifyCopyReply{Volume: 1, ReplicaGen: 11, Disk: "w-2"})
	y.World.Run(time.Second)
	require.NotEmpty(t, y.lost)
	assert.True(t, proto.Equal(&messages.MemberRef{Disk: "w-1", ReplicaGen: 10}, y.lost[0].Remove[0]))

	asked := len(y.verifies())
	y.World.Run(20 * time.Second)
	assert.Greater(t, len(y.verifies()), asked, "what was read is not sound for ever")
}

// Found by a newcomer: a job that was cancelled kept the tier from following a later change.
func TestRepair_AChangeOfATierIsFollowedWhateverWasCancelledBefore(t *testing.T) {
	for changed, want := range map[int64]bool{0: false, 900: false, 1100: true} {
		y := newRepairRig(t, 3)
		y.keepReporting()
		y.World.Run(2 * time.Second)
		row := y.sealed(1, "w-1")
		row.Tier = 2
		now := y.World.Now().UnixMilli()
		y.Status.Jobs = []*messages.JobRow{
			{Id: 5, Kind: messages.JobKind_ADAPT, Tier: 2, State: messages.JobState_CANCELLED, EndedUnixMs: now + 1000},
		}
		y.Status.Cluster.Tiers = []*messages.TierRow{{Tier: 2, Copies: 2}}
		if changed > 0 {
			y.Status.Cluster.Tiers[0].ChangedUnixMs = now + changed
		}
		y.World.Run(10 * time.Second)
		created := false
		for _, cmd := range y.Logged {
			created = created || cmd.GetCreateJob().GetKind() == messages.JobKind_ADAPT
		}
		assert.Equal(t, want, created, "changed %d ms after, cancelled 1000 ms after", changed)
	}
}

func TestRepair_ACopyThatIsNotSoundKeepsTheOtherOne(t *testing.T) {
	for code, damaged := range map[string]bool{"corrupt": true, "conflict": true, "unavailable": false} {
		t.Run(code, func(t *testing.T) {
			y := leaving(t)
			y.send("w-2", &messages.VerifyCopyReply{
				Volume: 1, ReplicaGen: 11, Disk: "w-2", Error: &messages.Error{Code: code, Message: "the disk hums"},
			})
			y.World.Run(5 * time.Second)
			assert.Empty(t, y.lost)
			assert.Len(t, y.verifies(), 1, "it rests")
			marked := false
			for _, cmd := range y.Logged {
				marked = marked || cmd.GetMarkDamaged() != nil
			}
			assert.Equal(t, damaged, marked)
			y.World.Run(10 * time.Second)
			assert.Equal(t, !damaged, len(y.verifies()) > 1, "and is tried again")
		})
	}
}

func TestRepair_NamesTheFilesThatNobodyCanReadWhileTheyAre(t *testing.T) {
	y := newRepairRig(t, 3)
	row := y.sealed(1, "w-1")
	row.State, row.Members[0].Verified, row.Members[0].Damaged, row.Members[0].Job =
		messages.VolumeState_RETIRING, false, true, 3
	y.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_COMPACTION, State: messages.JobState_RUNNING}}
	long := "/" + strings.Repeat("ä", 500)
	tell := func(from, to int) {
		for n := from; n < to; n++ {
			y.send("w-1", &messages.FileUnread{
				Volume: 1, Tenant: "acme", Path: fmt.Sprintf("%s%d", long, n), Version: uint64(n),
			})
			y.send("w-1", &messages.FileUnread{
				Volume: 1, Tenant: "acme", Path: fmt.Sprintf("%s%d", long, n), Version: uint64(n),
			})
		}
	}
	newestBlockers := func() (out []string) {
		for _, cmd := range y.Logged {
			if u := cmd.GetUpdateJob(); u != nil {
				out = u.Blockers
			}
		}
		return out
	}
	tell(0, 2)
	y.World.Run(5 * time.Second)
	require.Len(t, newestBlockers(), 3)
	tell(2, 30)
	y.World.Run(5 * time.Second)
	got := newestBlockers()
	require.Len(t, got, 2+maxUnread)
	for _, b := range got {
		assert.True(t, utf8.ValidString(b) && len(b) <= 1024, "the log takes it")
	}
	assert.Equal(t, "no copy can be read of other files in volume 1", got[len(got)-1])
	y.World.Run(unreadFor + 10*time.Second)
	assert.Len(t, newestBlockers(), 1, "they were deleted, or stored again")
}

func TestRepair_CutsAnUncommittedTailThatTooFewFragmentsHave(t *testing.T) {
	y := newRepairRig(t, 3)
	row := y.sealed(1, "w-1", "w-2", "dead")
	row.Erasure, row.CommittedEnd, row.Members[1].Verified = uint32(model.SchemeOf(2, 1)), 900, false
	for i, m := range row.Members {
		m.Fragment, y.copies[m.Disk][0].Fragment, y.copies[m.Disk][0].Erasure = uint32(i), uint32(i), row.Erasure
	}
	// With an active job, repair plans in each tick.
	y.Status.Jobs = []*messages.JobRow{{Id: 5, Kind: messages.JobKind_SCRUB, State: messages.JobState_PAUSED}}
	y.keepReporting()
	y.World.Run(3 * time.Second)
	order := y.orders["w-2"][0].(*messages.SettleVolume)
	assert.Empty(t, order.Sources, "the others have other fragments")
	assert.Equal(t, "dead", order.Holders[2].Node)
	y.send("w-2", &messages.SettleVolumeReply{
		Volume: 1, Disk: "w-2", ReplicaGen: order.ReplicaGen, End: 950, Intact: true,
		Error: messages.FromError(model.Errorf(model.CodeUnavailable, "settle volume", "too few fragments")),
	})
	y.World.Run(time.Second)
	assert.True(t, slices.ContainsFunc(y.Logged, func(c *messages.Command) bool {
		return c.GetTruncateVolume().GetEnd() == 900
	}))
}
