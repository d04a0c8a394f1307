package simtest

import (
	"context"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/actors/task"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/links"
	"tiercel/internal/data/mover"
	"tiercel/internal/data/recovery"
	"tiercel/internal/trust/keyring"
	"tiercel/messages"
)

const (
	linkName  = "mirror"
	linkedDir = "/linked/"
	year      = 365 * 24 * time.Hour

	// Sizes of files, for each way in which a link sends them.
	pieceBytes = 512
	smallBytes = pieceBytes / 5
	largeBytes = 3*pieceBytes + 1
	hugeBytes  = 17 * pieceBytes
)

type linkParams struct {
	seed   uint64
	nodes  [2]int // of each site; 0: one
	twoWay bool
	limit  uint64 // bytes per second

	releases    bool           // modelDir is linked, too
	faulty      bool           // clients and faults are random
	knobs       *regexp.Regexp // see Params.Knobs
	storedIndex bool           // see Params.StoredIndex

	encoding      encodingMix
	largeReleases bool // modelDir is linked, and the story checks it
	policies      bool // links obey site.policies
}

// twoSites is two clusters in one world. The link is added in a, which therefore drives it.
type twoSites struct {
	t      *testing.T
	params linkParams
	world  *sim.World
	a, b   *site
	wan    wan
	edits  []*edit
	paths  []string // that got one content only, and may be moved

	encoding  encodingMix
	shrink    int // see edge.Config.Shrink
	stagings  int
	published map[string]string // the name of each release by its contentOf

	restoredAt time.Duration // when a site last went back to an older state
	rolledBack bool          // it kept its generation, and the link has not been in sync since
	keptOnce   []*edit       // the conflicts that it had then
}

// site is one of the two clusters.
type site struct {
	*story
	both     *twoSites
	other    *site
	name, id string
	nodes    map[*host]*siteNode // the newest process of each
	clock    time.Duration       // by how much its wall clocks are wrong
	troubled bool                // its nodes have had a fault
	due      map[*edit]string    // the edits that it must have, and why
	keyring  siteKeys
	policies map[string]*policy.Policy

	recoveries int // how often it has begun a new generation
	rollbacks  int // how often all of its disks were restored without one
}

// siteNode holds the components that a process runs in addition to its actors.
type siteNode struct {
	*coroutines
	site   *site
	ctx    context.Context
	edge   *edge.Client
	config edge.Config // of edge
	links  *links.Service
	keys   *keyring.Live
}

func newTwoSites(t *testing.T, p linkParams) *twoSites {
	t.Cleanup(sim.DeterministicRand(p.seed))
	w := &twoSites{t: t, params: p, a: &site{name: "a"}, b: &site{name: "b"}, wan: wan{delay: 20 * time.Millisecond}}
	w.published, w.encoding = map[string]string{}, p.encoding
	w.shrink = drawShrink(p.seed, p.knobs)
	for i, s := range w.sites() {
		nodes := p.encoding.nodes(max(1, p.nodes[i]))
		s.story = newStory(observed(Params{
			Seed: 2*p.seed + uint64(i), Nodes: nodes, Log: replayLog(), Trace: replayTrace(), ArchiveEvery: time.Second,
			StoredIndex: p.storedIndex, Knobs: p.knobs, Erasure: p.encoding.on,
		}))
		t.Cleanup(s.closeIndexes)
		w.world, s.world, s.fired = w.a.world, w.a.world, w.a.fired
		s.prefix, s.places, s.booted, s.limited = s.name+"-", 1000*i, s.boot, false
		s.both, s.other, s.nodes, s.due = w, w.sites()[1-i], map[*host]*siteNode{}, map[*edit]string{}
		for range nodes {
			s.addHost()
		}
	}
	w.a.logKnobs(t)
	for _, s := range w.sites() {
		w.until("the clusters form", func() bool { return s.formed(len(s.hosts)) })
		s.id = s.master().catalog.Cluster().ClusterId
		s.startRules(&directory{prefix: linkedDir}, &directory{prefix: modelDir})
	}
	return w
}

func (w *twoSites) sites() [2]*site { return [2]*site{w.a, w.b} }

