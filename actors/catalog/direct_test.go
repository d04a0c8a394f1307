package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestDirect_AnswersOnlyFromACompleteStateAtTheReadIndex(t *testing.T) {
	r := newRig(t, 1, 0)
	m, stat := r.members[0], &messages.Stat{Tenant: "t", Path: "/a"}
	m.catchUp()
	require.Nil(t, m.direct.Stat(stat), "there is no read index")

	r.sessions(1)
	m.direct.SetReadIndex(r.last())
	require.Nil(t, m.direct.Stat(stat), "it would show an older state")
	m.catchUp()
	require.Equal(t, "not_found", m.direct.Stat(stat).GetError().GetCode())
	require.Equal(t, r.last(), m.direct.Shown())
	require.Nil(t, m.direct.Stat(&messages.Stat{Tenant: "t\x00", Path: "/a"}), "the gateway refuses bad names")
	require.Nil(t, m.direct.Stat(&messages.Stat{Tenant: "t", Path: "a"}))

	r.log(&messages.Command{Origin: "of a newer version"})
	m.feed(r.last(), r.last())
	r.until("the node did not halt", func() bool { return !m.node.Up() })
	require.Nil(t, m.direct.Stat(stat), "the actor failed in the middle of a change")
}

func TestDirect_DoesNotAnswerFromAViewOlderThanAnEarlierOne(t *testing.T) {
	r, older := newRig(t, 1, 0), newRig(t, 1, 0)
	ahead, behind, stat := r.members[0], older.members[0], &messages.Stat{Tenant: "t", Path: "/a"}
	behind.catchUp()
	ahead.direct.SetReadIndex(r.last())
	r.sessions(1)
	ahead.catchUp()
	require.NotNil(t, ahead.direct.Stat(stat))
	require.EqualValues(t, 1, ahead.direct.view.Load().users.Load(), "a lookup releases its view")

	ahead.direct.view.Swap(behind.direct.acquire()).release() // as when a restarted actor replays the log
	require.Nil(t, ahead.direct.Stat(stat))
}
