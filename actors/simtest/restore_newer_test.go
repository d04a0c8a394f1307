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
	"tiercel/store/vfs"
)

// restore stops all hosts, makes workers of them, and starts a new host from a backup. It returns the stopped hosts.
func (p *probe) restore(file recovery.Dir) (old []*host) {
	p.t.Helper()
	return p.restoreCatalog(file, func(old []*host) {
		opt := p.story.recoverOptions(old[0], true)
		opt.DiscardLog = true
		_, err := recovery.AsWorker(opt)
		require.NoError(p.t, err)
	})
}

// restoreCatalog stops all hosts, passes them to prepare, and starts a new host from a backup.
func (p *probe) restoreCatalog(file recovery.Dir, prepare func(old []*host)) (old []*host) {
	p.t.Helper()
	old = slices.Clone(p.story.hosts)
	for _, h := range old {
		if !h.gone {
			h.turnOff(false)
		}
	}
	p.story.watch = newWatched()
	disk := vfs.NewMemFS(79)
	_, err := recovery.Restore(recovery.Options{
		Dirs: []recovery.Dir{{Name: "fresh", FS: disk}}, Backup: file, Random: randomReader{p.story.random},
		Now: p.story.world.Now(),
	})
	require.NoError(p.t, err)
	prepare(old)
	p.story.params.Nodes = max(2, p.story.params.Nodes) // a single node does not look for others
	p.host = p.story.addHostWith(disk)
	p.waitReady()
	return old
}

// putNewer stores files in the given directories, and returns their paths.
func (p *probe) putNewer(name string, count int, dirs ...string) (paths []string) {
	p.t.Helper()
	for n := range count {
		for _, dir := range dirs {
			path := fmt.Sprintf("%s/%s-%d", dir, name, n)
			require.Nil(p.t, p.put(path, "value of "+path, nil).Error)
			paths = append(paths, path)
		}
	}
	return paths
}

// requireFound requires that the content of each path is under /lost+found, and not at the path.
func (p *probe) requireFound(paths []string) {
	p.t.Helper()
	lost := p.lostAndFound()
	for _, path := range paths {
		at := slices.IndexFunc(lost, func(f string) bool { return strings.Contains(f, path+"~") })
		require.GreaterOrEqual(p.t, at, 0, "%s is not under /lost+found: %v", path, lost)
		assert.Equal(p.t, "value of "+path, p.value(lost[at]))
		assert.Empty(p.t, p.value(path), "%s came back to its old path", path)
	}
}

func TestStory_ARestoreKeepsNewerFilesUnderLostAndFound(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		p := newProbeOf(t, Params{Seed: 1500 + uint64(nodes), Nodes: nodes, Still: true})
		want := p.mixed(4)
		file := p.backup()
		newer := p.putNewer("newer", 40, "/models", "/vectors", "/cache")
		for _, h := range p.restore(file) {
			h.turnOn()
		}
		p.scanned()
		p.requireAll(want)
		p.requireFound(newer)
		for _, found := range p.lostAndFound() { // a write that was retried on another volume is there twice
			assert.Contains(t, found, "/newer-", "nothing from before the backup")
		}
		require.Empty(t, p.story.bad)
	}
}

// A supervisor restarts a node within seconds, before its operator can run `recover --worker`.
func TestStory_RestartsDoNotQuarantineTheVolumesOfARestoredCluster(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 1510, Nodes: 1, Still: true})
	want := p.mixed(4)
	disk := p.restoreCatalog(p.backup(), func([]*host) {})[0].node.FS()
	for range 3 {
		h := p.story.addHostWith(disk)
		require.True(t, p.story.world.RunUntil(func() bool { return !h.node.Up() }, 30*time.Second), p.story.state())
		require.ErrorContains(t, h.node.Halted(), "tiercel recover --worker")
		h.turnOff(false)
		h.gone, disk = true, h.node.FS()
	}
	_, err := recovery.AsWorker(recovery.Options{
		Dirs: []recovery.Dir{{Name: "old", FS: disk}}, Random: randomReader{p.story.random}, Apply: true,
	})
	require.NoError(t, err)
	p.story.addHostWith(disk)
	p.scanned()
	p.requireAll(want)
}

