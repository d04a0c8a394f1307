package edge

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/barrier"
	"tiercel/messages"
)

func TestStat_RecordsTheFileForTheBarrierWithOrWithoutTheGateway(t *testing.T) {
	row := &messages.FileRow{Tier: 1, Version: 5}
	for name, direct := range map[string]*messages.StatReply{"directly": {Row: row}, "by the gateway": nil} {
		c := (&fakeCluster{file: row}).client()
		c.cfg.Ready = ready
		c.cfg.StatDirectly = func(*messages.Stat) *messages.StatReply { return direct }
		var tracker barrier.Tracker
		_, err := c.Stat(tracker.Attach(t.Context()), "t", "/a", false)
		require.NoError(t, err)
		_, needed := tracker.Needed()
		assert.True(t, needed, "a file that was found %s needs a Barrier", name)
	}
}
