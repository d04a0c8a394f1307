package simtest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

const (
	spaceHorizon = 20 * time.Second // for which the clients of a seed work
	spaceClients = 3
	pathsPerDir  = 3
)

// combination is the features that one seed switches on.
type combination struct {
	spaceParams
	rollbacks, moves, copies, multipart bool
	slowReaders, backups, restore       bool
	uploadWaves                         int // see startUploads
	faults, powerLoss, wrongClocks      bool
	filler                              *directory // whose files fill the disks; nil: the disks are large
}

func drawCombination(seed uint64) combination {
	random := rand.New(rand.NewPCG(seed, 0x636f6d62))
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	c := combination{
		spaceParams: spaceParams{
			seed: seed, nodes: [...]int{1, 1, 3}[random.IntN(3)], disk: largeDisk, link: oneIn(4), upgrade: oneIn(4),
			backupKeep: 15 * time.Second, storedIndex: usesStoredIndex(seed),
			knobs: seedKnobs(), mix: drawEncoding(seed),
		},
		rollbacks: !oneIn(3), moves: oneIn(2), copies: oneIn(2), multipart: oneIn(2), slowReaders: oneIn(2),
		backups: oneIn(2), faults: !oneIn(4),
	}
	if c.backups && oneIn(2) {
		c.restore, c.backupKeep = oneIn(2), time.Hour
	}
	c.dirs = []*directory{{prefix: "/models/", tier: 1}, {prefix: "/sessions/", tier: 2}, {prefix: linkedDir, tier: 1}}
	// Tier 3 may lose content in a power loss, so such a seed has none.
	tiers := 2
	if c.powerLoss = c.faults && oneIn(4); !c.powerLoss {
		c.dirs, tiers = append(c.dirs, &directory{prefix: "/cache/", tier: 3}), 3
	}
	versions, lifecycle, small := !oneIn(3), oneIn(2), oneIn(2)
	for _, d := range c.dirs {
		if d.versioned = versions && oneIn(2); d.versioned && oneIn(2) {
			d.keep = time.Duration(2+random.IntN(6)) * time.Second
		}
		if lifecycle && oneIn(3) {
			d.expire = time.Duration(2+random.IntN(8)) * time.Second
		}
		if lifecycle && oneIn(3) {
			d.moveTo, d.moveAfter = model.Tier(1+random.IntN(tiers)), time.Duration(random.IntN(5))*time.Second
		}
		d.evict = lifecycle && small && oneIn(2)
	}
	if small {
		c.disk, c.filler = fullAtWatermark, &directory{prefix: "/datasets/", tier: 1}
		if oneIn(2) {
			c.disk = fullAtReserve
		}
		if !c.powerLoss && !oneIn(3) {
			c.filler = &directory{prefix: "/tmp/", tier: 3, evict: lifecycle && !oneIn(3)}
		}
		c.filler.raw, c.mix.hosts = true, min(c.mix.hosts, 4) // more disks take too long to fill
		c.mix.rewrites = c.mix.rewrites && oneIn(3)           // and full ones to rewrite
		c.dirs = append(c.dirs, c.filler)
	}
	c.mix.toggles = c.mix.on && !c.mix.encrypt && oneIn(2)
	if !small { // on full disks, slow compaction would reject writes
		c.jobLimit = 128 << 10
	}
	c.drawNewest(seed)
	c.hardware = !small && drawsHardware(seed) // the model of full disks knows only one size
	return c
}

// drawNewest lets some directories keep their newest old versions. It has its own source, so that the other draws of a
// seed do not depend on it. The model cannot count the delete markers that rules add, so those directories have none.
func (c *combination) drawNewest(seed uint64) {
	if c.upgrade { // the rules are set first, and the old cluster version rejects this one
		return
	}
	random := rand.New(rand.NewPCG(seed, 0x6e657765))
	for _, d := range c.dirs {
		d.newest = 0
		if d.keep != 0 && d.expire == 0 && !d.evict && random.IntN(2) == 0 {
			d.newest = 1 + random.IntN(3)
		}
	}
}

// setRules sets the lifecycle rules, whatever faults occur.
func (w *spaceWorld) setRules() {
	for _, d := range w.dirs {
		w.eventually(time.Minute, func() string {
			return problemOf(w.await(func(then func(error)) { w.call(d.setLifecycle, then) }))
		})
	}
}

func problemOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// playSpace plays one seed to its end and checks it.
func playSpace(t *testing.T, on combination) *spaceWorld {
	s := &spaceSeed{spaceWorld: newSpaceWorld(t, on.spaceParams), on: on}
	s.play()
	return s.spaceWorld
}

func (s *spaceSeed) play() {
	on := s.on
	s.setRules()
	if on.filler != nil {
		if s.fillers = s.fill(on.filler.prefix); on.filler.tier == model.TierRebuildable {
			s.checkMargin("/models/margin")
		}
	}
	s.startClients()
	if on.faults {
		s.startFaults()
	}
	if on.wrongClocks {
		s.startWrongClocks()
	}
	if on.upgrade {
		s.upgradeNodes()
	}
	s.run(spaceHorizon)
	s.stopped = true
	s.a.heal()
	s.until("all requests have ended", func() bool { return len(s.calls) == 0 && s.a.serving() })
	s.a.pruneKeyring()
	if on.restore && len(s.backups) > 0 {
		s.restore(s.backups[s.world.Rand().IntN(len(s.backups))])
		return
	}
	for i := range s.fillers {
		if r := s.removeFiller(i); r != nil && i%3 != 0 {
			_ = s.do(r) // the reference model has the outcome
		}
	}
	s.finishRewrites()
	s.settle()
}

func (c combination) String() string {
	var dirs []string
	for _, d := range c.dirs {
		dirs = append(dirs, fmt.Sprintf("%+v", *d))
	}
	type fields combination
	return fmt.Sprintf("%+v\n%s", fields(c), strings.Join(dirs, "\n"))
}

// Every sixteenth seed is played twice and must give the same trace.
func TestSpaceSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		defer func() {
			if t.Failed() {
				t.Log(drawCombination(seed))
			}
		}()
		w := playSpace(t, drawCombination(seed))
		t.Logf("%d events in %v", w.world.Events(), w.now())
		if seed%16 == 2 {
			require.Equal(t, w.world.TraceHash(), playSpace(t, drawCombination(seed)).world.TraceHash(),
				"the same seed gave two traces")
		}
		return w.a.fired
	})
	if sum.seeds < 200 && !sum.wholeList {
		return // too few to meet everything for certain
	}
	features := []string{
		"put", "delete", "move", "copy", "rollback", "delete of a version", "multipart upload", "upload expired",
		"linked file", "backup of an emptied volume", "restore", "download from an emptied volume", "file expired",
		"version expired", "file moved by a rule", "file evicted", "tier 1 rejected", "tier 3 rejected", "upgrade",
		"volume dropped", "outcome unknown", "large file", "record rewritten", "key retired",
		"limited tier move", "limited rewrite", "limited compaction",
	}
	features = append(features, "concurrent part", "manifest read", "download follows moved content",
		"version kept as one of the newest")
	for _, fault := range spaceFaults {
		features = append(features, fault.name)
	}
	for _, what := range features {
		assert.NotZero(t, sum.fired[what], "never seen: %s", what)
	}
}
