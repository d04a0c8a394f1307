package simtest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/actors/task"
	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/data/edge"
	"tiercel/internal/trust/identity"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const accessLease = 5 * time.Second

func shortLease(s *messages.Settings) { s.AccessLeaseSeconds = wholeSeconds(accessLease) }

// accessNode runs the real directory in a simulated process, as its clock and its cluster.
type accessNode struct {
	*coroutines
	host        *host
	ctx         context.Context
	edge        *edge.Client
	directory   *identity.Directory
	stalls      bool          // replies sometimes reach the directory late
	panics      bool          // the next read does
	reads       int           // of pages
	refreshedAt time.Duration // the start of the newest Refresh that has succeeded
}

func newAccessNode(t *testing.T, h *host, rt runtime.Runtime) *accessNode {
	c, err := newCoroutines(rt)
	require.NoError(t, err)
	t.Cleanup(c.release)
	n := &accessNode{coroutines: c, host: h, ctx: timeless{context.Background()}}
	n.edge = edge.New(edge.Config{
		Asker: c, Gateway: rt.Local(gatewayPath), BodyCredit: 64 << 20, StepTimeout: 10 * time.Second, Env: c,
		Node: string(h.name),
		Root: func(node model.NodeID) *actor.PID { return rt.Peer(node, messages.NodePath) },
	})
	n.directory = identity.New(identity.Config{Cluster: n, Env: c})
	h.runner = task.NewRunner(n.ctx, c)
	h.tasks = []task.Task{{Name: "access-table", Run: n.directory.Run, After: c.whenReady(h)}}
	return n
}

// addAccessNode starts a directory in a process that has booted already.
func addAccessNode(t *testing.T, h *host) *accessNode {
	n := newAccessNode(t, h, h.node.Runtime())
	n.supervise(t, h.tasks...)
	return n
}

func (n *accessNode) ReadAccess(ctx context.Context, after uint64) (*messages.AccessPage, error) {
	n.reads++
	if n.panics {
		n.panics = false
		panic(plantedPanic)
	}
	page, err := n.edge.ReadAccess(ctx, after)
	if s := n.host.story; n.stalls && !s.faultsEnded && n.Rand()%24 == 0 {
		n.Sleep(ctx, s.duration(0, accessLease*3/2))
	}
	return page, err
}

func (n *accessNode) ChangeAccess(ctx context.Context, change *messages.ChangeAccess) error {
	return n.edge.ChangeAccess(ctx, change)
}

func (s *story) newToken() *issuedToken {
	secret, _ := access.NewSecret(randomReader{s.random})
	hash, _ := access.HashOf(secret)
	id := s.random.Uint64()
	name := fmt.Sprint(id)
	return &issuedToken{
		secret: secret,
		owner: &messages.AccessRow{Name: name, Id: id,
			Kind: &messages.AccessRow_Principal{Principal: &messages.PrincipalRow{Implicit: true}}},
		row: &messages.AccessRow{Name: name, Id: id + 1,
			Kind: &messages.AccessRow_Token{Token: &messages.TokenRow{Principal: name, Sha256: hash[:]}}},
	}
}

func (k *issuedToken) creation() *messages.ChangeAccess {
	return &messages.ChangeAccess{Put: []*messages.AccessRow{k.owner, k.row}}
}

// revocation deletes the token or its principal.
func (k *issuedToken) revocation() *messages.ChangeAccess {
	k.revoking = true
	return &messages.ChangeAccess{Delete: []*messages.AccessRow{k.owner, k.row}[k.row.Id%2:][:1]}
}

// act makes one random request.
func (n *accessNode) act(tokens *[]*issuedToken) {
	s, began := n.host.story, n.host.story.world.Elapsed()
	logged := func(change *messages.ChangeAccess) bool {
		err := n.ChangeAccess(n.ctx, change)
		if code := model.CodeOf(err); code == model.CodeConflict || code == model.CodeNotFound {
			s.violate("a change of access was applied twice: %v", err)
		}
		return err == nil
	}
	switch n.Rand() % 8 {
	case 0:
		if token := s.newToken(); logged(token.creation()) {
			*tokens = append(*tokens, token)
			n.Sleep(n.ctx, s.duration(0, 4*time.Second))
			if n.Rand()%4 > 0 && logged(token.revocation()) {
				token.revokedAt = s.world.Elapsed()
			}
		}
	case 1:
		if _, err := n.directory.Refresh(n.ctx); err == nil {
			n.refreshedAt = max(n.refreshedAt, began)
		}
	}
	// The others would cause a refresh, and so hide a stale table.
	for i, token := range *tokens {
		if i == len(*tokens)-1 || n.directory.Last().HasToken(access.Hash(token.row.GetToken().Sha256)) {
			_ = n.checkToken(token) // it reports violations itself
		}
	}
}

