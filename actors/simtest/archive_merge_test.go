package simtest

import (
	"crypto/sha256"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/snapshot"
)

// trickling is a cluster whose checkpoint is much larger than the changes that follow it.
type trickling struct {
	*probe
	want       map[string]string
	checkpoint uint64
	newest     uint64 // log index of the newest write
}

func newTrickling(t *testing.T, params Params) *trickling {
	params.LargeCatalog = true
	p := &trickling{probe: newProbeOf(t, params), want: make(map[string]string)}
	const files = 400
	for n := range files {
		path := "/models"
		for len(path) < 900 {
			path += fmt.Sprintf("/%x", sha256.Sum256(fmt.Append(nil, n, path)))
		}
		p.sendTier(path, fmt.Sprint(n), model.TierCritical)
	}
	p.answered(files)
	p.changeUntil(2*rareCheckpointAfter, func() bool { return p.archive().CheckpointBytes > files*500 },
		"a journal that has outgrown its checkpoint is not replaced")
	p.checkpoint = p.archive().CheckpointIndex
	return p
}

func (p *trickling) write() {
	path := fmt.Sprintf("/models/%d", len(p.want))
	p.want[path] = "value of " + path
	put := p.put(path, p.want[path], nil)
	require.Nil(p.t, put.Error)
	p.newest = put.Row.Version
}

// change makes one journal segment for each of its writes.
func (p *trickling) change(writes int) {
	for range writes {
		p.write()
		p.story.world.Run(300 * time.Millisecond)
	}
}

func (p *trickling) changeUntil(most int, done func() bool, otherwise string) {
	p.t.Helper()
	for n := 0; !done(); n++ {
		require.Less(p.t, n, most, otherwise)
		p.change(1)
	}
}

// items returns the files of the archive.
func (p *trickling) items() (items []archive.Item) {
	files, _, _ := p.story.master().catalog.List(model.SystemTenant, "", "", "", 0)
	for _, f := range files {
		item, _ := archive.Parse(f.Path)
		item.Bytes = f.Row.SizeBytes
		items = append(items, item)
	}
	return items
}

// segments returns the journal after the checkpoint.
func (p *trickling) segments() []archive.Item {
	segments, _ := archive.Follow(p.items(), 1, p.checkpoint)
	return segments
}

// mergedSegment writes until the journal is merged, and returns the result.
func (p *trickling) mergedSegment() archive.Item {
	p.change(8)
	first := p.segments()[0]
	p.changeUntil(rareCheckpointAfter, func() bool { return p.segments()[0] != first }, "nothing is merged")
	return p.segments()[0]
}

func (p *trickling) requireRecovered() {
	p.t.Helper()
	_, err := recovery.Recover(p.story.recoverOptions(p.story.hosts[0], true))
	require.NoError(p.t, err)
	p.comeBack(p.story.hosts[0])
	p.requireAll(p.want)
}

func TestStory_ATrickleOfWritesCausesNeitherCheckpointNorSnapshot(t *testing.T) {
	p := newTrickling(t, Params{Seed: 3000, Nodes: 3, Still: true})
	snapshots := func() (all [][]uint64) {
		for _, h := range p.story.hosts {
			indexes, err := snapshot.List(h.node.FS())
			require.NoError(t, err)
			all = append(all, indexes)
		}
		return all
	}
	before := snapshots()
	p.change(2 * rareCheckpointAfter)
	old := p.story.master()
	old.turnOff(true)
	old.turnOn()
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute))
	p.change(rareCheckpointAfter)
	p.journaled()
	require.Equal(t, p.checkpoint, p.archive().CheckpointIndex, "the whole catalog is archived again")
	require.Equal(t, before, snapshots())
	own, _ := p.story.master().catalog.Tenant(model.SystemTenant)
	require.Less(t, int(own.Files), 2*rareCheckpointAfter, "merged segments are not deleted")

	p.story.world.Run(10 * time.Second)
	applied := p.story.master().catalog.Applied()
	p.story.world.Run(time.Minute)
	require.Equal(t, applied, p.story.master().catalog.Applied(), "the log of an idle cluster grows")
	p.story.loseTheLog(t, true)
	p.requireRecovered()
}

func TestStory_MergesContinueAfterBackupsHaveTruncatedTheLog(t *testing.T) {
	p := newTrickling(t, Params{Seed: 3001, Nodes: 1, Still: true})
	for range 2 {
		p.change(6)
		p.backup()
	}
	p.change(2 * rareCheckpointAfter)
	require.Equal(t, p.checkpoint, p.archive().CheckpointIndex, "the whole catalog is archived again")
}

func TestRecover_ADamagedMergeIsPassedOverForItsSegments(t *testing.T) {
	p := newTrickling(t, Params{Seed: 3002, Nodes: 1, Still: true})
	merged := p.mergedSegment()
	p.journaled()
	p.story.loseTheLog(t, false)
	require.NotZero(t, p.story.damageArchive(t, merged.Path()))
	p.requireRecovered()
}

func TestRecover_AnInterruptChangesNothing(t *testing.T) {
	p := newProbe(t, 3004)
	want := p.mixed(2)
	p.journaled()
	p.story.loseTheLog(t, false)
	opt, stop := p.story.recoverOptions(p.host, true), make(chan struct{})
	close(stop)
	opt.Stop = stop
	_, err := recovery.Recover(opt)
	require.ErrorContains(t, err, "interrupted")
	_, err = recovery.AsWorker(opt)
	require.ErrorContains(t, err, "interrupted")
	_, err = recovery.Export(opt, io.Discard)
	require.ErrorContains(t, err, "interrupted")
	var steps []string
	opt.Stop, opt.Step = nil, func(doing string) { steps = append(steps, doing) }
	report, err := recovery.Recover(opt)
	require.NoError(t, err)
	require.Subset(t, steps, []string{"replaying the journal", "writing the new log"})
	require.EqualValues(t, 2, report.Generation)
	p.comeBack(p.host)
	p.requireAll(want)
}

// interrupting calls a function before each read.
type interrupting struct {
	io.Reader
	before func()
}

func (r interrupting) Read(p []byte) (int, error) {
	r.before()
	return r.Reader.Read(p)
}

func TestRecover_IgnoresAnInterruptOnceTheDirectoriesMayChange(t *testing.T) {
	p := newProbe(t, 3004)
	p.mixed(2)
	p.journaled()
	p.story.loseTheLog(t, false)
	opt, stop := p.story.recoverOptions(p.host, true), make(chan struct{})
	opt.Stop, opt.Random = stop, interrupting{opt.Random, sync.OnceFunc(func() { close(stop) })} // for the fork's id
	report, err := recovery.Recover(opt)
	require.NoError(t, err)
	require.True(t, report.Done)
}

func TestStory_ADamagedCheckpointIsReplacedAlthoughLittleChanges(t *testing.T) {
	p := newTrickling(t, Params{Seed: 3003, Nodes: 1, Still: true})
	cat := p.story.master().catalog
	row, _ := cat.Stat(model.SystemTenant,
		archive.Item{Kind: archive.Checkpoint, Generation: 1, Index: p.checkpoint, Of: 1}.Path())
	at := cat.Extents(row)[0]
	require.NoError(t, p.host.node.FS().Damage(fmt.Sprintf("volumes/t1/%d.vol", at.Volume),
		int64(at.Offset+at.RecordBytes-1)))
	p.send(gatewayPath, &messages.StartScrub{Header: p.header()})
	p.changeUntil(300, func() bool { return p.archive().CheckpointIndex > p.checkpoint }, "the damage stays")
}
