package simtest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// fate is what a disaster leaves of a host.
type fate string

const (
	fateIntact     fate = "intact"
	fateSystemDisk fate = "system disk lost" // its data directory is gone; its other disks are intact
	fateDestroyed  fate = "destroyed"
)

// disaster is one operator seed: all voters stop during writes, and an operator takes over on one of them. The others
// return as far as they exist, in any order, and possibly after the operator has given up their files.
type disaster struct {
	*probe
	random *rand.Rand
	want   map[string]string // the values of the acknowledged changes of tier 1; "" for a deleted file
	fates  map[*host]fate
	lost   []*host // all but the new master, in the order of their return
	// unknown has the returned copies with records that the new catalog does not know.
	unknown []unknownRecords
}

func TestOperatorSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		d := newDisaster(t, seed)
		d.strike()
		d.takeOver()
		beyondRescue := d.copiesOn(d.intactDisks()).missing(d.namedFiles())
		d.bringBack()
		d.check(beyondRescue)
		return d.story.fired
	})
	if sum.wholeList || sum.seeds >= 100 {
		for _, what := range []string{
			"coded file rescued", "file rescued", "file beyond rescue", "forced removal", "unknown records kept",
		} {
			assert.NotZero(t, sum.fired[what], "never seen: %s", what)
		}
	}
}

// newDisaster returns a cluster in which all nodes hold the log, with files of all tiers.
func newDisaster(t *testing.T, seed uint64) *disaster {
	random := rand.New(rand.NewPCG(seed, 0x6f70657261746f72))
	params := Params{
		Seed: seed, Nodes: []int{2, 3, 3, 5}[random.IntN(4)], Disks: 2 * random.IntN(2),
		Still: true, Alike: true, Erasure: true, StoredIndex: usesStoredIndex(seed),
	}
	d := &disaster{probe: newProbeOf(t, params), random: random, fates: map[*host]fate{}}
	d.story.world.Run(3 * time.Second) // the volumes that had fewer copies are sealed
	switch {
	case params.Nodes == 5:
		d.setScheme("/datasets/", model.SchemeOf(2+random.IntN(2), 2))
	case params.Nodes == 3 && params.Disks == 2:
		scheme, err := model.SchemeOf(4, 2).WithPerHost(2)
		require.NoError(t, err)
		d.setScheme("/datasets/", scheme)
	}
	d.want = d.mixed(4 + random.IntN(5))
	maps.DeleteFunc(d.want, func(path, _ string) bool { return !strings.HasPrefix(path, "/models/") })
	for n := range 4 + random.IntN(20) {
		path := fmt.Sprint("/datasets/", n)
		d.large(path, "value of "+path, 4000+random.IntN(8000))
	}
	d.story.world.Run(time.Duration(random.IntN(2000)) * time.Millisecond)
	return d
}

// strike stops all hosts while writes are in flight, and some followers lag.
func (d *disaster) strike() {
	s := d.story
	for range d.random.IntN(3) {
		s.world.SetDelay(s.anyHost().name, s.anyHost().name, sim.Span{Max: 40 * time.Millisecond})
	}
	for n := range 30 {
		path := fmt.Sprint("/late/", n)
		d.sendTier(path, "value of "+path, model.Tiers[d.random.IntN(len(model.Tiers))])
		s.world.Run(time.Duration(d.random.IntN(3000)) * time.Microsecond)
	}
	for _, h := range s.hosts {
		h.turnOff(d.random.IntN(2) == 0)
		for _, other := range s.hosts {
			s.world.SetDelay(h.name, other.name, ordinaryDelay)
		}
	}
}

// takeOver makes any host the master, and checks the preview. Every log has the changes in want, which are older than
// a heartbeat.
func (d *disaster) takeOver() {
	s := d.story
	d.host = s.hosts[d.random.IntN(len(s.hosts))]
	for _, i := range d.random.Perm(len(s.hosts)) {
		if h := s.hosts[i]; h != d.host {
			d.lost, d.fates[h] = append(d.lost, h), []fate{fateIntact, fateSystemDisk, fateDestroyed}[d.random.IntN(3)]
		}
	}
	done, err := actors.TakeOver(d.host.node.FS(), d.host.openOffline, randomReader{s.random}, actors.TakeoverApply)
	require.NoError(d.t, err)
	require.NotNil(d.t, done.Left, done.LeftUnknown)
	own := d.copiesOn(disksOf(d.host.allDisks()))
	d.host.turnOn()
	d.waitReady()

	files := d.namedFiles()
	elsewhere := own.missing(files)
	assert.EqualValues(d.t, len(elsewhere), done.Left.Files, "the preview counts the files that need other hosts")
	var bytes uint64
	for _, path := range elsewhere {
		bytes += files[path].SizeBytes
	}
	assert.GreaterOrEqual(d.t, done.Left.Bytes, bytes, "the preview understates the bytes")
	intact := d.copiesOn(d.intactDisks())
	for _, path := range elsewhere {
		if intact.hold(files[path]) {
			s.count("file rescued")
			if s.erasureOf(path) != 0 {
				s.count("coded file rescued")
			}
		}
	}
}

