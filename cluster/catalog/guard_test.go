package catalog_test

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	guardedPath = llm + "w"
	blockACLs   = "<C><BlockPublicAcls>true</BlockPublicAcls></C>"
)

// guardSetups turn one guard on for guardedPath. They are the columns of the routes below.
var guardSetups = []struct {
	name, guard string
	setUp       func(*rig)
}{
	{"block", noACL, func(r *rig) {
		r.mustDo(changeBucket("m", &messages.BucketRow{PublicAccessBlock: blockACLs}, nil))
	}},
	{"ownership", noACL, func(r *rig) {
		r.mustDo(changeBucket("m", &messages.BucketRow{Ownership: "BucketOwnerEnforced"}, nil))
	}},
	{"encryption", noPlaintext, func(r *rig) {
		r.mustDo(activateKey(1, 11))
		r.mustDo(requireEncryption(llm))
	}},
	{"retention", noUnlocked, func(r *rig) { r.mustDo(lockRule("/m/", model.Compliance, 1000)) }},
	{"file limit", noExcess, func(r *rig) {
		_, files := r.used()
		r.mustDo(limitFiles(files))
	}},
}

// route is one way in which a public, unencrypted and unlocked file arrives at guardedPath.
type route struct {
	name string
	// want has a letter for each of guardSetups. R: rejected. S: stored, and it meets the guard. X: exempt.
	want string
	// prepare runs before the guard is on, in a rig whose /m/ is versioned and linked with peer both ways. It returns
	// the command that makes the file visible.
	prepare func(r, peer *rig) *messages.Command
}

