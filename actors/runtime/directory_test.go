package runtime

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/stretchr/testify/assert"
)

func TestDirectory_AMemberLeavesOnlyWhenItsNodeMoves(t *testing.T) {
	system := actor.NewActorSystem()
	d, left := NewDirectory("self", system), 0
	system.EventStream.Subscribe(func(event any) {
		if topology, ok := event.(*cluster.ClusterTopology); ok {
			left += len(topology.Left)
		}
	})
	assert.Empty(t, d.Peer("b", "worker").Address)
	for _, step := range []struct {
		place   Place
		address string
		left    int
	}{
		{Place{"[::1]:7", 1}, "[::1]:7", 0},
		{Place{"[::1]:7", 2}, "[::1]:7", 0}, // a restart
		{Place{"older:7", 1}, "[::1]:7", 0},
		{Place{"no-port", 3}, "no-port", 1},
		{Place{"[::1]:7", 3}, "[::1]:7", 2}, // protoactor has blocked the first member
	} {
		d.SetPeer("b", step.place)
		assert.Equal(t, step.address, d.Peer("b", "worker").Address)
		assert.Equal(t, step.left, left)
		assert.Equal(t, 1, cluster.GetCluster(system).MemberList.Length())
	}
}

func TestDirectory_ResolvesTheMaster(t *testing.T) {
	system := actor.NewActorSystem()
	d := NewDirectory("self", system)
	d.SetPeer("b", Place{Address: "b:7"})
	d.SetMaster("b")
	assert.Equal(t, PeerPID("b", "b:7", "repair"), d.Master("repair"))
	assert.Equal(t, actor.NewPID("b:7", "repair"), d.PeerAt("b:7", "repair"))
	d.SetMaster("self")
	assert.Equal(t, system.NewLocalPID("repair"), d.Master("repair"))
}
