package simtest

import (
	"bytes"
	"context"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
)

const hotPath, hotBytes = "/models/hot", 2 << 20

// downloads is a cluster in two datacenters with one file, and the edge of a node that has no copy of it.
type downloads struct {
	*probe
	tasks     *coroutines
	edge      *edge.Client
	near, far []*host // the holders in the reader's datacenter, and the others
}

func newDownloads(t *testing.T) *downloads {
	d := &downloads{probe: newProbeOf(t, Params{Seed: 1, Nodes: 8, Still: true, NoArchive: true, LargeCatalog: true})}
	d.story.world.Run(10 * time.Second) // the open volumes spread over the datacenters
	d.inside().large(hotPath, "hot", hotBytes)
	stat := ask[*messages.StatReply](d.probe, gatewayPath,
		&messages.Stat{Header: d.header(), Tenant: clientTenant, Path: hotPath})
	reader := d.story.hosts[slices.IndexFunc(d.story.hosts, func(h *host) bool {
		return stat.Volumes[0].MemberOn(string(h.name)) == nil
	})]
	row, _ := d.story.masterCatalog().Worker(string(reader.name))
	for _, l := range stat.Locations {
		if l.Dc == row.Dc {
			d.near = append(d.near, d.story.hostOf(l.Node))
		} else {
			d.far = append(d.far, d.story.hostOf(l.Node))
		}
	}
	require.True(t, len(d.near) > 0 && len(d.far) > 0, "%v", stat.Locations)
	rt := reader.node.Runtime()
	var err error
	d.tasks, err = newCoroutines(rt)
	require.NoError(t, err)
	t.Cleanup(d.tasks.release)
	d.edge = edge.New(edge.Config{
		Asker: d.tasks, Gateway: rt.Local(gatewayPath), StepTimeout: time.Minute, Env: d.tasks,
		Disk:     func(id string) *actor.PID { return runtime.DiskActor(rt, id) },
		Location: &messages.NodeLocation{Host: row.Host, Rack: row.Rack, Dc: row.Dc},
		Reads:    fetch.Config{CacheBytes: 16 << 20, ReadAheadBytes: 16 << 20},
	})
	return d
}

// load downloads the file concurrently, and returns the bytes that the near and the far holders sent meanwhile.
func (d *downloads) load(clients int, linkBytesPerSecond int64) (near, far int) {
	for _, h := range d.story.hosts {
		h.node.SetBandwidth(linkBytesPerSecond)
	}
	sent := func(hosts []*host) (sum int) {
		for _, h := range hosts {
			sum += int(h.node.SentBytes())
		}
		return sum
	}
	near, far = sent(d.near), sent(d.far)
	ctx, want := timeless{context.Background()}, blob("hot", hotBytes)
	for range clients {
		d.tasks.Go(func() {
			stat, err := d.edge.Stat(ctx, clientTenant, hotPath, false)
			require.NoError(d.t, err)
			content, err := d.edge.Content(ctx, clientTenant, hotPath, stat.Row, 0, hotBytes)
			require.NoError(d.t, err)
			defer content.Close()
			got, err := io.ReadAll(content)
			assert.True(d.t, bytes.Equal(want, got), "%v", err)
			clients--
		})
	}
	require.True(d.t, d.story.world.RunUntil(func() bool { return clients == 0 }, 5*time.Minute))
	require.Empty(d.t, d.story.bad)
	return sent(d.near) - near, sent(d.far) - far
}

func TestDownloads_AHotModelCrossesSlowLinksOnce(t *testing.T) {
	near, far := newDownloads(t).load(20, 400_000) // a block takes longer than the timeout
	assert.InDelta(t, 1.1, float64(near+far)/hotBytes, 0.1)
}

func TestDownloads_StayInTheDatacenter(t *testing.T) {
	near, far := newDownloads(t).load(1, 12_500_000)
	assert.GreaterOrEqual(t, near, hotBytes)
	assert.Less(t, far, hotBytes/20)
}

func TestDownloads_LeaveTheDatacenterIfItsHoldersHang(t *testing.T) {
	d := newDownloads(t)
	for _, h := range d.near {
		h.node.Stall(messages.DiskPath(string(h.name)), time.Hour)
	}
	_, far := d.load(4, 12_500_000)
	assert.InDelta(t, 1.1, float64(far)/hotBytes, 0.1)
}