// TestAccessSeeds creates, presents and revokes tokens on all nodes. Wall clocks jump, but no clock runs slow.
func TestAccessSeeds(t *testing.T) {
	faults, err := FaultsNamed([]string{"kill", "power", "pause", "master", "node cut off", "direction", "in two",
		"messages lost", "clock jumps", "log restored", "index stalls", "actor fails", "disk full"}, 3)
	require.NoError(t, err)
	playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		const horizon = 25 * time.Second
		t.Cleanup(sim.DeterministicRand(seed))
		s := newStory(Params{
			Seed: seed, Nodes: 2 + int(seed%5), Faults: faults, FaultCount: 5, Knobs: seedKnobs(), Still: true,
			NoArchive: true, StoredIndex: usesStoredIndex(seed), Log: replayLog(), Trace: replayTrace(),
			observe: func(h *host, rt runtime.Runtime) vfs.FS {
				h.tune = func(opt *actors.Options) { shortLease(opt.Settings) }
				return rt.FS()
			},
		})
		t.Cleanup(s.closeIndexes)
		var tokens []*issuedToken
		confirmed := map[*host]bool{}
		s.booted = func(h *host, rt runtime.Runtime) error {
			n := newAccessNode(t, h, rt)
			n.stalls = true
			n.Go(func() {
				for n.Sleep(n.ctx, s.duration(0, 400*time.Millisecond)) && !s.faultsEnded {
					n.Go(func() { n.act(&tokens) })
				}
				undecided := func(k *issuedToken) bool { return model.CodeOf(n.checkToken(k)) == model.CodeUnavailable }
				for slices.ContainsFunc(tokens, undecided) {
					n.Sleep(n.ctx, time.Second)
				}
				confirmed[h] = true
			})
			return nil
		}
		for range s.params.Nodes {
			s.addHost()
		}
		require.True(t, s.world.RunUntil(func() bool { return s.formed(s.params.Nodes) }, 2*time.Minute))
		s.schedule(s.random, horizon)
		s.world.Run(horizon)
		s.faultsEnded = true
		s.heal()
		assert.True(t, s.world.RunUntil(func() bool { return len(confirmed) == len(s.hosts) }, 2*time.Minute),
			"a node never gets its lease back: %s", s.state())
		require.Empty(t, s.bad, "knobs: %v", s.world.VariedKnobs())
		return s.fired
	})
}

func TestStory_LeasesHoldOnFullLinks(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4400, Nodes: 3, NoFailover: true, Still: true}, 64<<20, shortLease)
	for _, h := range c.story.hosts { // one of them has no catalog
		n := addAccessNode(t, h)
		n.Go(func() {
			for n.Sleep(n.ctx, time.Second) {
				_, err := n.directory.Table(n.Now())
				assert.NoError(t, err)
			}
		})
	}
	began := c.story.world.Elapsed()
	for i := range 64 {
		c.write(i%3, model.TierCritical, 128<<10)
	}
	c.await()
	assert.Greater(t, c.story.world.Elapsed()-began, accessLease*3/2)
}

func TestStory_UnknownTokensShareTheirReads(t *testing.T) {
	p := newProbe(t, 4401)
	n, unknown, rejected := addAccessNode(t, p.host), p.story.newToken(), 0
	p.story.world.Run(100 * time.Millisecond)
	for range 20 {
		n.Go(func() {
			for range 1000 {
				_, err := n.directory.Identify(unknown.secret, n.Now())
				assert.Equal(t, model.CodeUnauthenticated, model.CodeOf(err))
				rejected++
			}
		})
	}
	p.story.world.Run(100 * time.Millisecond)
	assert.LessOrEqual(t, n.reads, 22)
	assert.Greater(t, rejected, 100)
}

func TestStory_ALostRevocationSuspendsAllCredentials(t *testing.T) {
	c := newForgetfulCluster(t, 4402)
	client, token := c.edgeOf(c.master), c.story.newToken()
	require.NoError(t, client.ChangeAccess(t.Context(), token.creation()))
	c.story.world.Run(time.Second)
	c.beginLostPeriod()
	require.NoError(t, client.ChangeAccess(t.Context(), token.revocation()))

	page, err := c.replayLostPeriod().ReadAccess(t.Context(), 0)
	require.NoError(t, err)
	_, err = new(access.Follower).Apply(page).Identify(token.secret, time.Time{})
	assert.ErrorContains(t, err, "suspended")
}