var routes = []route{
	{"put", "RRRSR", func(r, _ *rig) *messages.Command { return public(r.put(guardedPath, 10)) }},
	{"put into a staging area", "RRRSR", func(r, _ *rig) *messages.Command {
		return public(r.put(r.staging(llm)+"w", 10))
	}},
	{"large put", "RRRSR", func(r, _ *rig) *messages.Command {
		r.session = r.mustDo(openSession("n-gw", 1)).Id
		return public(r.staged(guardedPath, r.extents(1, 10)))
	}},
	{"copy", "RRRSR", func(r, _ *rig) *messages.Command {
		r.mustDo(r.put("/a/w", 10))
		return public(r.copyOf("/a/w", guardedPath))
	}},
	{"completion", "RRRSS", func(r, _ *rig) *messages.Command {
		return public(compose(file(guardedPath, 10), r.part("1", 1)))
	}},
	{"completion after an assembly", "RRRSS", func(r, _ *rig) *messages.Command {
		part := r.part("1", 1)
		r.mustDo(assemble(part))
		return public(compose(file(guardedPath, 10), part))
	}},
	{"new attributes", "RRRSR", func(r, _ *rig) *messages.Command {
		return public(changeAttributes(file(guardedPath, 10), r.mustDo(r.put(guardedPath, 10)).Version))
	}},
	{"another tier", "SSRSS", func(r, _ *rig) *messages.Command {
		r.mustDo(public(r.put(guardedPath, 10)))
		return r.toTier(guardedPath, 2)
	}},
	{"ACL", "RRSSS", func(r, _ *rig) *messages.Command {
		r.mustDo(r.put(guardedPath, 10))
		return setPublic(guardedPath, true)
	}},
	{"move", "SSXSS", func(r, _ *rig) *messages.Command {
		r.mustDo(public(r.put("/a/w", 10)))
		return moveFile("/a/w", guardedPath, false)
	}},
	{"move of a directory", "SSXSS", func(r, _ *rig) *messages.Command {
		r.mustDo(public(r.put("/a/w", 10)))
		return moveDirectory("/a/", llm, false)
	}},
	{"restore of a version", "SSXSR", func(r, _ *rig) *messages.Command {
		old, _ := r.deletedPublicFile()
		return changeVersion(messages.ChangeVersion_RESTORE, guardedPath, old)
	}},
	{"rollback", "SSXSR", func(r, _ *rig) *messages.Command {
		old, _ := r.deletedPublicFile()
		return rollBack(&messages.ChangeVersion_Step{Path: guardedPath, VersionId: old})
	}},
	{"removal of a delete marker", "SSXSS", func(r, _ *rig) *messages.Command {
		_, marker := r.deletedPublicFile()
		return changeVersion(messages.ChangeVersion_DELETE, guardedPath, marker)
	}},
	{"publish", "SSXSR", func(r, _ *rig) *messages.Command {
		from := r.staging(llm)
		r.mustDo(public(r.put(from+"w", 10)))
		return publishFrom(from, llm, "a")
	}},
	{"activation", "SSXSR", func(r, _ *rig) *messages.Command {
		r.published("a", 10)
		r.published("b", 20)
		return changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a")
	}},
	{"abandoned activation", "SSXSX", func(r, _ *rig) *messages.Command {
		r.mustDo(publishFrom(r.areaWith(llm, 10, "first", "w"), llm, "a"))
		r.published("b", 20)
		r.pauseIn(messages.ActivationRow_WRITE, changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
		return r.expire(time.Minute)
	}},
	{"link", "SSRSR", func(r, peer *rig) *messages.Command {
		peer.mustDo(public(peer.put(guardedPath, 10)))
		return r.incoming(peer.fresh(0).Entries[0])
	}},
	{"link in parts", "SSXSS", func(r, peer *rig) *messages.Command {
		peer.mustDo(public(peer.put(guardedPath, 10)))
		return compose(writtenFile(r.incoming(peer.fresh(0).Entries[0])), r.part("1", 1))
	}},
	{"rename over a link", "SSRSR", func(r, peer *rig) *messages.Command {
		peer.mustDo(peer.put("/m/a", 10))
		ship(peer, r)
		peer.mustDo(moveFile("/m/a", guardedPath, false))
		peer.mustDo(setPublic(guardedPath, true))
		in := peer.fresh(0).Entries[0]
		in.Pending.MovedFrom = "/m/a"
		return offer(in)
	}},
	{"unchanged file of a release over a link", "SSRSR", func(r, peer *rig) *messages.Command {
		peer.published("a", 10)
		shipReleases(peer, r)
		peer.mustDo(publishFrom("", llm, "b"))
		record := peer.fresh(0).Entries[0]
		r.verdictOn(record)
		page, err := peer.c.ReadLink(linkRef, &messages.LinkQuery{
			Of: messages.LinkQuery_RELEASE, Paths: []string{record.Path},
		}, 0)
		require.NoError(r.t, err)
		return offer(page.Entries...)
	}},
	{"replay", "SSXSR", func(r, _ *rig) *messages.Command {
		cmd := public(r.put(guardedPath, 10))
		cmd.GetPutFile().File.ReplayOf = 1
		return cmd
	}},
	{"restore", "SSRSR", func(r, _ *rig) *messages.Command { return r.installPublic(0, false) }},
	{"restore over a deletion", "SSRSR", func(r, _ *rig) *messages.Command {
		r.deletedPublicFile()
		return r.installPublic(0, false)
	}},
	{"restore of an old version", "SSRSR", func(r, _ *rig) *messages.Command { return r.installPublic(1, false) }},
	{"restore of a whole backup", "SSRXR", func(r, _ *rig) *messages.Command { return r.installPublic(0, true) }},
}

func public(write *messages.Command) *messages.Command {
	writtenFile(write).Public = true
	return write
}

func (r *rig) deletedPublicFile() (version, marker uint64) {
	return r.mustDo(public(r.put(guardedPath, 10))).Version, r.mustDo(deleteFile(guardedPath, nil)).Version
}

func (r *rig) installPublic(replacedStamp uint64, whole bool) *messages.Command {
	in := savedFile(guardedPath, 900, 10)
	row := in.GetFile().Attributes
	row.Public, row.Versioned, row.ReplacedStamp = true, true, replacedStamp
	beginRestore(r, in)
	return restoreCommand(&messages.Restore{
		Action: messages.Restore_INSTALL, Whole: whole, Entries: []*messages.BackupEntry{in},
	})
}

// outcome runs a route under a guard, and returns its letter and the kind of its command.
func (way route) outcome(t *testing.T, guard string, setUp func(*rig)) (letter, kind string) {
	peer, r := releaseRigs(t, true)
	r.mustDo(versioning("/m/", enabled))
	cmd := way.prepare(r, peer)
	setUp(r)
	// This is applyInFrame without the frame, which does not cover the later steps of an activation.
	r.index, r.ix.undo = r.index+1, map[string]storedValue{}
	res, err := r.c.Apply(r.index, cmd)
	require.NoError(t, err)
	f := &frame{ix: r.ix, index: r.index, cmd: cmd, res: res, changes: map[string]*rowChange{}}
	f.collect()
	assert.Empty(t, f.guardViolations())
	arrived, broken := f.arrivedFiles()
	require.Empty(t, r.c.Verify())
	switch {
	case len(arrived) == 0:
		return "R", kindOf(cmd)
	case broken[guard] != "":
		return "X", kindOf(cmd)
	}
	return "S", kindOf(cmd)
}

func TestGuards_OnEveryRoute(t *testing.T) {
	covered := map[string]bool{}
	for _, way := range routes {
		t.Run(way.name, func(t *testing.T) {
			letter, kind := way.outcome(t, "", func(*rig) {})
			require.Equal(t, "S", letter, "without a guard")
			covered[kind] = true
			for i, g := range guardSetups {
				letter, _ := way.outcome(t, g.guard, g.setUp)
				assert.Equal(t, way.want[i:i+1], letter, g.name)
			}
		})
	}
	assert.ElementsMatch(t, slices.Collect(maps.Keys(arrivals)), slices.Collect(maps.Keys(covered)))
}

// The random commands are of every kind (TestFrame_RandomCommandsChangeOnlyWhatTheyName). Here they meet all guards,
// which come and go.
func TestGuards_HoldAgainstRandomCommands(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng, seen := rand.New(rand.NewPCG(seed, 41)), map[string]bool{}
			a := &randomSite{rig: emptyRig(t), rng: rng, seen: seen, name: "a"}
			b := &randomSite{rig: emptyRig(t), rng: rng, seen: seen, name: "b", peer: a}
			a.peer = b
			for _, s := range []*randomSite{a, b} {
				s.start()
				s.send(activateKey(1, 11).GetChangeKey())
			}
			a.addLink()
			for range 500 {
				oneOf(a, (*randomSite).files, (*randomSite).files, (*randomSite).files, (*randomSite).history,
					(*randomSite).releases, (*randomSite).links, (*randomSite).changeGuard)(oneOf(a, a, a, b))
			}
			require.Empty(t, append(a.c.Verify(), b.c.Verify()...))
		})
	}
}

