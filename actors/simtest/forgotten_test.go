package simtest

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/worker"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// forgetfulCluster is a cluster of four nodes whose master is about to be replaced by voters that lack
// a part of the log.
type forgetfulCluster struct {
	*probe
	master, lagging, forgetful *host // these vote
	worker                     *host
	old                        diskState // of forgetful
	laggingID                  uint64    // its Raft id
	known                      uint64    // number of the next volume, as far as forgetful knows
}

// patientInterval is so long that a voter that is briefly offline is not replaced.
const patientInterval = 3 * time.Second

func newForgetfulCluster(t *testing.T, seed uint64, disks ...diskModel) *forgetfulCluster {
	t.Helper()
	c := &forgetfulCluster{probe: newProbeWith(t, Params{Seed: seed, Nodes: 4, Still: true}, func(p *probe) {
		for n := range 4 {
			h := &host{story: p.story, number: n + 1, name: model.NodeID(fmt.Sprintf("n-%d", n+1))}
			h.tune = func(opt *actors.Options) { opt.HeartbeatInterval = patientInterval }
			p.story.hosts = append(p.story.hosts, h)
			for i, m := range disks {
				h.mounts = append(h.mounts, worker.Mount{Path: mountPath(i), DiskType: m.diskType})
			}
			h.node = p.story.world.AddNode(h.name, vfs.NewMemFS(seed<<8+uint64(n)), 1, h.boot)
			for i, m := range disks {
				h.install(mountPath(i), m)
			}
			h.keepUp()
		}
	})}
	require.True(t, c.story.world.RunUntil(func() bool {
		return c.story.serving() && c.story.master().votes()
	}, time.Minute), "there are three voters")
	c.master = c.story.master()
	c.host = c.master
	for _, h := range c.story.hosts {
		switch {
		case h == c.master:
		case !h.votes():
			c.worker = h
		case c.lagging == nil:
			c.lagging = h
		default:
			c.forgetful = h
		}
	}
	require.NotNil(t, c.worker)
	return c
}

// beginLostPeriod stops a voter and remembers the disk of another one.
func (c *forgetfulCluster) beginLostPeriod() {
	c.laggingID = c.lagging.data.Dir.Identity().RaftID
	c.lagging.turnOff(false)
	c.old, c.known = c.forgetful.copyDisk(), c.master.catalog.Cluster().NextVolume
	c.story.world.Run(time.Second)
}

// endLostPeriod lets the two voters that know nothing of it elect a master, while the old one is down.
func (c *forgetfulCluster) endLostPeriod() {
	c.t.Helper()
	require.Contains(c.t, c.master.conf().Voters, c.laggingID, "no other node has taken its place")
	c.forgetful.turnOff(false)
	c.master.turnOff(false)
	require.NoError(c.t, c.forgetful.putBack(c.old.disk, "log", "snapshots"))
	for _, d := range c.forgetful.disks { // their commit marks would prevent the election
		require.NoError(c.t, d.FS().Remove("volumes/commit-mark"))
	}
	c.master.staleRaftID = c.master.data.Dir.Identity().RaftID
	c.story.watch = newWatched() // what only the master knows begins anew
	c.lagging.turnOn()
	c.forgetful.turnOn()
	require.True(c.t, c.story.world.RunUntil(func() bool { return c.forgetful.ready && c.lagging.ready }, time.Minute),
		"two of three elect a master: %s", c.story.state())
	c.host = c.story.master()
}

// volumeFiles returns the bytes of the copies on a host, including quarantined ones, by name.
func (h *host) volumeFiles(t *testing.T) map[string][]byte {
	t.Helper()
	out := make(map[string][]byte)
	for _, name := range h.node.FS().Names() {
		if !strings.HasSuffix(name, ".vol") {
			continue
		}
		f, err := h.node.FS().OpenReadOnly(name)
		require.NoError(t, err)
		size, err := f.Size()
		require.NoError(t, err)
		out[name] = make([]byte, size)
		_, _ = f.ReadAt(out[name], 0) // io.EOF at the end
		require.NoError(t, f.Close())
	}
	return out
}

