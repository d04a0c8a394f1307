package catalog_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// promise is what clients may expect of one version. Its times are real ones, which no catalog knows.
type promise struct {
	path    string
	content string // where its bytes are
	mode    model.LockMode
	until   int64
	hold    bool
}

// lockSite is one of two linked clusters whose /m/ has object lock. It checks invariant 15 after every command.
type lockSite struct {
	*rig
	rng      *rand.Rand
	now      *int64 // the real time
	skew     int64  // of the master's date
	running  uint64
	rule     *messages.LockRule
	promises map[uint64][]*promise // by version id
	seen     map[string]int
}

func contentOf(row *messages.FileRow) string { return fmt.Sprint(row.GetExtents()) }

// apply applies a command at the master's time, and checks that it has broken no promise.
func (s *lockSite) apply(cmd *messages.Command) *messages.CommandResult {
	cmd.ProposedUnixMs, cmd.RunningMs = *s.now+s.skew, s.running
	res := s.do(cmd)
	s.seen[res.Details["reason"]]++
	if res.Code == "" {
		s.noteChange(cmd)
	}
	for id, promises := range s.promises {
		for _, p := range promises {
			row := s.c.Version("default", p.path, id)
			if contentOf(row) != p.content && (p.hold || *s.now < p.until) {
				s.t.Fatalf("a locked version is gone: %d %+v at %d, after %v", id, *p, *s.now, cmd)
			}
		}
	}
	for _, f := range s.all() {
		if f.Row.Version == s.index && f.Row.FirstVersion == 0 && !f.Row.DeleteMarker {
			s.noteVersion(f, cmd)
		}
	}
	return res
}

func (s *lockSite) all() []*messages.ListedFile {
	return s.c.Page(&messages.List{Tenant: "default", Prefix: "/m/", Of: messages.List_VERSIONS}).Files
}

// noteVersion records the promise for a new version.
func (s *lockSite) noteVersion(f *messages.ListedFile, cmd *messages.Command) {
	asked := cmd.GetPutFile().GetFile().GetLock()
	for _, in := range cmd.GetChangeLink().GetOffer().GetEntries() {
		if in.Path == f.Path {
			asked = in.Row.GetLock()
		}
	}
	p := &promise{path: f.Path, content: contentOf(f.Row), hold: asked.GetLegalHold()}
	switch {
	case asked.GetMode() == 0:
		p.mode, p.until = model.LockMode(s.rule.Mode), *s.now+int64(s.rule.Seconds)*1000
	case asked.PeriodMs > 0 || s.skew <= 0: // a link brings only the date
		p.mode, p.until = model.LockMode(asked.Mode), asked.UntilUnixMs
	}
	s.promises[f.Row.Version] = append(s.promises[f.Row.Version], p)
}

// noteChange applies to the promises what a client's successful command may do to them.
func (s *lockSite) noteChange(cmd *messages.Command) {
	if rule := cmd.GetSetVersioning().GetLock(); rule != nil {
		s.rule = rule
	}
	change, put := cmd.GetChangeVersion(), cmd.GetPutFile().GetFile()
	if row := s.c.Version("default", put.GetPath(), 0); put.GetConditions().GetSameContent() {
		for _, p := range s.promises[row.VersionID()] {
			if p.path == put.Path {
				p.content = contentOf(row)
			}
		}
	}
	for _, p := range s.promises[change.GetVersionId()] {
		if p.path != change.Path {
			continue
		}
		if *s.now >= p.until || (change.BypassGovernance && p.mode == model.Governance) {
			p.mode, p.until = 0, 0
		}
		if p.until = max(p.until, change.Lock.GetUntilUnixMs()); p.mode == 0 {
			p.mode = model.LockMode(change.Lock.GetMode())
		}
		if change.Lock != nil && change.Lock.LegalHold != nil {
			p.hold = *change.Lock.LegalHold
		}
	}
}

func (s *lockSite) anyLock() *messages.ObjectLock {
	switch period := 1000 + s.rng.Int64N(60_000); s.rng.IntN(5) {
	case 0:
		return nil
	case 1:
		return legalHold(s.rng.IntN(2) == 0)
	default:
		return &messages.ObjectLock{Mode: 1 + s.rng.Uint32N(2), UntilUnixMs: *s.now + period, PeriodMs: uint64(period)}
	}
}