func disksOf(disks []*disk) (all []*vfs.MemFS) {
	for _, d := range disks {
		all = append(all, d.FS())
	}
	return all
}

// intactDisks returns the disks that the disaster has spared.
func (d *disaster) intactDisks() []*vfs.MemFS {
	all := disksOf(d.host.allDisks())
	for _, h := range d.lost {
		switch d.fates[h] {
		case fateIntact:
			all = append(all, disksOf(h.allDisks())...)
		case fateSystemDisk:
			all = append(all, disksOf(h.disks)...)
		case fateDestroyed:
		}
	}
	return all
}

// bringBack starts what is left of the other hosts. The operator has sometimes given up on one too early.
func (d *disaster) bringBack() {
	s := d.story
	for _, h := range d.lost {
		s.world.Run(time.Duration(d.random.IntN(4000)) * time.Millisecond)
		if d.random.IntN(4) == 0 {
			s.count("forced removal")
			require.Nil(d.t, ask[*messages.RemoveNodeReply](d.probe, gatewayPath,
				&messages.RemoveNode{Header: d.header(), Node: string(h.name), Forced: true}).Error)
		}
		switch d.fates[h] {
		case fateIntact:
			d.meetNewGeneration(h)
			s.succeed(h, h.node.FS())
		case fateSystemDisk:
			s.succeed(h, vfs.NewMemFS(s.params.Seed))
		case fateDestroyed:
			continue
		}
		d.unknown = append(d.unknown, d.unknownRecordsOn(s.hosts[len(s.hosts)-1])...)
		require.True(d.t, s.world.RunUntil(s.serving, time.Minute), "%s", s.state())
	}
}

// meetNewGeneration runs a superseded host until it exits. Meanwhile, the master of a pair may change its volumes.
func (d *disaster) meetNewGeneration(h *host) {
	h.node.Restart()
	require.True(d.t, d.story.world.RunUntil(func() bool { return !h.node.Up() }, time.Minute), "%s", d.story.state())
	require.Equal(d.t, model.CodeStaleEpoch, model.CodeOf(h.node.Halted()), "%v", h.node.Halted())
}

// succeed starts a new node with the disks of a stopped host. The simulator names a node after its machine, so this is
// a new machine.
func (s *story) succeed(old *host, dataDir *vfs.MemFS) {
	h := &host{story: s, number: len(s.hosts) + 1, mounts: old.mounts}
	h.name = model.NodeID(fmt.Sprintf("%sn-%d", s.prefix, h.number))
	h.start(dataDir, nil)
	for _, former := range old.disks {
		moved := &disk{diskModel: former.diskModel, host: h, path: former.path}
		moved.load(former.FS().Copy())
		h.disks = append(h.disks, moved)
		moved.putBack()
	}
	h.keepUp()
}

func (d *disaster) check(beyondRescue []string) {
	s := d.story
	for range beyondRescue {
		s.count("file beyond rescue")
	}
	for waited := 0; waited < 60 && !slices.Equal(d.unreadablePaths(), beyondRescue); waited++ {
		s.world.Run(time.Second)
	}
	s.world.Run(3 * time.Second) // nothing that was rescued is deleted again
	d.checkRecovered(beyondRescue)
	d.checkNotDeleted(d.unknown)
	require.Empty(d.t, s.bad)
	files := d.namedFiles()
	for _, path := range slices.Sorted(maps.Keys(d.want)) {
		value, _ := s.values.find(files[path].GetCrc32C(), files[path].GetSizeBytes())
		assert.Equal(d.t, d.want[path], value, path)
	}
}

// unreadablePaths returns the files that the cluster reports as stranded, damaged or lost, in order.
func (p *probe) unreadablePaths() (paths []string) {
	for _, entry := range p.affected() {
		paths = append(paths, strings.Fields(entry)[0])
	}
	slices.Sort(paths)
	return paths
}
