package catalog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestLookup_ABurstOfListingsFailsNoLookup(t *testing.T) {
	r := newRig(t, 1, 0)
	m := r.members[0]
	m.catchUp()
	r.sessions(1)
	listing := lookup(r.last())
	listing.Items[0].Kind = &messages.LookupItem_List{List: &messages.List{Tenant: "t"}}
	for range 2 * maxWaiting.Default {
		m.ask(listing)
		r.world.Run(time.Millisecond)
	}
	m.ask(lookup(r.last()))
	r.world.Run(time.Second)
	_, refused := answer[*messages.LookupReply](m)
	require.False(t, refused)
	m.catchUp()
	r.world.Run(time.Second)
	replies := 0
	for _, msg := range m.received {
		if _, ok := msg.(*messages.LookupReply); ok {
			replies++
		}
	}
	require.Equal(t, maxWaiting.Default+1, replies)
}
