package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
)

// putCoded stores three files in one coded volume, and returns their paths, their extents and the volume's hosts.
func (p *probe) putCoded(name string) (paths []string, extents []*messages.Extent, hosts []*host) {
	p.t.Helper()
	for i := range 3 {
		path := fmt.Sprintf("/models/%s-%d", name, i)
		r := p.large(path, "value of "+path, 4000)
		paths, extents, hosts = append(paths, path), append(extents, r.Row.Extents[0]), nil
		require.NotZero(p.t, r.Volumes[0].Erasure)
		require.Equal(p.t, extents[0].Volume, extents[i].Volume)
		for _, m := range r.Volumes[0].Members {
			hosts = append(hosts, p.story.hostOf(m.Disk))
		}
	}
	return paths, extents, hosts
}

// untilVolume runs until the master's row of a volume meets a condition.
func (p *probe) untilVolume(id uint64, what string, so func(*messages.VolumeRow) bool) (row *messages.VolumeRow) {
	p.t.Helper()
	ok := p.story.world.RunUntil(func() bool {
		if c := p.story.masterCatalog(); c != nil {
			row, _ = c.Volume(id)
		}
		return row != nil && row.State != messages.VolumeState_OPEN && so(row)
	}, 3*time.Minute)
	require.True(p.t, ok, "%s: %v", what, row)
	return row
}

func allFragmentsWhole(row *messages.VolumeRow) bool {
	return len(row.Members) == row.Scheme().Fragments() &&
		row.Distinct((*messages.VolumeMember).Whole) == len(row.Members)
}

func volumeFileOf(e *messages.Extent) string { return fmt.Sprintf("volumes/t1/%d.vol", e.Volume) }

func TestStory_FragmentsAreDrainedHealedAndRebuilt(t *testing.T) {
	p := newCodedProbe(t, 4311, 6, "/models/", model.SchemeOf(2, 2))
	paths, extents, hosts := p.putCoded("a")
	id := extents[0].Volume
	wholeWithout := func(h *host) func(*messages.VolumeRow) bool {
		return func(row *messages.VolumeRow) bool {
			return allFragmentsWhole(row) && row.MemberOn(string(h.name)) == nil
		}
	}
	p.host = hosts[0]
	p.send(gatewayPath, &messages.DrainWorker{Header: p.header(), Node: string(hosts[1].name)})
	p.untilVolume(id, "drain", wholeWithout(hosts[1]))

	hosts[2].turnOff(true)
	row := p.untilVolume(id, "evacuation", wholeWithout(hosts[2]))
	p.requireThere(paths)

	for i, e := range extents { // more members than the parity, but in different records
		fs := p.story.hostOf(row.Members[i].Disk).node.FS()
		require.NoError(t, fs.Damage(volumeFileOf(e), int64(e.Offset+e.RecordBytes-1)))
	}
	p.scrub()
	p.untilVolume(id, "scrub", func(row *messages.VolumeRow) bool { return !allFragmentsWhole(row) })
	p.wholeAgain("after the damage")
	p.requireThere(paths)
}

func TestStory_FragmentsOnDecommissionedHostsReturnWithThem(t *testing.T) {
	p := newCodedProbe(t, 4312, 6, "/models/", model.SchemeOf(4, 2))
	require.True(t, p.story.world.RunUntil(func() bool { return p.story.formed(5) }, time.Minute))
	paths, extents, hosts := p.putCoded("a")
	p.host = p.story.master()
	down := []*host{hosts[slices.IndexFunc(hosts, func(h *host) bool { return !h.votes() })]}
	for range 2 {
		down = append(down, p.story.other(append([]*host{p.host}, down...)...))
	}
	for _, h := range down {
		h.turnOff(true)
	}
	p.untilVolume(extents[0].Volume, "decommission", func(*messages.VolumeRow) bool {
		return !slices.ContainsFunc(down,
			func(h *host) bool { return p.stateOf(h) != messages.WorkerState_DECOMMISSIONED })
	})
	p.story.world.Run(10 * time.Second)
	assert.Len(t, p.affected(), len(paths))
	for _, h := range down {
		h.turnOn()
	}
	p.wholeAgain("after their return")
	assert.Empty(t, p.affected())
	p.requireThere(paths)
}

func TestStory_ARecordWithTooFewFragmentsDoesNotStrandItsOpenVolume(t *testing.T) {
	p := newCodedProbe(t, 4315, 4, "/models/", model.SchemeOf(2, 2))
	paths, extents, hosts := p.putCoded("a")
	bad := extents[0]
	for _, h := range hosts[1:] {
		require.NoError(t, h.node.FS().Damage(volumeFileOf(bad), int64(bad.Offset+bad.RecordBytes-1)))
	}
	p.story.crashAll(false)
	p.untilVolume(bad.Volume, "salvage", func(row *messages.VolumeRow) bool { return row.LiveRecords == 1 })
	p.requireThere(paths[1:])
}