// anyCommand returns a command of a client or of the master.
func (s *lockSite) anyCommand() *messages.Command {
	anyPath := func() string { return []string{"/m/a", "/m/b", "/m/d/a", "/out"}[s.rng.IntN(4)] }
	path, id, dir := anyPath(), uint64(0), []string{"/", "/m/", "/m/d/"}[s.rng.IntN(3)]
	if all := s.all(); len(all) > 0 {
		f := all[s.rng.IntN(len(all))]
		path, id = f.Path, f.Row.VersionID()
	}
	var cmd *messages.Command
	switch s.rng.IntN(18) {
	case 0, 1, 2:
		cmd = s.put(anyPath(), 10)
		cmd.GetPutFile().File.Lock = s.anyLock()
		return cmd
	case 3:
		return s.putSame(path, 10)
	case 4:
		return deleteFile(path, nil)
	case 5:
		return moveFile(anyPath(), anyPath(), true)
	case 6:
		return rollBack(&messages.ChangeVersion_Step{Path: path, VersionId: id * s.rng.Uint64N(2)})
	case 7:
		return versioning(dir, messages.VersioningState(s.rng.IntN(3)))
	case 8:
		mode := s.rng.Uint64N(3)
		return lockRule("/m/", model.LockMode(mode), mode*20)
	case 9:
		return setRule(&messages.LifecycleRule{
			Prefix: dir, ExpireAfterSeconds: s.rng.Uint64N(9), KeepVersionsSeconds: new(s.rng.Uint64N(3)), Evict: true,
		})
	case 10, 11:
		return expire()
	case 12:
		return changeAttributes(file(path, 10), s.c.Version("default", path, 0).GetVersion())
	case 13, 14:
		cmd = setLock(path, id, s.anyLock())
	default:
		cmd = changeVersion(messages.ChangeVersion_DELETE, path, id)
	}
	cmd.GetChangeVersion().BypassGovernance = s.rng.IntN(3) == 0
	return cmd
}

// receive applies the changes of the other cluster. A forger also sends other bytes for versions that are here already.
func (s *lockSite) receive(from *lockSite, queue messages.LinkQueue, forge bool) {
	page, acks := from.queued(queue, *s.now), &messages.LinkAcks{}
	for _, in := range page.Entries {
		sent := proto.CloneOf(in)
		if (sent.Row != nil && forge) || s.apply(offer(sent)).Verdicts[0] != byte(messages.LinkVerdict_LINK_DONE) {
			s.apply(s.incoming(sent))
		}
		acks.Acks = append(acks.Acks, &messages.LinkAck{Path: in.Path, Change: in.Pending.Change, Sent: true})
	}
	from.apply(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: acks}}))
}

// checkLocksEnd releases all holds and lets a day pass. Then every old version must have expired.
func (s *lockSite) checkLocksEnd() {
	s.skew = 0
	for _, f := range s.all() {
		s.apply(setLock(f.Path, f.Row.VersionID(), legalHold(false)))
	}
	for _, dir := range []string{"/m/", "/m/d/"} {
		s.apply(setRule(&messages.LifecycleRule{Prefix: dir, KeepVersionsSeconds: new(uint64(1))}))
	}
	for range 4 {
		*s.now, s.running = *s.now+6*3600_000, s.running+6*3600_000
		for s.apply(expire()).Id != 0 {
		}
	}
	for _, f := range s.all() {
		require.False(s.t, f.Row.Old() && !f.Row.DeleteMarker, "a lock never ends: %v", f)
	}
}

func TestLock_AVersionStaysUntilItsRetentionHasReallyPassed(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(16) {
		rng, now := rand.New(rand.NewPCG(seed, 15)), int64(1_800_000_000_000)
		a, b := linkedRigs(t, true)
		var sites []*lockSite
		for _, r := range []*rig{a, b} {
			s := &lockSite{rig: r, rng: rng, now: &now, promises: map[uint64][]*promise{}, seen: seen}
			s.apply(lockRule("/m/", model.Compliance, 30))
			sites = append(sites, s)
		}
		for range 300 {
			i, elapsed := rng.IntN(2), rng.Int64N(1500)
			now += elapsed
			for _, s := range sites {
				s.running += uint64(elapsed) * min(rng.Uint64N(10), 1) // a cluster may be down
			}
			switch s := sites[i]; rng.IntN(12) {
			case 0:
				s.skew = []int64{0, 0, 20_000, -20_000, 3600_000, -3600_000}[rng.IntN(6)]
			case 1, 2:
				s.receive(sites[1-i], messages.LinkQueue_LINK_FRESH, rng.IntN(3) == 0)
				s.receive(sites[1-i], messages.LinkQueue_LINK_DELETED, false)
			default:
				s.apply(s.anyCommand())
			}
		}
		seen["expired"] += int(a.c.Expiry().Totals.GetVersions().GetFiles())
		sites[0].checkLocksEnd()
	}
	for _, what := range []string{
		model.ReasonLegalHold, model.ReasonGovernance, model.ReasonCompliance, model.ReasonLockedRule,
		model.ReasonNoObjectLock, "expired",
	} {
		assert.NotZero(t, seen[what], "never seen: %s", what)
	}
}
