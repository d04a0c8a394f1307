package upgrade

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// next is a synthetic cluster version, in which the existing fields of nextAdds count as new.
const next = Newest + 1

var nextAdds = Additions{
	{Name: "tiercel.v1.Conditions.source", Since: next, Optional: true},
	{Name: "tiercel.v1.Conditions.source_version", Since: next, Optional: true},
	{Name: "tiercel.v1.Command.evict", Since: next},
	{Name: "tiercel.v1.ReleaseBrake", Since: next},
	{Name: "tiercel.v1.Extent.offset", Since: next},
	{Name: "tiercel.v1.ChangeVersion.SET_LOCK", Since: next},
}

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
	same, err := Fit(nextAdds, cmd, next)
	require.NoError(t, err)
	assert.Same(t, cmd, same)

	older, err := Fit(nextAdds, cmd, Newest)
	require.NoError(t, err)
	want := copyOnto("")
	want.GetPutFile().File.Conditions.SourceVersion = 0
	assert.True(t, proto.Equal(want, older), "%v", older)
	assert.Equal(t, "/a", cmd.GetPutFile().File.Conditions.Source, "what was sent is not changed")

	plain := &messages.Command{Kind: &messages.Command_DropVolume{DropVolume: &messages.DropVolume{Volume: 1}}}
	same, err = Fit(nextAdds, plain, Newest)
	require.NoError(t, err)
	assert.Same(t, plain, same)
}

func TestFit_RefusesWhatAnOlderClusterCannotFollow(t *testing.T) {
	for name, cmd := range map[string]proto.Message{
		"ReleaseBrake":  &messages.ReleaseBrake{},
		"Command.evict": &messages.Command{Kind: &messages.Command_Evict{Evict: &messages.Evict{}}},
		"Extent.offset": &messages.Command{Kind: &messages.Command_PutFile{
			PutFile: &messages.PutFile{Extents: []*messages.Extent{{}, {Offset: 1}}},
		}},
		"SET_LOCK": &messages.Command{Kind: &messages.Command_ChangeVersion{
			ChangeVersion: &messages.ChangeVersion{Action: messages.ChangeVersion_SET_LOCK},
		}},
	} {
		_, err := Fit(nextAdds, cmd, Newest)
		assert.Equal(t, model.CodeConflict, model.CodeOf(err), name)
		assert.ErrorContains(t, err, name)
		_, err = Fit(nextAdds, cmd, next)
		assert.NoError(t, err)
	}
}

func TestFit_RejectsASettingThatAnOperatorHasChosenInsteadOfOmittingIt(t *testing.T) {
	chosen := &messages.Settings{AcrossDisks: true}
	_, err := Fit(Added, &messages.ChangeSettings{Settings: chosen}, model.Version02-1)
	assert.ErrorContains(t, err, "tiercel upgrade finalize")

	bootstrap := &messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{Settings: chosen}}}
	fitted, err := Fit(Added, bootstrap, model.Version02-1)
	require.NoError(t, err, "there it is only a default")
	assert.False(t, fitted.GetBootstrap().Settings.AcrossDisks)
}

func TestProgress_TheOldestNodeThatHasNotLeftDecides(t *testing.T) {
	cluster := &messages.ClusterRow{ClusterVersion: Newest}
	nodes := []string{"a", "b", "c"}
	rows := func(knows ...uint64) (out []*messages.WorkerRow) {
		for _, k := range knows {
			out = append(out, &messages.WorkerRow{MaxClusterVersion: k, State: messages.WorkerState_HEALTHY})
		}
		return out
	}
	all := Of(cluster, nodes, rows(next, next, next))
	assert.Equal(t, Progress{Version: Newest, Newest: next}, all)
	assert.Equal(t, "upgrade_not_finalized", all.Notice().GetCode())

	mixed := Of(cluster, nodes, rows(Newest, next, Newest))
	assert.Equal(t, Progress{Version: Newest, Newest: next, Older: []string{"a", "c"}}, mixed)
	assert.Contains(t, mixed.Notice().GetText(), "still runs on a, c")

	gone := rows(next, Newest, next)
	gone[1].State = messages.WorkerState_LEFT
	assert.Empty(t, Of(cluster, nodes, gone).Older)
	gone[1].State = messages.WorkerState_DECOMMISSIONED // it may come back, with what it holds
	assert.Equal(t, []string{"b"}, Of(cluster, nodes, gone).Older)

	assert.Nil(t, Of(&messages.ClusterRow{ClusterVersion: next}, nodes, rows(next, next, next)).Notice())
	assert.Nil(t, Of(nil, nil, nil).Notice(), "there is no cluster yet")
}
