package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

// longPath returns one of the longest paths that a file can have.
func longPath(i int) string {
	return fmt.Sprintf("/models/%0*d", model.MaxStoredPathBytes-len("/models/"), i)
}

func TestStory_LongPathsSurviveCompactionAndRecovery(t *testing.T) {
	p := newProbe(t, 2401)
	p.sendLarge(longPath(0), "kept", model.TierCritical)
	p.answered(1)
	row, _ := p.host.catalog.Stat(clientTenant, longPath(0))
	first, kept := row.Extents[0].Volume, map[string]string{longPath(0): "kept"}
	for n := 0; p.volumes()[first] != nil && p.volumes()[first].State == messages.VolumeState_OPEN; n++ {
		require.Less(t, n, 40, "the volume never gets full")
		p.fill(40, model.TierCritical, kept)
		p.story.world.Run(2 * time.Second)
	}
	require.True(t,
		p.story.world.RunUntil(func() bool { return p.volumes()[first] == nil && p.compacted() }, time.Minute))
	p.checkKept(kept)

	p.journaled()
	require.Nil(t, p.put(longPath(1), "not in the archive", nil).Error)
	p.story.loseTheLog(t, false)
	_, err := recovery.Recover(p.story.recoverOptions(p.host, true))
	require.NoError(t, err)
	p.comeBack(p.host)
	path := longPath(1) // unless the archive has missed it
	for _, found := range p.lostAndFound() {
		if row, _ := p.host.catalog.Stat(clientTenant, found); row.Meta["original-path"] == longPath(1) {
			path = found
		}
	}
	kept[path] = "not in the archive"
	p.checkKept(kept)
}

// Together the paths are larger than a message between nodes may be.
func TestStory_ManyLongPathsAreStoredThroughAnotherNodeThanTheMaster(t *testing.T) {
	p := grown(t, 2402, "ssd", "ssd")
	p.present(2)
	p.host = p.story.other(p.story.master())
	p = p.inside()
	batch := &messages.PutBatch{Header: p.header()}
	for i := range model.MaxBatchGroupItems {
		file := &messages.FileAttributes{Tenant: clientTenant, Path: longPath(i)}
		batch.Items = append(batch.Items, &messages.Put{File: file})
	}
	reply := ask[*messages.PutBatchReply](p, gatewayPath, batch)
	require.Len(t, reply.Items, len(batch.Items), "%v", reply.Error)
	for _, item := range reply.Items {
		require.Nil(t, item.Error)
	}
}