// newNode starts the edge and the link service of a process.
func (s *site) newNode(h *host, rt runtime.Runtime, stepTimeout time.Duration) (*siteNode, error) {
	c, err := newCoroutines(rt)
	if err != nil {
		return nil, err
	}
	s.both.t.Cleanup(c.release)
	n := &siteNode{coroutines: c, site: s, ctx: timeless{context.Background()}}
	n.startEdge(h, stepTimeout)
	cfg := links.Config{
		Cluster: n.edge, Env: c, Log: rt.Log(), PieceBytes: pieceBytes,
		Dial: func(*messages.LinkDial) (links.Site, error) { return n.callPeer, nil },
	}
	if s.both.params.policies {
		cfg.Policies = func(context.Context, string) (map[string]*policy.Policy, error) { return s.policies, nil }
	}
	n.links = links.New(cfg)
	s.nodes[h], n.keys.Cluster = n, n.edge
	h.mover = mover.Config{
		Edge: n.edge, Asker: c, Repair: rt.Local(messages.RepairPath), RetireKeys: n.keys.RetireUnused,
	}.Job
	h.runner, h.driveLink = task.NewRunner(n.ctx, c), n.links.Drive
	return n, nil
}

func (s *site) boot(h *host, rt runtime.Runtime) error {
	n, err := s.newNode(h, rt, 5*time.Second)
	if err != nil {
		return err
	}
	n.Go(func() {
		for n.Sleep(n.ctx, s.duration(0, time.Duration(len(s.hosts))*600*time.Millisecond)) {
			s.checkHost(h)
			s.checkReleases(h)
			n.Go(func() { n.status(); n.checkDue() })
		}
	})
	return nil
}

// start runs f on any node that is up, if there is one.
func (s *site) start(f func(*siteNode)) {
	if up := slices.DeleteFunc(s.currentHosts(), func(h *host) bool { return !h.node.Up() }); len(up) > 0 {
		n := s.nodes[up[s.world.Rand().IntN(len(up))]]
		n.Go(func() { f(n) })
	}
}

// try runs f on a node, and the world until f returns.
func (s *site) try(f func(*siteNode) error) (err error) {
	s.both.t.Helper()
	done := false
	s.both.until("the nodes serve", s.serving)
	s.start(func(n *siteNode) { err, done = f(n), true })
	s.both.until("a request is answered", func() bool { return done })
	return err
}

func (s *site) must(f func(*siteNode) error) {
	s.both.t.Helper()
	require.NoError(s.both.t, s.try(f))
}

// until runs the world until a condition holds. It ends the test at the first violation.
func (w *twoSites) until(what string, holds func() bool) {
	w.t.Helper()
	ok := w.world.RunUntil(func() bool { return len(w.a.bad)+len(w.b.bad) > 0 || holds() }, 2*time.Minute)
	require.Empty(w.t, slices.Concat(w.a.bad, w.b.bad))
	if !ok {
		w.t.Fatalf("waited in vain until %s; %s%s", what, w.a.state(), w.b.state())
	}
}

func (w *twoSites) addLink() {
	prefixes := []string{linkedDir}
	if w.params.releases || w.params.largeReleases {
		prefixes = append(prefixes, modelDir)
	}
	w.a.must(func(n *siteNode) error {
		_, err := n.links.Add(n.ctx, &messages.LinkRow{
			Scope: &messages.LinkScope{
				Name: linkName, Tenant: clientTenant, Prefixes: prefixes, TwoWay: w.params.twoWay,
			},
			Terms: &messages.LinkTerms{Settings: &messages.LinkSettings{BytesPerSecond: w.params.limit}},
			Dial:  &messages.LinkDial{Endpoints: []string{"https://b"}},
		})
		return err
	})
}

func (s *site) status() (status *messages.LinkStatus) {
	s.must(func(n *siteNode) error { status = n.status(); return nil })
	return status
}

// reach runs the world until the site shows the link in a state.
func (s *site) reach(state string) *messages.LinkStatus {
	s.both.t.Helper()
	for end := s.world.Elapsed() + 2*time.Minute; ; s.world.Run(200 * time.Millisecond) {
		status := s.status()
		if status.GetState() == state {
			return status
		}
		require.Less(s.both.t, s.world.Elapsed(), end, "the link never gets %s in %s: %v", state, s.name, status)
	}
}

