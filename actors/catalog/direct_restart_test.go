package catalog

import (
	"testing"
	"time"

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

func TestLookup_WaitsUntilARestartedCatalogHasCaughtUp(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	m.catchUp()
	index := m.snapshot().Index
	r.sessions(2)
	m.catchUp()
	m.node.Crash(false) // the rig keeps m.direct, as a restart of the actor does
	m.node.Restart()
	require.Equal(t, index, m.where())
	m.ask(lookup(0))
	m.feed(index+1, index+1)
	r.world.Run(time.Second)
	_, answered := answer[*messages.LookupReply](m)
	require.False(t, answered, "the master would act on a state that it has already left")
	m.feed(index+2, index+2)
	r.world.Run(time.Second)
	reply, _ := answer[*messages.LookupReply](m)
	require.Equal(t, index+2, reply.GetApplied())
}
