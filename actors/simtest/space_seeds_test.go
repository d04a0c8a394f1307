package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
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
	faults, powerLoss                   bool
	filler                              *directory // whose files fill the disks; nil: the disks are large
}

func drawCombination(seed uint64) combination {
	random := rand.New(rand.NewPCG(seed, 0x636f6d62))
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	c := combination{
		spaceParams: spaceParams{
			seed: seed, nodes: [...]int{1, 1, 3}[random.IntN(3)], disk: largeDisk, link: oneIn(4), upgrade: oneIn(4),
			backupKeep: 15 * time.Second,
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
		c.dirs = append(c.dirs, c.filler)
	}
	return c
}

// spaceSeed is a world in which a combination is played.
type spaceSeed struct {
	*spaceWorld
	on      combination
	fillers []string
}

// idleFile draws a path that no request is changing, or returns nil.
func (s *spaceSeed) idleFile() *modelFile {
	d := s.dirs[s.world.Rand().IntN(len(s.dirs))]
	path := fmt.Sprint(d.prefix, s.world.Rand().IntN(pathsPerDir))
	for s.model.file(path).unsure {
		path += "+"
	}
	if f := s.model.file(path); f.changedAt != forever {
		return f
	}
	return nil
}

// drawRequest returns a random request, or nil.
func (s *spaceSeed) drawRequest() *fileRequest {
	f, other, random := s.idleFile(), s.idleFile(), s.world.Rand()
	if f == nil {
		return nil
	}
	exists := f.current() != nil
	pair := exists && other != nil && other != f
	switch draw := random.IntN(16); {
	case len(f.versions) > 4 && f.dir.keep == 0, draw == 13 && len(f.versions) > 1:
		return s.purge(f.path)
	case draw < 2 && exists:
		return s.remove(f.path)
	case draw < 4 && pair && s.on.moves:
		return s.move(f.path, other.path)
	case draw >= 4 && draw < 6 && pair && s.on.copies:
		return s.copy(f.path, other.path)
	case draw >= 6 && draw < 10 && len(f.versions) > 1 && s.on.rollbacks:
		return s.rollBack(f.path, random.IntN(len(f.versions)-1))
	case draw == 10 && s.on.multipart:
		return s.multipart(f.path, 2+random.IntN(5), 100+random.IntN(2<<10))
	case draw == 11 && s.on.filler != nil && s.on.filler.tier == model.TierRebuildable:
		s.fillers = append(s.fillers, fmt.Sprint(s.on.filler.prefix, "filler-", len(s.model.files)))
		return s.put(s.fillers[len(s.fillers)-1], fillerBytes)
	case draw == 12 && s.on.filler != nil:
		if r := s.removeFiller(random.IntN(len(s.fillers))); r != nil {
			return r
		}
	}
	if f.dir.prefix == linkedDir && s.link { // which sends it in pieces of pieceBytes
		return s.put(f.path, 100+random.IntN(hugeBytes))
	}
	return s.put(f.path, 100+random.IntN(16<<10))
}

// removeFiller returns nil if the file cannot be deleted now.
func (s *spaceSeed) removeFiller(i int) *fileRequest {
	if f := s.model.file(s.fillers[i]); f.current() != nil && !f.unsure && f.changedAt != forever {
		return s.remove(f.path)
	}
	return nil
}

// repeat starts work after each of a series of random pauses, and waits for its end, until the clients stop.
func (s *spaceSeed) repeat(longestPause time.Duration, work func(then func(error))) {
	s.world.At(s.a.duration(0, longestPause), func() {
		if !s.stopped {
			work(func(error) { s.repeat(longestPause, work) })
		}
	})
}

func (s *spaceSeed) startClients() {
	for range spaceClients {
		s.repeat(time.Second, func(then func(error)) {
			if r := s.drawRequest(); r != nil {
				s.submit(r, then)
			} else {
				then(nil)
			}
		})
	}
	onNode := func(on bool, longestPause time.Duration, f func(*siteNode) error) {
		if on {
			s.repeat(longestPause, func(then func(error)) { s.call(f, then) })
		}
	}
	for range 2 {
		onNode(s.on.slowReaders, 2*time.Second, func(n *siteNode) error {
			if f := s.idleFile(); f != nil {
				return s.readSlowly(n, f.path, 4, s.a.duration(0, 7*time.Second))
			}
			return nil
		})
	}
	onNode(s.on.backups, 16*time.Second, s.backUp)
	onNode(s.on.multipart, 20*time.Second, func(n *siteNode) error {
		s.a.count("upload abandoned")
		_, err := s.sendParts(n, s.model.file("/models/abandoned"), s.newPayload(8<<10), 4<<10)
		return err
	})
}

// spaceFaults leave every node with less than the 15 seconds of silence after which its readers lose their pins. Each
// returns how long it lasts.
var spaceFaults = []struct {
	name string
	do   func(*spaceSeed) time.Duration
}{
	{"node killed", func(s *spaceSeed) time.Duration { s.a.crash(s.a.anyHost(), s.on.powerLoss); return 0 }},
	{"master killed", func(s *spaceSeed) time.Duration { s.a.crash(s.a.masterOrAny(), s.on.powerLoss); return 0 }},
	{"killed in a disk operation", func(s *spaceSeed) time.Duration { s.a.crashWithin(s.on.powerLoss); return 0 }},
	{"actor fails", func(s *spaceSeed) time.Duration { s.a.failActor(); return 0 }},
	{"master paused", func(s *spaceSeed) time.Duration {
		s.a.masterOrAny().node.Pause(s.a.duration(time.Second, 5*time.Second))
		return 7 * time.Second
	}},
	{"master cut off", func(s *spaceSeed) time.Duration { s.a.cutOff(s.a.masterOrAny()); return 10 * time.Second }},
	{"link cut", func(s *spaceSeed) time.Duration {
		s.a.raise(&s.wan.cuts, s.a.duration(time.Second, 6*time.Second))
		return 0
	}},
}

func (s *spaceSeed) startFaults() {
	s.repeat(12*time.Second, func(then func(error)) {
		fault := spaceFaults[s.world.Rand().IntN(len(spaceFaults))]
		s.a.troubled = true
		s.a.count(fault.name)
		s.world.At(fault.do(s), func() { then(nil) })
	})
}

// upgradeNodes restarts one node after the other with the newest program.
func (s *spaceSeed) upgradeNodes() {
	s.run(s.a.duration(2*time.Second, 10*time.Second))
	for _, h := range s.a.hosts {
		s.older[h], s.a.troubled = false, true
		s.a.crash(h, false)
		s.until("the upgraded node serves", s.a.serving)
	}
	s.until("the cluster is upgraded", s.upgraded)
	s.a.count("upgrade")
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
	if !on.upgrade {
		s.setRules()
	}
	if on.filler != nil {
		if s.fillers = s.fill(on.filler.prefix); on.filler.tier == model.TierRebuildable {
			s.checkMargin("/models/margin")
		}
	}
	s.startClients()
	if on.faults {
		s.startFaults()
	}
	if on.upgrade {
		s.upgradeNodes()
		s.setRules()
	}
	s.run(spaceHorizon)
	s.stopped = true
	s.a.heal()
	s.until("all requests have ended", func() bool { return len(s.calls) == 0 && s.a.serving() })
	if on.restore && len(s.backups) > 0 {
		s.restore(s.backups[s.world.Rand().IntN(len(s.backups))])
		return s.spaceWorld
	}
	for i := range s.fillers {
		if r := s.removeFiller(i); r != nil && i%3 != 0 {
			_ = s.do(r) // the reference model has the outcome
		}
	}
	s.settle()
	return s.spaceWorld
}

// settle releases the backups that would not expire soon, and checks what must hold once the cluster is at rest.
func (w *spaceWorld) settle() {
	w.t.Helper()
	if w.backupKeep > time.Minute {
		w.eventually(time.Minute, func() string { return problemOf(w.a.try(w.releaseAll)) })
	}
	var files []*messages.ListedFile
	w.eventually(3*time.Minute, func() string {
		if err := w.a.try(func(n *siteNode) (err error) { files, err = w.audit(n); return err }); err != nil {
			return err.Error()
		}
		if what := w.model.overdue(files); what != "" {
			return what + "; volumes " + describeVolumes(w.a.newestCatalog())
		}
		return ""
	})
	if w.link {
		w.checkLinked()
	}
	w.checkConvergence()
	w.eventually(time.Minute, func() string {
		return problemOf(w.a.try(func(n *siteNode) error {
			files, err := w.audit(n)
			if err != nil {
				return err
			}
			return w.readAll(n, files)
		}))
	})
	w.a.checkAgreement()
	w.run(2 * time.Second) // the last rejections are judged
	w.countEffects(files)
}

// checkLinked checks that the other cluster gets the current files of the linked directory, and no others.
func (w *spaceWorld) checkLinked() {
	w.t.Helper()
	w.a.reach(link.StateInSync)
	w.eventually(time.Minute, func() string {
		var have [2][]string
		for i, s := range w.sites() {
			if err := s.try(func(n *siteNode) error {
				files, err := n.list(linkedDir)
				for _, f := range files {
					have[i] = append(have[i], fmt.Sprintf("%s %08x", f.Path, f.Row.Crc32C))
				}
				if err != nil {
					return err
				}
				return w.readAll(n, files)
			}); err != nil {
				return err.Error()
			}
		}
		if !slices.Equal(have[0], have[1]) {
			return fmt.Sprint("the linked clusters differ: ", have)
		}
		w.a.fired["linked file"] += len(have[1])
		return ""
	})
}

// countEffects counts what rules and compaction have done.
func (w *spaceWorld) countEffects(files []*messages.ListedFile) {
	w.a.countDropped()
	totals, fired := w.a.newestCatalog().Expiry().Totals, w.a.fired
	fired["file expired"] += int(totals.GetExpired().GetFiles())
	fired["file evicted"] += int(totals.GetEvicted().GetFiles())
	fired["version expired"] += int(totals.GetVersions().GetFiles())
	fired["upload expired"] += int(totals.GetUploads())
	for _, f := range files {
		if v := w.model.file(f.Path).current(); v != nil && !f.Row.Old() && v.tier != model.Tier(f.Row.Tier) {
			fired["file moved by a rule"]++
		}
	}
}

func (c combination) String() string {
	var dirs []string
	for _, d := range c.dirs {
		dirs = append(dirs, fmt.Sprintf("%+v", *d))
	}
	type fields combination
	return fmt.Sprintf("%+v\n%s", fields(c), strings.Join(dirs, "\n"))
}

// It plays TIERCEL_SPACE_SEEDS seeds from TIERCEL_SEED. Every sixteenth is played twice and must give the same trace.
func TestSpaceSeeds(t *testing.T) {
	const usualSeeds = 40
	first, n := envInt(t, "TIERCEL_SEED", 1), envInt(t, "TIERCEL_SPACE_SEEDS", usualSeeds)
	fired := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Logf("replay with: make sim-space SEED=%d SPACE_SEEDS=1", seed)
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
			for name, k := range w.a.fired {
				fired[name] += k
			}
		})
	}
	t.Logf("seeds %d to %d; fired: %v", first, first+n-1, fired)
	if n < 200 && (first != 1 || n < usualSeeds) {
		return // too few to meet everything for certain
	}
	features := []string{
		"put", "delete", "move", "copy", "rollback", "delete of a version", "multipart upload", "upload expired",
		"linked file", "backup of an emptied volume", "restore", "download from an emptied volume", "file expired",
		"version expired", "file moved by a rule", "file evicted", "tier 1 rejected", "tier 3 rejected", "upgrade",
		"volume dropped", "outcome unknown",
	}
	for _, fault := range spaceFaults {
		features = append(features, fault.name)
	}
	for _, what := range features {
		assert.NotZero(t, fired[what], "never seen: %s", what)
	}
}
