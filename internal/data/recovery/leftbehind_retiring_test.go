package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
)

func TestLeftBehind_CountsTheFilesThatCompactionHasNotMovedYet(t *testing.T) {
	b := &base{cat: catalog.New(kv.NewIndex())}
	apply := func(cmd *messages.Command) uint64 {
		res, err := b.cat.Apply(b.cat.Applied()+1, cmd)
		require.NoError(t, err)
		require.Empty(t, res.Code, res.Message)
		return res.Id
	}
	apply(&messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
		ClusterId: "c", ReplicationFactor: 2, ClusterVersion: upgrade.Newest,
	}}})
	apply(&messages.Command{Kind: &messages.Command_RegisterWorker{RegisterWorker: &messages.RegisterWorker{
		Node: "gone", Worker: &messages.WorkerRow{
			Address: "x:1", DiskType: "ssd", Incarnation: 1, RaftId: 1, MaxClusterVersion: upgrade.Newest,
		},
	}}})
	volume := apply(&messages.Command{Kind: &messages.Command_CreateVolume{CreateVolume: &messages.CreateVolume{
		Tier: 1, Members: []string{"gone"},
	}}})
	apply(&messages.Command{Kind: &messages.Command_PutFile{PutFile: &messages.PutFile{
		File:    &messages.FileAttributes{Tenant: model.DefaultTenant, Path: "/a", Tier: 1, SizeBytes: 10},
		Extents: []*messages.Extent{{Volume: volume, Generation: 1, Offset: 32, RecordBytes: 100, BodyBytes: 10}},
	}}})
	apply(&messages.Command{Kind: &messages.Command_SealVolume{SealVolume: &messages.SealVolume{
		Volume: volume, Generation: 1, SurvivorEnd: 132,
	}}})
	apply(&messages.Command{Kind: &messages.Command_RetireVolume{RetireVolume: &messages.RetireVolume{
		Volume: volume, Generation: 1,
	}}})
	assert.Equal(t, &Left{Volumes: 1, Bytes: 100, Files: 1, Adoptable: true}, b.leftBehind(nil, 2, []uint64{1}))
}
