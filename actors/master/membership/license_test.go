package membership

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/messages"
)

// level gives the cluster a licence of a level that does not end; empty: none.
func (r *rig) level(level license.Level) {
	r.Status.Cluster.License = nil
	if level != "" {
		r.Status.Cluster.License = &messages.LicenseRow{
			Id: "l-1", Level: string(level), ExpiresUnixMs: math.MaxInt64, SeenUnixMs: math.MaxInt64 - 1,
		}
	}
}

// asks sends a question to the actor and returns its answer.
func asks[R proto.Message](r *rig, msg proto.Message) R {
	var got R
	found := false
	r.Spawn("asker", "asker", func(_ *runtime.Context, answer any) {
		if m, ok := answer.(R); ok {
			got, found = m, true
		}
	})
	host := r.World.Node("asker").Runtime().(runtime.Host)
	host.System().Root.RequestWithCustomSender(host.Peer("m", messages.MembershipPath), msg, host.Local("asker"))
	require.True(r.T, r.World.RunUntil(func() bool { return found }, 10*time.Second))
	return got
}

func TestLicense_TheMasterTellsTheLogThatItHasEnded(t *testing.T) {
	r := newRig(t, 1)
	ends := r.World.Now().Add(2 * time.Second)
	r.Status.Cluster.License = &messages.LicenseRow{
		Id: "l-1", Level: "enterprise", ExpiresUnixMs: ends.UnixMilli(), SeenUnixMs: r.World.Now().UnixMilli(),
	}
	r.begin()
	r.World.Run(time.Second)
	for _, cmd := range r.Logged {
		assert.Nil(t, cmd.GetNoteLicenseTime(), "not before its time")
	}
	var note *messages.NoteLicenseTime
	require.True(t, r.World.RunUntil(func() bool {
		for _, cmd := range r.Logged {
			note = cmd.GetNoteLicenseTime()
		}
		return note != nil
	}, 5*time.Second))
	assert.GreaterOrEqual(t, note.AtUnixMs, ends.UnixMilli())
	assert.Less(t, note.AtUnixMs, ends.Add(time.Second).UnixMilli(), "and soon")
}

func TestLicense_TheMasterVerifiesBeforeItLogs(t *testing.T) {
	r := newRig(t, 1)
	r.level("")
	r.begin()
	good, err := signed.Develop(license.Professional, r.World.Now())
	require.NoError(t, err)
	for name, text := range map[string]string{
		"forged":    good[:20] + "x" + good[21:],
		"truncated": good[:len(good)-30],
		"nothing":   "",
	} {
		reply := asks[*messages.InstallLicenseReply](newLike(r),
			&messages.InstallLicense{Header: &messages.Header{}, Text: text})
		require.NotNil(t, reply.Error, name)
		assert.Equal(t, "invalid_argument", reply.Error.Code, name)
		assert.NotEmpty(t, reply.Error.Details["reason"], name)
	}
	for _, cmd := range r.Logged {
		assert.Nil(t, cmd.GetSetLicense())
	}
	reply := asks[*messages.InstallLicenseReply](r, &messages.InstallLicense{
		Header: &messages.Header{}, Text: good, IfNewer: true,
	})
	require.Nil(t, reply.Error)
	set := r.Logged[len(r.Logged)-1].GetSetLicense()
	require.NotNil(t, set)
	assert.True(t, set.IfNewer)
	assert.Equal(t, "professional", set.License.Level)
	assert.InDelta(t, r.World.Now().UnixMilli(), set.AtUnixMs, 2000)
}

// newLike returns a separate rig with the same cluster, for a single request.
func newLike(old *rig) *rig {
	r := newRig(old.T, 1)
	r.Status.Cluster = old.Status.Cluster
	r.begin()
	return r
}

func TestLicense_VotersGrowOnlyWhereFailoverIsLicensedAndNeverShrink(t *testing.T) {
	grows := func(level license.Level, voters ...uint64) *messages.ChangeVoters {
		r := newRig(t, 4)
		r.Conf.Voters = voters
		r.Status.Cluster.Failover = true
		r.level(level)
		var asked *messages.ChangeVoters
		r.Voters = func(m *messages.ChangeVoters) { asked = m }
		r.begin()
		r.World.Run(3 * time.Second)
		return asked
	}
	for _, level := range []license.Level{"", license.Free, license.Standard} {
		change := grows(level, 1)
		require.NotNil(t, change, level)
		assert.Equal(t, []uint64{1}, change.Voters, level)
		assert.Len(t, change.Learners, 1, "%s: one stands by", level)
	}
	change := grows(license.Professional, 1)
	require.NotNil(t, change)
	assert.Len(t, change.Learners, 4, "five shall vote")
	assert.Nil(t, grows("", 1, 100, 101, 102, 103), "existing voters are still accepted")
}

func TestLicense_AVoterMayBePromotedByAnyLevelAndNobodyElseWithoutFailover(t *testing.T) {
	r := newRig(t, 2)
	r.Conf.Voters = []uint64{1}
	r.level(license.Standard)
	r.begin()
	reply := asks[*messages.PromoteWorkerReply](r, &messages.PromoteWorker{Header: &messages.Header{}, Node: "w-1"})
	require.NotNil(t, reply.Error)
	assert.Equal(t, "license_denied", reply.Error.Code)
	assert.Equal(t, "master_failover", reply.Error.Details["feature"])
	assert.Equal(t, "professional", reply.Error.Details["level"])

	c := New(r.cfg)
	c.conf.Voters = []uint64{1, 100}
	c.cluster = r.Status.Cluster
	assert.NoError(t, c.denyPromotion(r.Row("w-1")), "it votes already")
	assert.Error(t, c.denyPromotion(r.Row("w-2")))
}

func TestLicense_AfterExpiryRegisteredNodesStillBecomeVoters(t *testing.T) {
	r := newRig(t, 4)
	r.Conf.Voters = []uint64{1}
	r.level(license.Professional)
	r.Status.Cluster.Failover, r.Status.Cluster.License.Expired = true, true
	var asked *messages.ChangeVoters
	r.Voters = func(m *messages.ChangeVoters) { asked = m }
	r.begin()
	r.World.Run(3 * time.Second)
	assert.Len(t, asked.GetLearners(), 4)

	c := New(r.cfg)
	c.cluster = r.Status.Cluster
	assert.NoError(t, c.denyPromotion(r.Row("w-2")))
}
