package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestDirect_NeverShowsLessThanBeforeARestart(t *testing.T) {
	r := newRig(t, 1, 0)
	m, stat := r.members[0], &messages.Stat{Tenant: "t", Path: "/a"}
	m.catchUp()
	index := m.snapshot().Index
	m.direct.SetReadIndex(index) // a slow reader still holds this one
	r.sessions(1)
	m.catchUp()
	require.Equal(t, index+1, m.direct.Stat(stat).GetApplied())
	m.node.Crash(false) // the rig keeps m.direct, as a restart of the actor does
	m.node.Restart()
	require.Equal(t, index, m.where())
	require.Equal(t, index+1, m.direct.Published(), "a listing would go back in time")
	require.Nil(t, m.direct.Stat(stat), "it goes back in time")
	m.catchUp()
	require.NotNil(t, m.direct.Stat(stat))
}