// The rebuild of the lost files fails at their first record, or after it.
func TestStory_MembersThatCannotBeRebuiltDoNotStrandTheirOpenVolume(t *testing.T) {
	for record := range 2 {
		t.Run(fmt.Sprint("record ", record), func(t *testing.T) {
			p := newCodedProbe(t, 4316, 4, "/models/", model.SchemeOf(2, 2))
			paths, extents, hosts := p.putCoded("a")
			bad, file := extents[record], volumeFileOf(extents[0])
			require.NoError(t, hosts[1].node.FS().Damage(file, int64(bad.Offset+bad.RecordBytes-1)))
			for _, h := range hosts[2:] {
				require.NoError(t, h.node.FS().Remove(file))
				require.NoError(t, h.node.FS().Remove(strings.TrimSuffix(file, "vol")+"meta"))
			}
			p.story.crashAll(false)
			p.untilVolume(bad.Volume, "salvage", func(row *messages.VolumeRow) bool { return row.LiveRecords == 1 })
			p.requireThere(slices.Delete(paths, record, record+1))
		})
	}
}

// The members have 3, 1, 2 and 2 records, and join in this order. The third record cannot be completed.
func TestStory_ARestoreFindsCodedRecordsAsTheirFragmentsArrive(t *testing.T) {
	p := newCodedProbe(t, 4313, 4, "/models/", model.SchemeOf(2, 2))
	file := p.backup()
	paths, extents, hosts := p.putCoded("newer")
	p.restore(file)
	for i, h := range hosts {
		if i > 0 {
			f, err := h.node.FS().Open(volumeFileOf(extents[0]))
			require.NoError(t, err)
			require.NoError(t, f.Truncate(int64(extents[min(i, 2)].Offset)))
			require.NoError(t, f.Close())
		}
		h.turnOn()
		id := extents[0].Volume
		p.untilVolume(id, "report",
			func(row *messages.VolumeRow) bool { return row.MemberOn(string(h.name)).GetFenced() })
		p.untilVolume(id, "scan", func(row *messages.VolumeRow) bool { return int(row.LiveRecords) == min(i, 2) })
	}
	// The last record waits for every worker. The restore has registered the id in the new directory, which a simulated
	// host does not use.
	require.Nil(t, ask[*messages.RemoveNodeReply](p, gatewayPath,
		&messages.RemoveNode{Header: p.header(), Node: string(p.host.data.Dir.Identity().NodeID)}).Error)
	p.scanned()
	p.wholeAgain("after the scan")
	assert.Len(t, p.lostAndFound(), 2)
	hosts[0].turnOff(true)
	p.requireFound(paths[:2])
}

func TestStory_AReplayRestoresCodedAndEncodedFilesWithoutKeys(t *testing.T) {
	p := newCodedProbe(t, 4314, 3, "/sessions/", model.SchemeOf(2, 1))
	master := p.story.master()
	p.host = master
	client, key := p.edgeOf(master), &[32]byte{7}
	_, err := client.SetEncoding(t.Context(),
		&messages.SetEncoding{Tenant: clientTenant, Rule: &messages.EncodingRule{Prefix: "/models/", Compress: true}})
	require.NoError(t, err)
	paths := []string{"/models/text", "/models/secret", "/sessions/text", "/sessions/secret"}
	p.loseEntries(func() {
		for _, path := range paths {
			body := strings.NewReader(strings.Repeat(path, 1000))
			req := &model.PutRequest{Tenant: clientTenant, Path: path, Body: body, Size: body.Size()}
			if strings.HasSuffix(path, "secret") {
				req.Encryption = model.Encryption{Mode: model.WithCustomerKey, CustomerKey: key,
					Verifier: make([]byte, 32)}
			}
			r, err := client.Put(t.Context(), req)
			require.NoError(t, err)
			require.True(t, r.Row.Extents[0].Encoding != nil || r.Volumes[0].Erasure != 0, path)
		}
	})
	p.story.world.Run(5 * time.Second) // the sweep quarantines the coded volume
	p.comeBackUnderAnotherID(master)

	client = p.edgeOf(master)
	done, err := recovery.Redo(t.Context(), client, master.node.FS())
	require.NoError(t, err)
	require.GreaterOrEqual(t, done[0].Created, len(paths))
	for _, path := range paths {
		s, err := client.Stat(t.Context(), clientTenant, path, true)
		require.NoError(t, err, "%+v", done)
		e := s.Row.Extents[0]
		content, err := client.ReadExtent(model.ReadingWith(t.Context(), key), e, 0, e.ContentBytes(), nil)
		require.NoError(t, err)
		assert.Equal(t, strings.Repeat(path, 1000), string(content))
		assert.Equal(t, strings.HasSuffix(path, "secret"), s.Row.NeedsCustomerKey() && e.Encoding.GetKey() != 0, path)
	}
}

// loseEntries makes changes, and restarts the two followers of three nodes with their logs from before.
func (p *probe) loseEntries(change func()) {
	t, master := p.t, p.story.master()
	p.story.world.Run(time.Second)
	others := []*host{p.story.other(master)}
	others = append(others, p.story.other(master, others[0]))
	old := []diskState{others[0].copyDisk(), others[1].copyDisk()}
	change()
	p.putMany("last", 5)
	p.story.world.Run(time.Second)
	for _, h := range p.story.hosts {
		h.turnOff(false)
	}
	master.staleRaftID, p.story.watch = master.data.Dir.Identity().RaftID, newWatched()
	for i, h := range others {
		require.NoError(t, h.putBack(old[i].disk, "log", "snapshots"))
		h.turnOn()
	}
	require.True(t, p.story.world.RunUntil(func() bool { return others[0].ready && others[1].ready }, time.Minute))
}
