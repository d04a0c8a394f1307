package member

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestMember_GivesTheWorkerTheNewestSettingsAndTellsThemAgain(t *testing.T) {
	w := newRosterRig(t, "a")
	rt := w.nodes["a"].Runtime()
	var received []uint64
	_, err := rt.SpawnRoot(messages.WorkerPath, func() runtime.Actor {
		return scripted(func(_ *runtime.Context, msg any) {
			if s, ok := msg.(*messages.SettingsChanged); ok {
				received = append(received, s.Settings.GetVersion())
			}
		})
	})
	require.NoError(t, err)
	say := func(settings *messages.Settings, rounds int) {
		for range rounds {
			rt.(runtime.Host).System().Root.Send(rt.Local(messages.MemberPath), &messages.MasterReady{
				Node: "m", Address: "m", EpochGeneration: 1, EpochTerm: 1, Ready: true,
				Cluster: &messages.ClusterRow{ClusterId: "c", Generation: 1, Settings: settings},
			})
			w.world.Run(time.Second)
		}
	}
	say(nil, 3)
	assert.Equal(t, []uint64{0}, received)
	say(&messages.Settings{Version: 7}, 3)
	assert.Equal(t, []uint64{0, 7}, received)
	say(&messages.Settings{Version: 7}, 15)
	assert.Equal(t, []uint64{0, 7, 7}, received, "it may have been restarted")
	say(&messages.Settings{Version: 9}, 1)
	assert.Equal(t, []uint64{0, 7, 7, 9}, received)
}

func TestMember_TellsTheWorkerOfEachNewMaster(t *testing.T) {
	w := newRosterRig(t, "a")
	rt := w.nodes["a"].Runtime()
	var terms []uint64
	_, err := rt.SpawnRoot(messages.WorkerPath, func() runtime.Actor {
		return scripted(func(_ *runtime.Context, msg any) {
			if m, ok := msg.(*messages.MasterReady); ok {
				terms = append(terms, m.EpochTerm)
			}
		})
	})
	require.NoError(t, err)
	for _, term := range []uint64{1, 1, 2} {
		rt.(runtime.Host).System().Root.Send(rt.Local(messages.MemberPath), &messages.MasterReady{
			Node: "m", Address: "m", EpochGeneration: 1, EpochTerm: term, Ready: true,
			Cluster: &messages.ClusterRow{ClusterId: "c", Generation: 1},
		})
		w.world.Run(time.Second)
	}
	assert.Equal(t, []uint64{1, 2}, terms)
}

func TestMember_RecordsAFinalizedVersionThatItsProgramKnows(t *testing.T) {
	const next = model.ClusterVersion + 1
	w := newRosterRig(t, "a")
	rt, cfg := w.nodes["a"].Runtime(), &w.members["a"].cfg
	var saved []uint32
	cfg.MaxClusterVersion = next
	cfg.RaiseVersion = func(version uint32) error {
		if saved = append(saved, version); len(saved) == 1 {
			return errors.New("the disk is full")
		}
		return nil
	}
	for _, version := range []uint32{model.FirstVersion, next, next, next, next + 1} {
		rt.(runtime.Host).System().Root.Send(rt.Local(messages.MemberPath), &messages.MasterReady{
			Node: "m", Address: "m", EpochGeneration: 1, EpochTerm: 1, Ready: true,
			Cluster: &messages.ClusterRow{ClusterId: "c", Generation: 1, ClusterVersion: version},
		})
		w.world.Run(time.Second)
	}
	assert.Equal(t, []uint32{next, next}, saved, "once more after the failure, and never an unknown version")
	assert.ErrorContains(t, w.nodes["a"].Halted(), "upgrade this node")
}
