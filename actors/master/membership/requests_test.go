package membership

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// Each lookup makes the one before it void, and failures are detected only after a lookup that is still valid.
func TestMembership_RequestsAboutOneWorkerShareALookup(t *testing.T) {
	r := newRig(t, 3)
	r.begin()
	r.World.Run(rigInterval)
	var selected [][]string
	r.Lookups = func(ctx *runtime.Context, msg any) {
		if m, ok := msg.(*messages.Lookup); ok && len(m.Items[0].GetStatus().GetSelect().GetOnNodes()) > 0 {
			selected = append(selected, m.Items[0].GetStatus().Select.OnNodes)
		}
	}
	host := r.World.Node("m").Runtime().(runtime.Host)
	for _, node := range []string{"", "w-1", "w-1", "w-2", "w-1", "w-2", ""} {
		host.System().Root.RequestWithCustomSender(host.Local(messages.MembershipPath),
			&messages.ListWorkers{Header: &messages.Header{}, Node: node}, host.Local("asker"))
	}
	require.True(t, r.World.RunUntil(func() bool { return len(selected) >= 2 }, time.Second))
	assert.Equal(t, [][]string{{"w-1"}, {"w-1", "w-2"}}, selected)
}
