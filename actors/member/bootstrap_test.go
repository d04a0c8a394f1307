package member

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

func TestMember_FoundsOnceAndOnlyIfItWasChosenByItsID(t *testing.T) {
	world := sim.NewWorld(1, sim.Options{})
	rt := world.Client("a").Runtime()
	founded := 0
	m := New(Config{
		Path: "member", NodePath: "node", Join: []string{"a", "b"}, Worker: &messages.WorkerRow{},
		HeartbeatInterval: time.Hour, MasterInterval: time.Hour,
		Identity: func() datadir.NodeFile { return datadir.NodeFile{Joined: true} },
		Bootstrap: func(model.ClusterID) error {
			founded++
			return nil
		},
	})
	pid, err := rt.SpawnRoot("member", func() runtime.Actor { return m })
	require.NoError(t, err)
	choose := func(name, chosen string) {
		_, err := rt.SpawnRoot(name, func() runtime.Actor {
			return scripted(func(ctx *runtime.Context, msg any) {
				if _, reply := msg.(*messages.AskFoundingReply); !reply {
					ctx.Request(pid, &messages.AskFounding{Founder: chosen})
				}
			})
		})
		require.NoError(t, err)
	}
	choose("question", "")
	choose("late", "the node that had this address")
	world.Run(time.Minute)
	require.Zero(t, founded, "it was not chosen")
	choose("first", "a")
	choose("second", "a")
	world.Run(time.Second)
	require.Equal(t, 1, founded)
	require.Equal(t, serving, m.phase)
}

func TestMember_AListedNodeGivesItsMasterTimeToInstallTheLicence(t *testing.T) {
	world := sim.NewWorld(1, sim.Options{})
	node := world.Client("a")
	_, err := node.Runtime().SpawnRoot("member", func() runtime.Actor {
		return New(Config{
			Path: "member", Join: []string{"a", "b"}, Worker: &messages.WorkerRow{}, License: &messages.LicenseRow{},
			HeartbeatInterval: time.Second, MasterInterval: time.Second,
			Identity: func() datadir.NodeFile { return datadir.NodeFile{Joined: true} },
		})
	})
	require.NoError(t, err)
	master, refusals := world.Client("b").Runtime(), 0
	world.Run(time.Minute)
	_, err = master.SpawnRoot("member", func() runtime.Actor {
		return scripted(func(ctx *runtime.Context, msg any) {
			if g, ok := msg.(*messages.Greet); ok {
				refusals++
				denied := model.Errorf(model.CodeLicenseDenied, "join", "too many workers")
				ctx.Reply(&messages.GreetReply{
					Header: messages.ReplyHeader(g.Header), Error: messages.FromError(denied),
				})
			}
		})
	})
	require.NoError(t, err)
	world.Run(licenseTimeout / 2)
	require.NoError(t, node.Halted())
	require.Greater(t, refusals, 1)
	world.Run(licenseTimeout)
	require.Equal(t, model.CodeLicenseDenied, model.CodeOf(node.Halted()))
}
