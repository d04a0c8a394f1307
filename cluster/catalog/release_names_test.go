package catalog_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// finalize raises a rig from cluster version 30 to 31.
func (r *rig) finalize() {
	r.mustDo(knowing("n-1", model.Version02, 1))
	r.mustDo(raiseVersion(model.Version02))
}

// isPlain reports whether the address of a ref shows plain files.
func (r *rig) isPlain(dir, ref string) bool {
	e := r.c.Query(messages.NewQuery("default", &messages.ReleaseQuery{Directory: dir, Ref: ref})).Error
	return e.GetDetails()[model.DetailReason] == model.ReasonNoRelease && e.Details[model.DetailGone] == ""
}

func endBranch(dir, branch string) *messages.Command {
	return changeRelease(messages.ChangeRelease_UNTAG, dir, "", onBranch(branch))
}

// refIn is a ref of one directory.
type refIn struct{ dir, ref string }

// nameModel remembers what each ref has meant. Its principals are an owner, and publishers who may delete nothing.
type nameModel struct {
	*rig
	rng       *rand.Rand
	finalized bool
	meant     map[refIn]*messages.Release // the last meaning since the upgrade was finalized
	byOwner   map[refIn]bool              // the owner has given it to a release
	outcomes  map[string]bool
}

const nestedPath = llm + "n/w"

var nestedDirs, modelRefs = []string{"/m/", llm, llm + "n/"}, []string{"a", "b", "c", "20260101"}

func (m *nameModel) step() {
	pick := func(from []string) string { return from[m.rng.IntN(len(from))] }
	dir, ref, owner := pick(nestedDirs), pick(modelRefs), m.rng.IntN(4) == 0
	some := "none"
	if all := m.c.Releases("default", dir); len(all) > 0 {
		some = all[m.rng.IntN(len(all))].Name
	}
	var cmd *messages.Command
	kind := m.rng.IntN(8)
	switch area := func() string { return m.areaWith(dir, m.index, nestedPath[len(dir):]) }; kind {
	case 0:
		cmd = publishFrom(area(), dir, ref, func(m *messages.ChangeRelease) { m.Inactive = true })
	case 1, 2:
		cmd = publishFrom(area(), dir, fmt.Sprint("r", m.index), onBranch(ref))
	case 3:
		cmd = tagRelease(dir, some, ref, owner)
	case 4:
		cmd = untag(dir, ref)
	case 5:
		cmd = endBranch(dir, ref)
	default:
		cmd = changeRelease(messages.ChangeRelease_DELETE, dir, some)
	}
	gives := kind <= 3
	if gives && !owner {
		mayNotDelete(dir, cmd)
	}
	res := m.do(cmd)
	m.outcomes[res.Details[model.DetailReason]] = true
	if gives && owner && res.Code == "" {
		m.byOwner[refIn{dir, ref}] = true
	}
	if m.finalized {
		m.checkDirectories(owner || !gives)
		m.checkPath()
	}
}

// checkDirectories checks that no ref becomes a plain path, and that a publisher changes only branches.
func (m *nameModel) checkDirectories(mayDelete bool) {
	for _, dir := range nestedDirs {
		for _, ref := range modelRefs {
			old, now := m.meant[refIn{dir, ref}], m.find(dir, ref)
			require.False(m.t, old != nil && m.isPlain(dir, ref), "%s@%s falls back to plain files", dir, ref)
			if old != nil && now != nil && old.Key != now.Key && !mayDelete {
				require.True(m.t, slices.Contains(old.Branches, ref) && slices.Contains(now.Branches, ref),
					"a publisher has given %s@%s other content", dir, ref)
			}
			if now != nil {
				m.meant[refIn{dir, ref}] = now
			}
		}
	}
}

// checkPath checks that only the owner can move a ref to an inner or outer directory.
func (m *nameModel) checkPath() {
	for _, ref := range modelRefs {
		reply := m.c.Query(messages.NewQuery("default", &messages.ReleaseQuery{Prefix: nestedPath, Ref: ref}))
		m.outcomes[reply.Error.GetDetails()[model.DetailReason]] = true
		r := reply.Release
		if r == nil {
			continue
		}
		for _, dir := range nestedDirs {
			moved := dir != r.Directory && m.meant[refIn{dir, ref}] != nil
			require.True(m.t, !moved || m.byOwner[refIn{r.Directory, ref}],
				"%s of %s falls back to that of a publisher in %s", ref, dir, r.Directory)
		}
	}
}