// One replica stops early, so its copies are short. It joins first, and the others much later.
func TestStory_ARestoreKeepsWhatOnlyALateReplicaHas(t *testing.T) {
	for number := range 3 {
		p := newProbeOf(t, Params{Seed: 1510 + uint64(number), Nodes: 3, Still: true})
		p.story.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
		p.host = p.story.master()
		want := p.mixed(2)
		file := p.backup()
		newer := p.putNewer("early", 3, "/models", "/vectors")
		short := p.story.other(p.host)
		short.turnOff(false)
		old := short.copyDisk()
		short.turnOn()
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute))
		newer = append(newer, p.putNewer("middle", 3, "/models", "/vectors")...)
		if number > 0 { // its disk lacks the end of volumes that it shares with the others
			p.story.world.Run(time.Second)
			file, newer = p.backup(), p.putNewer("before-the-copy", 3, "/models", "/vectors")
			old = short.copyDisk()
		}
		newer = append(newer, p.putNewer("late", 10, "/models", "/vectors")...)
		short.turnOff(false)
		require.NoError(t, short.putBack(old.disk, "volumes/t1", "volumes/t2"))
		others := slices.DeleteFunc(p.restore(file), func(h *host) bool { return h == short })
		p.story.world.Run(time.Duration(number) * 20 * heartbeatInterval)
		short.turnOn()
		p.story.world.Run(30 * heartbeatInterval)
		for _, h := range others {
			h.turnOn()
			p.story.world.Run(2 * time.Second)
		}
		p.scanned()
		p.requireAll(want)
		p.requireFound(newer)
		require.True(t, p.story.world.RunUntil(func() bool { return len(p.story.unverified()) == 0 }, 2*time.Minute))
		require.Empty(t, p.story.bad)
	}
}

func TestStory_TheScanAfterARestoreSurvivesCrashesAndIgnoresQuotas(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 1520, Nodes: 1, Still: true})
	want := p.mixed(2)
	used, _ := p.story.master().catalog.Tenant(clientTenant)
	p.limit(used.UsedBytes)
	file := p.backup()
	p.limit(1 << 40)
	newer := p.putNewer("newer", 150, "/models", "/vectors")
	old := p.restore(file)[0]
	old.turnOn()
	crashes := 0
	for files := used.Files; files < used.Files+int64(len(newer)); crashes++ {
		require.True(t, p.story.world.RunUntil(func() bool {
			m := p.story.master()
			return m != nil && m.catalog != nil && m.catalog.Totals().Files > files
		}, 2*time.Minute), "the scan has stopped at %d files", files)
		files = p.story.master().catalog.Totals().Files
		[]*host{p.host, old}[crashes%2].node.Crash(true)
		p.story.powerCut = true
	}
	assert.Greater(t, crashes, 1)
	p.scanned()
	delete(want, "/cache/0") // rebuildable
	delete(want, "/cache/1")
	p.requireAll(want)
	p.requireFound(newer)
	// A write whose volume was sealed before its commit was repeated in another volume, and has left two records.
	var origins, records []string
	for _, path := range p.lostAndFound() {
		origin, record, _ := strings.Cut(strings.TrimPrefix(path, "/lost+found/2"), "~")
		assert.NotContains(t, records, record, "a record was stored twice")
		origins, records = append(origins, origin), append(records, record)
	}
	assert.ElementsMatch(t, newer, slices.Compact(origins))
	require.Empty(t, p.story.bad)
}

func TestStory_ARestoreKeepsANewerUploadThatCompactionHasMoved(t *testing.T) {
	p := newProbe(t, 1530)
	file := p.backup()
	require.Nil(t, ask[*messages.ReleaseBackupReply](p, gatewayPath,
		&messages.ReleaseBackup{Header: p.header(), Id: p.host.catalog.Cluster().Pins[0].Id}).Error)
	attributes, _, id := p.inParts("/models/large", 5)
	require.Nil(t, ask[*messages.PutReply](p, gatewayPath,
		&messages.FinishUpload{Header: p.header(), Upload: id, File: attributes}).Error)
	row, _ := p.host.catalog.Stat(clientTenant, "/models/large")
	extents := p.host.catalog.Extents(row)
	there := func(e *messages.Extent) bool { return p.volumes()[e.Volume] != nil }
	for n := 0; slices.ContainsFunc(extents, there); n++ {
		require.Less(t, n, 40, "its volumes are never dropped")
		p.fill(40, model.TierCritical, map[string]string{})
		p.story.world.Run(2 * time.Second)
	}
	p.story.world.Run(time.Second)
	p.restore(file)[0].turnOn()
	p.scanned()
	r := ask[*messages.ListReply](p, gatewayPath, &messages.List{
		Header: p.header(), Tenant: clientTenant, Prefix: "/lost+found/2/models/large~",
	})
	parts := make(map[string]bool)
	for _, f := range r.Files {
		_, part, _ := strings.Cut(f.Path, ".part-")
		parts[part] = true
	}
	assert.Len(t, parts, 5, "every part keeps its name and number")
}
