package catalog_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// unsetFields are the fields of rows that the random commands do not set.
var unsetFields = []string{
	"VersioningRow.keep_seconds", // never stored
	"ExpiryRow.cursor",           // needs more rows than one Expire reads
	"SubscriptionRow.ends_after", // needs the deletion of a bucket with undelivered events
	"LinkRow.removing_until_ms",  // needs an activation of several entries
}

// A lost field shows only in a row that has it. So the commands must be of every kind, and must set every field.
func TestFrame_RandomCommandsChangeOnlyWhatTheyName(t *testing.T) {
	const seeds = 24
	seen, passed := map[string]bool{}, 0
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			playSites(t, seed, seen)
			passed++
		})
		if t.Failed() {
			break
		}
	}
	if passed < seeds { // one has failed, or -run has selected some
		return
	}
	playSingleHost(t, seen)
	for kind := range frames {
		assert.True(t, seen[kind], "no %s was accepted", kind)
	}
	for _, row := range rowTypes {
		for i, fields := 0, row.ProtoReflect().Descriptor().Fields(); i < fields.Len(); i++ {
			name := shortName(fields.Get(i))
			assert.True(t, seen[name] || slices.Contains(unsetFields, name), "no row had %s", name)
		}
	}
}

func shortName(field protoreflect.FieldDescriptor) string {
	return strings.TrimPrefix(string(field.FullName()), "tiercel.v1.")
}

// playSites runs two linked clusters. Each seed concentrates on one subject. Without seen, it checks nothing, and
// returns the log of the first cluster for the fuzzer.
func playSites(t *testing.T, seed uint64, seen map[string]bool) []loggedCommand {
	rng := rand.New(rand.NewPCG(seed, 40))
	a := &randomSite{rig: emptyRig(t), rng: rng, seen: seen, name: "a"}
	b := &randomSite{rig: emptyRig(t), rng: rng, seen: seen, name: "b", peer: a}
	a.peer = b
	a.start()
	b.start()
	for _, a.tenant = range siteTenants {
		a.addLink()
	}
	subjects := []func(*randomSite){
		(*randomSite).files, (*randomSite).history, (*randomSite).rules, (*randomSite).releases, (*randomSite).links,
		(*randomSite).volumes, (*randomSite).workers, (*randomSite).operator,
	}
	focus := subjects[int(seed)%len(subjects)]
	subjects = append(subjects, focus, focus, focus, focus, (*randomSite).files, (*randomSite).files)
	for step := 1; step <= 650; step++ {
		s := oneOf(a, a, a, a, b)
		s.tenant = siteTenants[s.some(4)/3]
		s.peer.tenant = s.tenant
		if step > 600 && step%15 == 1 { // from here on, versions differ from log indexes
			s.restoreFiles()
		}
		oneOf(s, subjects...)(s)
		if step%50 == 0 {
			s.changeAccess(rand.New(rand.NewPCG(seed, uint64(step))))
			s.changeTerms(rand.New(rand.NewPCG(seed, uint64(step))))
		}
		if step%50 == 0 && seen != nil {
			require.Empty(t, append(a.c.Verify(), b.c.Verify()...))
			s.compareListings()
			s.c = catalog.NewAs(s.ix, nextVersion)
		}
	}
	return a.log
}

// playSingleHost changes the volumes and workers of a cluster that begins as one host with several disks.
func playSingleHost(t *testing.T, seen map[string]bool) {
	s := &randomSite{rig: emptyRig(t), rng: rand.New(rand.NewPCG(0, 41)), seen: seen, name: "a", tenant: siteTenants[0]}
	s.c, s.nowMs = catalog.NewAs(s.ix, nextVersion), 1_700_000_000_000
	boot := bootstrap().GetBootstrap()
	boot.Settings = s.settings()
	boot.Settings.AcrossDisks = true
	s.send(boot)
	s.register("n-1")
	s.send(&messages.ChangeDisks{Node: "n-1", Disks: []*messages.DiskRow{{Id: "n-1.1"}, {Id: "n-1.2"}}})
	s.send(&messages.CreateVolume{Tier: 1, Members: []string{"n-1.1", "n-1.2"}, Archive: true})
	s.send(&messages.CreateVolume{Tier: 1, Members: []string{"n-1", "n-1.1", "n-1.2"}})
	for range 100 {
		oneOf(s, (*randomSite).volumes, (*randomSite).volumes, (*randomSite).workers)(s)
	}
	require.Empty(t, s.c.Verify())
}

