package xet

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// resume returns a xorb under the name with which the session offers it.
func (c client) resume(x xorb) (_ xorb, offered bool) {
	leftovers, err := c.FindLeftovers(c.t.Context())
	require.NoError(c.t, err)
	lists, err := c.OfferLeftovers(c.t.Context(), leftovers, unlimited)
	require.NoError(c.t, err)
	for _, list := range lists {
		if term := termsOf(list)[0]; int(term.Bytes) == len(x.content) {
			return xorb{term.Xorb, x.content}, true
		}
	}
	return x, false
}

func TestARepeatedPushReusesTheXorbsAndEndsTheInterruptedSessions(t *testing.T) {
	n := startNode(t)
	first := n.client(t, "ann", repo, "with xorbs")
	sent := []xorb{first.sendXorb(20), first.sendXorb(21)}
	n.client(t, "ann", repo, "with only bases").resume(sent[0])
	require.NoError(t, n.client(t, "ann", repo, "empty").scratch.Open(t.Context()))
	_, offered := n.client(t, "bob", repo, "1").resume(sent[0])
	assert.False(t, offered, "to another principal")

	for _, x := range sent { // the repeat has two sessions
		c := n.client(t, "ann", repo, x.name.String())
		base, offered := c.resume(x)
		require.True(t, offered)
		tail := c.sendXorb(1)
		f := file{}.with(base, 1, 20).with(tail, 0, 1)
		require.NoError(t, c.sendShard(shardOf([]xorb{tail}, f)))
		c.requireStored(f)
	}
	left, err := n.client(t, "ann", repo, "last").siblings(t.Context())
	require.NoError(t, err)
	assert.Empty(t, left)
}

func TestAConcurrentPushKeepsItsSession(t *testing.T) {
	n := startNode(t)
	idle, busy, c := n.client(t, "ann", repo, "1"), n.client(t, "ann", repo, "2"), n.client(t, "ann", repo, "3")
	partly, _ := c.resume(idle.sendXorb(4))
	wholly, _ := c.resume(busy.sendXorb(2))
	require.NoError(t, c.sendShard(shardOf(nil, file{}.with(partly, 0, 2).with(partly, 0, 2).with(wholly, 0, 2))))
	assert.False(t, idle.isEmpty(idle.scratch.Area))
	assert.False(t, busy.isEmpty(busy.scratch.Area))
}