func TestStory_CopiesFromAPeriodThatTheVotersHaveForgottenAreKept(t *testing.T) {
	for number := range uint64(4) {
		c := newForgetfulCluster(t, 880+number)
		before := c.putMany("before", 10)
		c.beginLostPeriod()
		for round := range 2 { // each time the volumes are sealed, and new ones made
			c.worker.turnOff(false)
			c.worker.turnOn()
			c.story.world.Run(2 * patientInterval)
			c.putMany(fmt.Sprintf("lost/%d", round), 10)
		}
		require.Greater(t, c.master.catalog.Cluster().NextVolume, c.known,
			"volumes were made that the others do not know")
		lost := make(map[string][]byte)
		for name, content := range c.worker.volumeFiles(t) {
			id, err := strconv.ParseUint(strings.TrimSuffix(path.Base(name), ".vol"), 10, 64)
			require.NoError(t, err)
			if id >= c.known && bytes.Contains(content, []byte("/models/lost/")) {
				lost[name] = content
			}
		}
		require.NotEmpty(t, lost, "the worker has copies from the lost period")
		c.endLostPeriod()

		c.requireThere(before)
		since := c.putMany("since", 20)
		c.story.world.Run(3 * time.Minute)
		now := c.worker.volumeFiles(t)
		for name, content := range lost {
			assert.True(t, slices.ContainsFunc(keysOf(now), func(other string) bool {
				return bytes.HasPrefix(now[other], content)
			}),
				"%d: %s is gone; there are %v", number, name, keysOf(now))
		}
		c.requireThere(before)
		c.requireThere(since)
		require.Empty(t, c.story.bad)
	}
}

func keysOf(files map[string][]byte) []string {
	return slices.Sorted(maps.Keys(files))
}

// The forgotten period moved the only copy of a volume: the catalog looks for it where it was.
func TestStory_ACopyThatAForgottenPeriodHasMovedIsFoundWhereItIs(t *testing.T) {
	found := 0
	for number := range uint64(4) {
		c := newForgetfulCluster(t, 890+number)
		var files []string
		copies := make(map[string]string)
		c.host = c.worker
		for n := range 20 {
			file := fmt.Sprintf("/cache/%02d", n)
			require.Nil(t, c.put(file, "value of "+file, nil).Error)
			files = append(files, file)
			r := ask[*messages.StatReply](c.probe, gatewayPath, &messages.Stat{
				Header: c.header(), Tenant: clientTenant, Path: file,
			})
			copies[file] = fmt.Sprintf("volumes/t3/%d.vol", r.Row.Extents[0].Volume)
		}
		c.host = c.master
		c.story.world.Run(time.Second)
		c.beginLostPeriod()
		require.Nil(t, ask[*messages.StartJobReply](c.probe, gatewayPath,
			&messages.DrainWorker{Header: c.header(), Node: string(c.worker.name)}).Error)
		require.True(t, c.story.world.RunUntil(func() bool {
			return !slices.ContainsFunc(c.master.catalog.Volumes(), func(v *messages.VolumeRow) bool {
				return slices.ContainsFunc(v.Members, func(m *messages.VolumeMember) bool {
					return m.Disk == string(c.worker.name)
				})
			})
		}, 2*time.Minute))
		c.story.world.Run(3 * time.Second)
		there := c.forgetful.volumeFiles(t)
		c.endLostPeriod()
		c.story.world.Run(3 * time.Minute)
		for _, file := range files {
			if bytes.Contains(there[copies[file]], []byte(file)) {
				found++
				assert.Equal(t, "value of "+file, c.value(file), "%d", number)
			}
		}
		require.Empty(t, c.story.bad)
	}
	require.NotZero(t, found, "a copy was moved to a node that is there")
}
