package upgrade

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func copyOnto(source string) *messages.Command {
	return &messages.Command{Session: 7, Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{
		File: &messages.FileAttributes{
			Path: "/b", Conditions: &messages.Conditions{MustExist: true, Source: source, SourceVersion: 9},
		},
		Extents: []*messages.Extent{{Volume: 3}},
	}}}
}

func TestFit_LeavesOutWhatAnOlderClusterDoesWithout(t *testing.T) {
	cmd := copyOnto("/a")
	same, err := Fit(cmd, Newest)
	require.NoError(t, err)
	assert.Same(t, cmd, same)

	older, err := Fit(cmd, 1)
	require.NoError(t, err)
	want := copyOnto("")
	want.GetPutFile().File.Conditions.SourceVersion = 0
	assert.True(t, proto.Equal(want, older), "%v", older)
	assert.Equal(t, "/a", cmd.GetPutFile().File.Conditions.Source, "what was sent is not changed")

	plain := &messages.Command{Kind: &messages.Command_DropVolume{DropVolume: &messages.DropVolume{Volume: 1}}}
	same, err = Fit(plain, 1)
	require.NoError(t, err)
	assert.Same(t, plain, same)
}

func TestFit_RefusesWhatAnOlderClusterCannotFollow(t *testing.T) {
	newer := &messages.Command{Kind: &messages.Command_RaiseVersion{RaiseVersion: &messages.RaiseVersion{Version: 1}}}
	_, err := Fit(newer, 1)
	require.Error(t, err)
	assert.Equal(t, model.CodeConflict, model.CodeOf(err))
	assert.Contains(t, err.Error(), "version 2")
	assert.Contains(t, err.Error(), "raise_version")

	// The command that raises the version is of the version that it raises to.
	raise := &messages.Command{Kind: &messages.Command_RaiseVersion{RaiseVersion: &messages.RaiseVersion{Version: 2}}}
	same, err := Fit(raise, 1)
	require.NoError(t, err)
	assert.Same(t, raise, same)
}

func TestAsSeenBy_AnOlderProgramFindsNoKind(t *testing.T) {
	raise := &messages.Command{
		Session: 4, Kind: &messages.Command_RaiseVersion{RaiseVersion: &messages.RaiseVersion{Version: 2}},
	}
	seen := AsSeenBy(raise, 1)
	assert.Nil(t, seen.Kind)
	assert.EqualValues(t, 4, seen.Session)
	assert.NotNil(t, raise.Kind)
}

func TestStand_TheOldestNodeThatHasNotLeftDecides(t *testing.T) {
	cluster := &messages.ClusterRow{ClusterVersion: 1}
	nodes := []string{"a", "b", "c"}
	rows := func(knows ...uint64) (out []*messages.WorkerRow) {
		for _, k := range knows {
			out = append(out, &messages.WorkerRow{MaxClusterVersion: k, State: messages.WorkerState_HEALTHY})
		}
		return out
	}
	all := Of(cluster, nodes, rows(Newest, Newest, 9))
	assert.Equal(t, Progress{Version: 1, Known: Newest}, all)
	assert.True(t, all.Due(nil))
	assert.False(t, all.Due(&messages.Settings{HoldVersion: true}))

	for _, oldest := range []uint64{0, 1} {
		s := Of(cluster, nodes, rows(Newest, oldest, Newest))
		assert.Equal(t, Progress{Version: 1, Known: 1, Older: []string{"b"}}, s)
		assert.False(t, s.Due(nil))
	}
	assert.Contains(t, Of(cluster, nodes, rows(1, Newest, 1)).Notice(nil).GetText(), "until a, c runs")
	assert.Contains(t, all.Notice(&messages.Settings{HoldVersion: true}).GetText(), "upgrade.hold=false")
	assert.Empty(t, all.Notice(nil))
	assert.Empty(t,
		Of(&messages.ClusterRow{ClusterVersion: Newest}, nodes,
			rows(Newest, Newest, Newest)).Notice(&messages.Settings{HoldVersion: true}))
	gone := rows(Newest, 1, Newest)
	gone[1].State = messages.WorkerState_LEFT
	assert.True(t, Of(cluster, nodes, gone).Due(nil))
	gone[1].State = messages.WorkerState_DECOMMISSIONED // it may come back, with what it holds
	assert.False(t, Of(cluster, nodes, gone).Due(nil))
	assert.False(t, Of(&messages.ClusterRow{ClusterVersion: Newest}, nodes, rows(Newest, Newest, Newest)).Due(nil))
	assert.False(t, Of(nil, nil, nil).Due(nil), "there is no cluster yet")
}