func TestRefs_NeverFallBackToWhatALesserRightCanCreate(t *testing.T) {
	outcomes := map[string]bool{}
	for seed := range uint64(16) {
		m := &nameModel{
			rig: newRigAt(t, model.FirstVersion), rng: rand.New(rand.NewPCG(seed, 26)), outcomes: outcomes,
			meant: map[refIn]*messages.Release{}, byOwner: map[refIn]bool{},
		}
		for step := range 50 {
			if step == int(seed%2)*15 {
				m.finalize()
				m.c, m.finalized = catalog.New(m.ix), true
				m.checkDirectories(true)
			}
			m.step()
		}
	}
	require.Subset(t, slices.Collect(maps.Keys(outcomes)),
		[]string{model.ReasonNameUsed, model.ReasonTagExists, "name_taken_above", "ambiguous_release"})
}

func TestBranch_IsRememberedFromVersion31HoweverItEnds(t *testing.T) {
	for how, end := range map[string]*messages.Command{
		"the branch is deleted": endBranch(llm, "prod"),
		"its head is deleted":   changeRelease(messages.ChangeRelease_DELETE, llm, "head"),
	} {
		for _, finalized := range []bool{false, true} {
			r := newRigAt(t, model.FirstVersion)
			r.published("v1", 1)
			r.mustDo(publishFrom(r.areaWith(llm, 2, "w"), llm, "head", onBranch("prod")))
			if finalized {
				r.finalize()
			}
			r.mustDo(end)
			require.Equal(t, !finalized, r.isPlain(llm, "prod"), how)
			if finalized {
				r.mustDo(r.put("/m/llm@prod/w", 3))
				r.refusesFor(model.ReasonNameUsed, mayNotDelete(llm, tagRelease(llm, "v1", "prod", false)))
				r.mustDo(mayNotDelete(llm, changeRelease(messages.ChangeRelease_TAG, llm, "v1", onBranch("prod"))))
			}
		}
	}
}

func TestBranch_ThatEndsOverALinkIsRemembered(t *testing.T) {
	a, b := releaseRigs(t, false)
	a.published("v1", 10)
	for _, head := range []string{"first", "second"} {
		a.mustDo(mayNotDelete(llm, publishFrom(a.areaWith(llm, 20, head), llm, head, onBranch("prod"))))
		shipReleases(a, b)
		require.Equal(t, head, b.find(llm, "prod").GetName())
		a.mustDo(endBranch(llm, "prod"))
		shipReleases(a, b)
		assert.Nil(t, b.find(llm, "prod"))
		assert.False(t, b.isPlain(llm, "prod"))
	}
}

func TestBranch_KeepsAnIDFromItsDigits(t *testing.T) {
	publish := func(r *rig) *messages.Command {
		from := r.staging(llm)
		put := r.put(from+"w", 1)
		put.GetPutFile().File.Digests.Sha256 = make([]byte, 32)
		r.mustDo(put)
		return publishFrom(from, llm, "a")
	}
	other := newRig(t)
	short := other.mustDo(publish(other)).Release.Id[:8]
	for _, ended := range []bool{false, true} {
		r := newRigAt(t, model.FirstVersion)
		r.mustDo(publishFrom(r.areaWith(llm, 2, "w"), llm, "b", onBranch(short)))
		r.finalize()
		if ended {
			r.mustDo(endBranch(llm, short))
		}
		r.refusesFor(model.ReasonIDBound, publish(r))
	}
}

func TestMirrored_NeitherACommitNorAPlainFileTakesAnUpstreamTag(t *testing.T) {
	r, tag := newRig(t), mirroredCommit[:8]
	r.mustDo(r.fetched(1, model.MirrorListing))
	assert.Nil(t, r.find(llm, tag))
	assert.False(t, r.isPlain(llm, tag))
	r.refusesFor(model.ReasonNoRelease, changeRelease(messages.ChangeRelease_ACTIVATE, llm, tag))

	r.mustDo(r.put(strings.TrimSuffix(llm, "/")+"@"+tag+"/w", 1))
	cmd := tagRelease(llm, mirroredCommit, tag, false)
	cmd.GetChangeRelease().ByMirror = true
	r.mustDo(cmd)
	assert.NotNil(t, r.find(llm, tag))
}

