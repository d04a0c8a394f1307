package recovery

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// rotatedCluster has retired the key of all content. As the catalog does, it accepts that key only in a replay.
type rotatedCluster struct {
	playedCluster
	pin *messages.ReaderPin
}

func (c *rotatedCluster) Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if req.ReplayOf == 0 {
		return nil, refusal.New("key_retired", "key", "default", "version", "1").Err("put")
	}
	return c.playedCluster.Put(ctx, req)
}

func (c *rotatedCluster) Ask(ctx context.Context, m messages.Headed) (messages.Answer, error) {
	if update, ok := m.(*messages.UpdatePin); ok {
		c.pin = update.Pin
	}
	return c.playedCluster.Ask(ctx, m)
}

// redoWith returns a function that replays /new, and what change has added.
func redoWith(t *testing.T, change func(*messages.LostPart)) (*rotatedCluster, func() error) {
	c, fs := &rotatedCluster{playedCluster: playedCluster{files: map[string]*messages.FileRow{}, room: 9}}, keptNew(t)
	part, err := readLostPart(fs, keptPrefix+"1-100")
	require.NoError(t, err)
	change(part)
	require.NoError(t, writeLostPart(fs, keptPrefix+"1-100", part))
	return c, func() error {
		_, err := Redo(t.Context(), c, fs)
		return err
	}
}

func TestRedo_StoresFilesAndPartsWhoseKeyIsRetired(t *testing.T) {
	c, redo := redoWith(t, func(part *messages.LostPart) {
		part.Uploads = []*messages.LostUpload{{
			Tenant: "t", Parts: []*messages.LostFile{{Path: "1", Row: &messages.FileRow{Version: 121}}},
			Upload: &messages.ListedUpload{
				Ref: &messages.MultipartRef{Name: "u", Id: 50}, Row: &messages.MultipartRow{File: &messages.FileRow{}},
			},
		}}
	})
	require.NoError(t, redo())
	assert.Len(t, c.files, 2)
}

func TestRedo_PinsCodedVolumesUntilItIsDone(t *testing.T) {
	c, redo := redoWith(t, func(part *messages.LostPart) { part.Coded = []*messages.VolumeRow{{Id: 7}} })
	c.room = 0
	require.Error(t, redo())
	require.Equal(t, []uint64{7}, c.pin.GetVolumes())
	assert.NotZero(t, c.pin.LeaseMs)
	c.room = 1
	require.NoError(t, redo())
	assert.Zero(t, c.pin.LeaseMs)
}
