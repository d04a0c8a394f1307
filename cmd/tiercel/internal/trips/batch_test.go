package trips

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/edge"
)

func TestBudget_BatchRead(t *testing.T) {
	const count, size, limit = 1000, 4 << 10, 25
	// Without its disks and its cache, an edge reads every file from another node.
	elsewhere := func(cfg *edge.Config) {
		cfg.Disks = nil
		cfg.Reads.CacheBytes = 0
	}
	withCluster(t, options{edge: elsewhere}, func(c *cluster) {
		ctx := c.t.Context()
		all := content(1, count*size)
		var paths []string
		var files []tiercel.BatchFile
		for i := range count {
			paths = append(paths, fmt.Sprint("/models/set/", i))
			files = append(files, tiercel.BatchFile{Path: paths[i], Content: all[i*size:][:size], Hash: true})
		}
		refused, err := c.master.client.PutBatch(ctx, files, model.TierCritical)
		require.NoError(c.t, err)
		require.Empty(c.t, refused)
		_, err = c.master.client.Publish(ctx, api.PublishRequest{Directory: "/models/set", Name: "v1"})
		require.NoError(c.t, err)
		read := func(client *tiercel.Client) func() {
			return func() {
				var got []byte
				for data, err := range client.Gather(ctx, paths) {
					require.NoError(c.t, err)
					got = append(got, data...)
				}
				require.True(c.t, bytes.Equal(all, got), "wrong content or order")
			}
		}

		// The first read has not measured the holders yet, so their windows are still closed.
		for _, entry := range c.entries() {
			var trips float64
			moved := c.trafficOf(func() { trips = c.roundTrips(read(entry.client)) }).total()
			c.t.Logf("first /batch/read at the %s: %.1f", entry.role, trips)
			assert.LessOrEqual(c.t, trips, float64(limit), entry.role)
			assert.Greater(c.t, moved.bytes, count*size, "the content did not come from other nodes")
		}
		c.budget("/batch/read of 1,000 files of a release", limit, func(entry *node) func() {
			return read(entry.client.InRelease("v1"))
		})
	})
}