func TestAddress_NoRouteHidesExistingFiles(t *testing.T) {
	binding := func(ref string, row *messages.BindingRow) func(*rig) {
		return func(r *rig) {
			beginRestore(r).installs("REFUSED address_taken", &messages.BackupEntry{
				Tenant: "default", Path: llm,
				Kind: &messages.BackupEntry_Binding{Binding: &messages.BackupBinding{Ref: ref, Row: row}},
			})
		}
	}
	name := &messages.BindingRow{Name: true}
	for _, c := range []struct {
		route, ref string
		try        func(*rig)
	}{
		{"mirror", "backup", func(r *rig) { r.refusesFor("address_taken", r.fetched(1, model.MirrorListing)) }},
		{"saved name", "v1", binding("v1", name)},
		{"saved name of digits", "20260101", binding("#20260101", name)},
		{"saved branch", "dev", binding("/branch/dev", name)},
		{"saved reservation", "v1", binding("/reserved/v1", name)},
		{"saved origin", "main", binding("/", &messages.BindingRow{Origin: messages.Origin_ORIGIN_LOCAL})},
		{"saved mirror", "backup", binding("/", &messages.BindingRow{Origin: messages.Origin_ORIGIN_MIRROR})},
		{"tag of a saved release", "stable", func(r *rig) {
			record, content := savedRelease(t)
			beginRestore(r, content).installs("DONE EXISTS", content, record)
		}},
	} {
		for _, state := range []string{"current", "deleted", "after many"} {
			t.Run(c.route+"/"+state, func(t *testing.T) {
				r, path := newRig(t), llmStem+c.ref+"/w"
				r.mustDo(versioning("/", messages.VersioningState_VERSIONING_ENABLED))
				r.mustDo(r.put(path, 1))
				switch state {
				case "deleted":
					r.mustDo(deleteFile(path, nil))
				case "after many":
					r.putSiblings(150)
				}
				c.try(r)
				assert.True(t, r.isPlain(llm, c.ref))
			})
		}
	}
}

var llmStem = strings.TrimSuffix(llm, "/") + "@"

// putSiblings stores files whose names begin like the addresses of llm, and sort before those of the tests.
func (r *rig) putSiblings(count int) {
	for i := range count {
		r.mustDo(r.put(fmt.Sprintf("%s!%04d", llmStem, i), 1))
	}
}

func TestAddress_AFirstReleaseNeedsACompleteSearch(t *testing.T) {
	r := newRig(t)
	r.putSiblings(1001)
	r.refusesFor("too_many_siblings", r.fetched(1, model.MirrorListing))
	r.mustDo(deleteFile(llmStem+"!0000", nil))
	r.mustDo(r.fetched(1, model.MirrorListing))
}

func TestAddress_HidesOldVersionsOnlyBeforeTheFinalization(t *testing.T) {
	for _, finalized := range []bool{false, true} {
		r := newRigAt(t, model.FirstVersion)
		r.mustDo(versioning("/", messages.VersioningState_VERSIONING_ENABLED))
		r.mustDo(r.put(llmStem+"v1/w", 1))
		r.mustDo(deleteFile(llmStem+"v1/w", nil))
		if publish := publishFrom(r.areaWith(llm, 2, "w"), llm, "v1"); finalized {
			r.finalize()
			r.refusesFor("address_taken", publish)
		} else {
			r.mustDo(publish)
		}
	}
}

func TestMirrored_TagsLeaveRoomForThatOfMain(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.fetched(1, model.MirrorListing))
	tag := func(name string) *messages.Command {
		cmd := tagRelease(llm, mirroredCommit, name, false)
		cmd.GetChangeRelease().ByMirror = true
		return cmd
	}
	for i := range model.MaxReleaseTags - 1 {
		r.mustDo(tag(fmt.Sprint("t", i)))
	}
	r.refusesFor("tags_full", tag("more"))
	r.mustDo(tag(mirroring.MainTag))
}
