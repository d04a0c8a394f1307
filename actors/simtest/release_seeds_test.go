package simtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// releaseSeed is a world in which several clients work on the releases and the plain files of one directory.
type releaseSeed struct {
	*spaceSeed
	dir          string
	keepReleases int   // 0: no rule
	quota        int64 // 0: none

	history     []*releaseOp
	ticks       int // counts calls and returns
	names       int // of the newest name, "step-N"
	lastCurrent string
	lastListed  []*messages.Release
	lastJob     publication
}

func newReleaseSeed(t *testing.T, seed uint64, mix encodingMix) *releaseSeed {
	random := rand.New(rand.NewPCG(seed, 0x72656c65))
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	// A top-level directory has its managed staging directories inside it.
	dir := &directory{prefix: [...]string{"/models/llm/", "/models/", "/sessions/run/"}[random.IntN(3)]}
	dir.versioned, dir.keep = oneIn(3), 3*time.Second
	on := combination{
		spaceParams: spaceParams{
			seed: seed, nodes: [...]int{1, 3}[random.IntN(2)], disk: largeDisk, dirs: []*directory{dir},
			upgrade: oneIn(4), backupKeep: time.Minute, storedIndex: usesStoredIndex(seed), knobs: seedKnobs(),
			mix: mix,
		},
		faults: !oneIn(4), powerLoss: oneIn(2), wrongClocks: oneIn(4),
	}
	w := &releaseSeed{dir: dir.prefix, keepReleases: random.IntN(4)}
	if oneIn(3) {
		w.quota = 80 << 10
	}
	t.Logf("%d nodes, %s, versioned %v, keep_releases %d, quota %d, upgrade %v, faults %v",
		on.nodes, w.dir, dir.versioned, w.keepReleases, w.quota, on.upgrade, on.faults)
	w.spaceSeed = &spaceSeed{spaceWorld: newSpaceWorld(t, on.spaceParams), on: on}
	w.model.files = nil // the history replaces the reference model of single files
	return w
}

func (w *releaseSeed) as(f func(releaseClient) error) func(*siteNode) error {
	return func(n *siteNode) error {
		return f(releaseClient{w, n, n.releases()})
	}
}

// insist repeats f until it succeeds, whatever faults occur.
func (w *releaseSeed) insist(f func(releaseClient) error) {
	w.t.Helper()
	w.eventually(time.Minute, func() string {
		return problemOf(w.await(func(then func(error)) { w.call(w.as(f), then) }))
	})
}

func (w *releaseSeed) startClients() {
	client := func(longestPause time.Duration, f func(releaseClient) error) {
		w.repeat(longestPause, func(then func(error)) { w.call(w.as(f), then) })
	}
	for _, longestPause := range []time.Duration{100 * time.Millisecond, 2 * time.Second} {
		client(time.Second, releaseClient.publishAny)
		client(2*time.Second, releaseClient.administer)
		client(2*time.Second, releaseClient.writePlain)
		client(time.Second, func(c releaseClient) error { return c.download(c.anyRef(), c.oneIn(2), longestPause) })
	}
	client(500*time.Millisecond, releaseClient.getAny)
	client(2*time.Second, releaseClient.pullAny)
	client(time.Second, func(c releaseClient) error { return c.download(model.LatestRelease, c.oneIn(2), time.Second) })
	client(500*time.Millisecond, func(c releaseClient) error {
		_, err := c.listReleases()
		return cmp.Or(err, c.listPlain())
	})
	client(time.Second, func(c releaseClient) error {
		// Old versions count, too, so a versioned directory is checked only after they have expired.
		if newest := c.a.newestCatalog(); newest != nil && !c.dirs[0].versioned {
			if problem := c.usageProblem(newest); problem != "" {
				c.a.violate("%s", problem)
			}
		}
		return nil
	})
	client(10*time.Second, func(c releaseClient) error {
		return c.publishManaged(uploadExpiry + c.a.duration(-time.Second, 2*time.Second))
	})
}

func playReleases(t *testing.T, seed uint64) *releaseSeed {
	w := newReleaseSeed(t, seed, drawEncoding(seed))
	w.playReleases()
	return w
}

func (w *releaseSeed) playReleases() {
	w.insist(func(c releaseClient) error { return c.n.setQuota(w.quota) })
	w.startClients()
	w.startRewrites()
	if w.on.faults {
		w.startFaults()
		w.repeat(spaceHorizon, func(then func(error)) {
			w.world.At(w.untilRace()+w.a.duration(0, 5*time.Millisecond), func() {
				w.a.troubled = true
				w.a.count("master killed")
				w.a.crash(w.a.masterOrAny(), w.on.powerLoss)
				then(nil)
			})
		})
	}
	if w.on.wrongClocks {
		w.startWrongClocks()
	}
	if w.upgrade {
		w.upgradeNodes()
	}
	w.insist(func(c releaseClient) error {
		if w.keepReleases == 0 {
			_, err := c.service.Stage(c.n.ctx, w.dir) // waits for the upgrade
			return err
		}
		_, err := c.n.edge.SetLifecycle(c.n.ctx, &messages.SetLifecycle{
			Tenant: clientTenant, Prefix: w.dir, Rules: []*messages.LifecycleRule{{
				Prefix: w.dir, KeepReleases: uint32(w.keepReleases),
				KeepVersionsSeconds: new(wholeSeconds(w.dirs[0].keep)),
			}},
		})
		return err
	})
	w.run(spaceHorizon)
	w.stopped = true
	w.a.heal()
	w.until("all requests have ended", func() bool { return len(w.calls) == 0 && w.a.serving() })
	w.a.pruneKeyring()
	w.finishRewrites()
	w.a.troubled = true
	w.a.crashAll(true)
	w.checkAtRest()
	w.checkAllIsFreed()
}

