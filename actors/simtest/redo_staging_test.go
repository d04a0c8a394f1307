package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

func TestStory_AStagedFileIsReplayedIntoItsAreaOrSetAside(t *testing.T) {
	c := newForgetfulCluster(t, 1732)
	service := releases.Service{Store: c.edgeOf(c.master), Tenant: clientTenant}
	kept, err := service.Stage(t.Context(), "/models/m")
	require.NoError(t, err)
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	forgotten, err := service.Stage(t.Context(), "/models/m")
	require.NoError(t, err)
	require.Nil(t, c.put(kept+"w", "kept", nil).Error)
	require.Nil(t, c.put(forgotten+"w", "forgotten", nil).Error)

	page, err := c.replayLostPeriod().List(t.Context(),
		&messages.List{Header: &messages.Header{}, Tenant: clientTenant, Prefix: model.LostFoundDir})
	require.NoError(t, err)
	assert.Equal(t, "kept", c.value(kept+"w"))
	require.Len(t, page.Files, 1)
	assert.Contains(t, page.Files[0].Path, "/models/m/w~")
}

func TestStory_ALostReleaseIsReportedAndItsFilesAreSetAside(t *testing.T) {
	c := newForgetfulCluster(t, 1733)
	service := releases.Service{Store: c.edgeOf(c.master), Tenant: clientTenant}
	publish := func(name string) {
		require.Nil(t, c.put("/models/m/w", name, nil).Error)
		_, err := service.Publish(t.Context(), releases.Publication{Directory: "/models/m", Name: name})
		require.NoError(t, err)
	}
	publish("kept")
	publish("deleted")
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	publish("forgotten")
	require.NoError(t, service.Delete(t.Context(), "/models/m", "deleted"))
	c.putMany("last", 5)
	c.story.world.Run(time.Second)
	c.endLostPeriod()
	c.comeBackUnderAnotherID(c.master)

	done, err := recovery.Redo(t.Context(), c.edgeOf(c.master), c.master.node.FS())
	require.NoError(t, err)
	assert.Equal(t, 1, done[0].Aside)
	assert.Equal(t, 3, done[0].Named, "the publish, the current release and the deletion")
	assert.Len(t, c.story.master().catalog.Releases(clientTenant, "/models/m/"), 2)
}