func (s *site) setClocks(wrongBy time.Duration) {
	s.clock = wrongBy
	for _, h := range s.hosts {
		h.node.SetWallClock(wrongBy)
	}
}

// moment returns the time of the world at which the site's clocks showed a time.
func (s *site) moment(unixMs int64) time.Duration {
	return s.world.Elapsed() + time.UnixMilli(unixMs).Sub(s.world.Now()) - s.clock
}

// setQuota limits the tenant; 0 removes the limit.
func (n *siteNode) setQuota(bytes int64) error {
	change := &messages.ChangeQuota{
		Header: &messages.Header{BudgetMs: 30_000}, Tenant: clientTenant, LimitBytes: bytes, Remove: bytes == 0,
	}
	_, err := n.Ask(n.ctx, n.Local(gatewayPath), change)
	return err
}

func (n *siteNode) reverse() error {
	_, err := n.links.Switch(n.ctx, linkName)
	return err
}

// promote makes the site the source, and holds it to the moment up to which it says that it is complete.
func (n *siteNode) promote() error {
	began := n.site.world.Elapsed()
	status, err := n.links.Promote(n.ctx, linkName)
	if w := n.site.both; err == nil && status.Link.Terms.Role.Promoted && w.restoredAt == 0 {
		n.site.expect(min(began, n.site.other.moment(status.CompleteUntilUnixMs)), "the promotion said complete_until")
	}
	return err
}

// siteBackup is the disks of all nodes of a site. Their journal has all that was acknowledged before at.
type siteBackup struct {
	at    time.Duration
	disks []diskState
}

func (s *site) backUp() siteBackup {
	backup := siteBackup{at: s.world.Elapsed()}
	s.must(func(n *siteNode) error {
		for n.checkDue() == nil { // a checked read, after which some catalog has all that was acknowledged
			n.Sleep(n.ctx, time.Second)
		}
		var applied uint64
		for _, h := range s.holders() {
			applied = max(applied, h.catalog.Applied())
		}
		for n.Sleep(n.ctx, 200*time.Millisecond) {
			reply, _ := n.Ask(n.ctx, n.Local(gatewayPath), &messages.DescribeArchive{Header: &messages.Header{}})
			if r, _ := reply.(*messages.DescribeArchiveReply); r.GetCheckpointIndex() > 0 && r.JournalIndex >= applied {
				break
			}
		}
		return nil
	})
	for _, h := range s.hosts {
		backup.disks = append(backup.disks, h.copyDisk())
	}
	return backup
}

// restore puts all disks of the site back. With recovered it also loses its logs, and begins a new generation.
// Otherwise nothing tells it that it has forgotten something.
func (s *site) restore(backup siteBackup, recovered bool) {
	w := s.both
	for _, h := range s.hosts { // a restore also takes the conflicts that the site has kept since the backup
		if h.catalog == nil {
			continue
		}
		kept, _, _ := h.catalog.List(clientTenant, conflictsOf(linkedDir), "", "", model.MaxListLimit)
		for _, f := range kept {
			w.keptOnce = append(w.keptOnce, w.editOf(originalPath(f.Path), f.Row))
		}
	}
	for i, h := range s.hosts {
		h.turnOff(false)
		h.restoreDisk(backup.disks[i])
	}
	w.world.Run(time.Second)
	w.restoredAt, w.rolledBack = w.world.Elapsed(), !recovered
	s.troubled, s.watch, s.due = true, newWatched(), map[*edit]string{}
	for _, e := range w.edits {
		if e.site == s && e.ackedAt >= backup.at {
			e.ackedAt = 0
		}
	}
	if recovered {
		s.loseTheLog(w.t, false)
		_, err := recovery.Recover(s.recoverOptions(s.hosts[0], true))
		require.NoError(w.t, err)
		s.recoveries++
	} else {
		s.rollbacks++
	}
	for _, h := range s.hosts {
		h.turnOn()
	}
}