// checkAtRest reads everything once more, and checks the history, the retention and the quota.
func (w *releaseSeed) checkAtRest() {
	w.t.Helper()
	w.checkHistory() // a wrong result explains more than the errors that follow from it
	w.insist(func(c releaseClient) error {
		all, err := c.listReleases()
		for i, r := range all {
			if w.keepReleases > 0 && i >= w.keepReleases && !r.Current && !r.Keep {
				return fmt.Errorf("keep_releases %d has not deleted %s", w.keepReleases, r.Name)
			}
			err = cmp.Or(err, c.download(r.Name, false, 0))
		}
		return cmp.Or(err, c.listPlain())
	})
	w.checkHistory()
	for _, o := range w.history {
		if o.result == "" {
			w.a.count("outcome unknown")
		}
	}
	w.eventually(time.Minute, func() string { return w.usageProblem(w.a.newestCatalog()) })
	w.checkConvergence()
	w.a.checkAgreement()
	w.a.countDropped()
}

func (w *releaseSeed) checkHistory() {
	w.t.Helper()
	if problem := checkReleaseOrder(w.history, w.keepReleases); problem != "" {
		w.t.Fatal(problem)
	}
}

// checkAllIsFreed deletes all releases and files. Leases and staging directories must then expire, and leave nothing.
func (w *releaseSeed) checkAllIsFreed() {
	w.t.Helper()
	w.insist(func(c releaseClient) error {
		all, err := c.listReleases()
		for _, r := range all {
			err = cmp.Or(err, c.remove(r.Name))
		}
		return cmp.Or(err, c.removeAll(w.dir), c.removeAll("/datasets/"))
	})
	w.eventually(time.Minute, func() string {
		c := w.a.newestCatalog()
		if rows := storedRows(c); len(rows) > 0 {
			return fmt.Sprintf("space does not come back: %d rows are left, such as %s", len(rows), rows[0].Path)
		}
		return w.usageProblem(c)
	})
	w.checkConvergence()
	w.a.checkAgreement()
	w.run(time.Second) // reports the violations of the last check
}

// Every sixteenth seed is played twice and must give the same trace.
func TestReleaseSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		w := playReleases(t, seed)
		if seed%16 == 2 {
			require.Equal(t, w.world.TraceHash(), playReleases(t, seed).world.TraceHash(),
				"the same seed gave two traces")
		}
		return w.a.fired
	})
	if sum.seeds < 200 && !sum.wholeList {
		return // too few to meet everything for certain
	}
	for _, what := range []string{
		"publish", "repeat", "activate", "delete", "keep", "move-in", "move-out", "get", "broken-download",
		"download of a deleted release", "lease abandoned", "quota exceeded",
		model.ReasonIfCurrent, model.ReasonReleaseExists, "upgrade", "rejected before the upgrade", "master killed",
		"outcome unknown", "volume dropped",
	} {
		assert.NotZero(t, sum.fired[what], "never seen: %s", what)
	}
}

func TestStory_AMasterThatIsCutOffDoesNotReturnAnOldRelease(t *testing.T) {
	w := newReleaseSeed(t, 3, encodingMix{})
	require.True(t, w.nodes == 3 && !w.upgrade, "choose another seed")
	w.stopped, w.a.troubled = true, true
	on := func(h *host, f func(releaseClient) error) error {
		return w.await(func(then func(error)) { w.a.nodes[h].Go(func() { then(w.as(f)(w.a.nodes[h])) }) })
	}
	publish := func(name string) func(releaseClient) error {
		return func(c releaseClient) error {
			from := staged{c.privateDir(), c.anyContent()}
			if err := c.stage(from); err != nil {
				return err
			}
			o := c.begin("publish "+name, name, func(s *dirState) []string { return s.publish(name, from, nil, false) })
			r, err := c.service.Publish(c.n.ctx, releases.Publication{Directory: c.dir, Name: name, From: from.path})
			return c.end(o, summaryOf(r), err)
		}
	}
	w.run(5 * time.Second) // all nodes become voters
	old := w.a.master()
	require.NoError(t, on(old, publish("old")))
	var pairs [][2]*host
	for _, h := range w.a.hosts {
		if h != old {
			pairs = append(pairs, [2]*host{old, h}, [2]*host{h, old})
		}
	}
	w.a.cutFor(pairs, 40*time.Second)
	w.eventually(20*time.Second, func() string { return problemOf(on(pairs[0][1], publish("new"))) })
	err := on(old, func(c releaseClient) error { _, err := c.listReleases(); return err })
	w.checkHistory()
	require.Error(t, err)
}
