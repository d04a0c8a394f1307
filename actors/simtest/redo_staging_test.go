package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/releases"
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