// changeGuard turns a guard on or off, or restores files under the present ones.
func (s *randomSite) changeGuard() {
	switch row, _ := s.c.Tenant(s.tenant); s.some(6) {
	case 0, 1:
		s.send(&messages.ChangeBucket{Tenant: s.tenant, Name: oneOf(s, "m", "m", "m2"), Row: oneOf(s,
			&messages.BucketRow{}, &messages.BucketRow{PublicAccessBlock: blockACLs})})
	case 2:
		s.send(&messages.SetEncoding{
			Tenant: s.tenant, Rule: &messages.EncodingRule{Prefix: "/m/d/", Encrypt: true}, Remove: s.oneIn(2),
		})
	case 3:
		s.send(&messages.SetFileLimit{Tenant: s.tenant, Files: row.GetFiles() + int64(s.some(9)), Remove: !s.oneIn(3)})
	default:
		s.restoreFiles()
	}
}

func TestGuards_KeepFilesOutOfReservedPlaces(t *testing.T) {
	r := beginRestore(newRig(t))
	r.mustDo(r.put("/a", 10))
	const reserved = model.RecordsDir + "a"
	for _, cmd := range []*messages.Command{
		r.put(reserved, 10), r.copyOf("/a", reserved), moveFile("/a", reserved, false),
		r.staged(reserved, r.extents(1, 10)), compose(file(reserved, 10), r.part("1", 1)),
	} {
		assert.Equal(t, "reserved", r.do(cmd).Details["reason"], kindOf(cmd))
	}
	foreign := savedFile("/b", 1, 0)
	foreign.Tenant = messages.RestoreTenant
	r.installs("REFUSED reserved", foreign)
	r.installs("REFUSED reserved", savedFile(reserved, 1, 0))
}

func TestRestore_ReportsADroppedACLAndCountsTheMarkerThatItAdds(t *testing.T) {
	r := versionedRig(t)
	install := r.installPublic(1, false)
	guardSetups[0].setUp(r)
	_, files := r.used()
	r.mustDo(limitFiles(files + 1))
	assert.Equal(t, "REFUSED", verdictName(r.mustDo(install).Verdicts[0]))
	r.mustDo(limitFiles(files + 2))
	res := r.mustDo(install)
	assert.Equal(t, "DONE", verdictName(res.Verdicts[0]))
	assert.True(t, guard.Private.On(res, 0))
	assert.Equal(t, "UNCHANGED", verdictName(r.mustDo(install).Verdicts[0]))
}

func TestGuards_NoFileRowIsStoredWithoutAnAdmission(t *testing.T) {
	existing, missing := pathKey("default", "/a"), pathKey("default", "/b")
	for name, bypass := range map[string]func(*table.State){
		"Set":           func(s *table.State) { s.SetRow(missing, &messages.FileRow{Tier: 1}) },
		"a new row":     func(s *table.State) { s.Amend(missing, &messages.FileRow{Tier: 1}) },
		"a public file": func(s *table.State) { s.Amend(existing, &messages.FileRow{Tier: 1, Public: true}) },
	} {
		r := newRig(t)
		r.mustDo(r.put("/a", 0))
		bypass(catalog.TablesOf(r.c))
		assert.ErrorContains(t, r.c.Err(), "admi", name)
	}

	var writers []string
	require.NoError(t, fs.WalkDir(os.DirFS("."), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if strings.Contains(string(text), ".SetFile(") || strings.Contains(string(text), "Index.Set(") {
			writers = append(writers, path)
		}
		return err
	}))
	assert.Equal(t, []string{"namespace/admission.go", "table/rows.go"}, writers)
}