// compareListings checks that a view, which lacks most caches, lists the same as the catalog.
func (s *randomSite) compareListings() {
	for _, dir := range append([]string{"/"}, siteDirs...) {
		for _, q := range allQueries(s.tenant, dir, &messages.SetLifecycle{Prefix: "/other/"}) {
			require.NoError(s.t, s.c.View().Read(func(r *catalog.ViewReader) {
				require.True(s.t, !catalog.ViewCanAnswer(q) || proto.Equal(s.c.Query(q), r.Query(q)), "%v", q)
			}))
		}
		for of := range messages.List_Of_name {
			m := &messages.List{
				Tenant: s.tenant, Of: messages.List_Of(of), Prefix: dir, AtUnixUs: math.MaxInt64,
				Release: model.LatestRelease,
			}
			require.NoError(s.t, s.c.View().Read(func(r *catalog.ViewReader) {
				require.True(s.t, !catalog.ViewCanList(m) || proto.Equal(s.c.Page(m), r.Page(m)), "%v", m)
			}))
		}
	}
}

// Names begin with each other, so that a wrong comparison of prefixes reaches a neighbour.
var (
	siteTenants = []string{"t", "t2"}
	siteDirs    = []string{"/m/", "/m/d/", "/m/d2/", "/m/d/e/", "/m2/", "/m2/d/", "/tmp/"}
)

// randomSite sends random commands to the catalog of one cluster.
type randomSite struct {
	*rig
	rng    *rand.Rand
	seen   map[string]bool // kinds of accepted commands, and fields that some row had
	name   string
	peer   *randomSite
	tenant string // of the next command
	nowMs  int64
	clock  uint64 // the expiry clock
	log    []loggedCommand
}

func oneOf[T any](s *randomSite, from ...T) (chosen T) {
	if len(from) == 0 {
		return chosen
	}
	return from[s.rng.IntN(len(from))]
}

func (s *randomSite) some(n int) uint64 { return uint64(s.rng.IntN(n)) }
func (s *randomSite) oneIn(n int) bool  { return s.some(n) == 0 }

// anyKey returns the rest of a random key with a prefix, or "".
func (s *randomSite) anyKey(prefix string) string {
	return strings.TrimPrefix(oneOf(s, s.ix.keysBelow(prefix)...), prefix)
}

func (s *randomSite) start() {
	s.c, s.nowMs = catalog.NewAs(s.ix, nextVersion), 1_700_000_000_000
	boot := bootstrap().GetBootstrap()
	boot.ClusterId, boot.Failover, boot.Settings = s.name, true, s.settings()
	s.send(boot)
	for range 4 {
		s.register(fmt.Sprint("n-", s.index))
	}
	s.session = s.send(&messages.OpenSession{Node: s.node(), Incarnation: 1}).Id
	for _, s.tenant = range siteTenants {
		s.send(&messages.SetLifecycle{Tenant: s.tenant, Prefix: "/tmp", Rules: s.lifecycleRules("/tmp")})
		s.send(&messages.SetVersioning{
			Tenant: s.tenant, Prefix: oneOf(s, "/m/", "/m/d/", "/m2/"), State: enabled,
			Lock: &messages.LockRule{Mode: uint32(model.Governance), Seconds: 20, InYears: true},
		})
	}
}

// send applies a command with this message as its kind. It sometimes repeats the command.
func (s *randomSite) send(kind proto.Message) *messages.CommandResult {
	elapsed := s.some(200)
	s.nowMs, s.clock = s.nowMs+int64(elapsed), s.clock+elapsed
	cmd := &messages.Command{ProposedUnixMs: s.nowMs, RunningMs: s.clock}
	cmd.Author = &messages.AuditAuthor{Account: "someone", Caller: []byte("{}")}
	for i, kinds := 0, cmd.ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields(); i < kinds.Len(); i++ {
		if kinds.Get(i).Message() == kind.ProtoReflect().Descriptor() {
			cmd.ProtoReflect().Set(kinds.Get(i), protoreflect.ValueOfMessage(proto.Clone(kind).ProtoReflect()))
		}
	}
	if _, forUpload := kind.(interface{ GetUpload() uint64 }); s.c.HasSession(s.session) && (forUpload || s.oneIn(8)) {
		s.inSession(cmd)
		cmd.LowWater = s.seq - min(s.seq, s.some(4))
	}
	write, ok := kind.(interface {
		GetFile() *messages.FileAttributes
	})
	if ok && write.GetFile() != nil && write.GetFile().LinkStamp == nil && s.oneIn(5) {
		cmd.IdempotencyKey = fmt.Sprint(oneOf(s, "k", model.BatchKeyMark), s.some(30))
	}
	cmd.Principal = []string{"", "ann", "bob"}[s.index%3]
	if s.seen == nil {
		return s.record(cmd)
	}
	f := s.applyInFrame(cmd)
	s.seen[kindOf(cmd)] = s.seen[kindOf(cmd)] || f.res.Code == ""
	for _, change := range f.changes {
		for field := range cmp.Or(change.after, change.before).ProtoReflect().Range {
			s.seen[shortName(field)] = true
		}
	}
	if s.oneIn(25) {
		s.applyInFrame(cmd)
	}
	return f.res
}
