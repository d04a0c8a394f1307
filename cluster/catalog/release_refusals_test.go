package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// longestPath returns a path in a directory that has the longest length that can be stored.
func longestPath(dir string) string {
	return dir + strings.Repeat("x", model.MaxStoredPathBytes-len(dir))
}

func branchTo(name, branch string) *messages.Command {
	return changeRelease(messages.ChangeRelease_TAG, llm, name, onBranch(branch))
}

func TestPublish_RejectsAFileThatAReleaseCannotHold(t *testing.T) {
	for name, c := range map[string]struct {
		put  func(r *rig) *messages.Command
		want string
	}{
		"its path would be too long": {
			func(r *rig) *messages.Command { return r.put(longestPath("/tmp/s/"), 1) }, "long_path",
		},
		"it needs a customer's key": {
			func(r *rig) *messages.Command { return withSSE(sseC(1), r.put("/tmp/s/w", 1)) }, "customer_key",
		},
		"it is in a lower tier, but empty": {func(*rig) *messages.Command {
			f := file("/tmp/s/w", 0)
			f.Tier = 3
			return putFile(&messages.PutFile{File: f})
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.mustDo(c.put(r))
			assert.Equal(t, c.want, r.reasonFor(publishFrom("/tmp/s/", llm, "a")))
		})
	}
}

func TestPublish_ReplacesAPlainFileThatHasTheSameRecordsButOtherAttributes(t *testing.T) {
	for name, edit := range map[string]func(*messages.FileAttributes){
		"metadata":     func(f *messages.FileAttributes) { f.Meta = map[string]string{"k": "v"} },
		"content type": func(f *messages.FileAttributes) { f.ContentType = "text/plain" },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.published("a", 1)
			changed := file(llm+"w", 1)
			edit(changed)
			r.mustDo(changeAttributes(changed, r.c.Version("default", llm+"w", 0).Version))
			r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
			plain := r.c.Version("default", llm+"w", 0)
			assert.Empty(t, plain.Meta)
			assert.Empty(t, plain.ContentType)
		})
	}
}

func TestCommit_AcceptsAPlainFileThatIsPublishedOrThatItReplaces(t *testing.T) {
	r := newRig(t)
	r.mustDo(commitFrom(r.areaWith(llm, 1, "same", "replaced"), "a"))
	again := r.put(llm+"same", 1)
	again.GetPutFile().File.Digests = r.c.Version("default", llm+"same", 0).Digests
	r.mustDo(again)
	r.mustDo(r.put(llm+"replaced", 2))
	assert.Empty(t, r.reasonFor(commitFrom(r.areaWith(llm, 3, "replaced"), "b")))
}

func TestCommit_AcceptsAFileAndAFolderOfOneNameOnlyFromItsBase(t *testing.T) {
	r := newRig(t)
	r.mustDo(publishFrom(r.areaWith(llm, 1, "d", "d/x"), llm, "a"))
	assert.Empty(t, r.reasonFor(commitFrom(r.areaWith(llm, 2, "other"), "b")))
}

func TestDeletedRelease_CanOnlyBeLeased(t *testing.T) {
	r := newRig(t)
	id := r.published("a", 1).Id
	lease := r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "a", leaseOf(0, 100))).Id
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	for _, cmd := range []*messages.Command{
		changeRelease(messages.ChangeRelease_ACTIVATE, llm, id), changeRelease(messages.ChangeRelease_DELETE, llm, id),
		changeRelease(messages.ChangeRelease_SET_KEEP, llm, id, keeping), tagRelease(llm, id, "t", false),
	} {
		r.refusesFor(model.ReasonNoRelease, cmd)
	}
	end := func() *messages.Command {
		return changeRelease(messages.ChangeRelease_END_LEASE, llm, id, leaseOf(lease, 0))
	}
	r.mustDo(end())
	assert.NotNil(t, r.releaseFiles(llm, id).Error, "its last lease has ended")
	r.mustDo(end()) // a repeat
}

func TestLease_ThatHasExpiredLeavesItsPlaceToAnother(t *testing.T) {
	r := newRig(t)
	id := r.published("a", 1).Id
	lease := func(seconds uint32) *messages.Command {
		return changeRelease(messages.ChangeRelease_LEASE, llm, id, leaseOf(0, seconds))
	}
	r.load(model.MaxLeases, func(int) *messages.Command { return lease(1) })
	r.pass(2 * time.Second)
	own := r.mustDo(lease(100)).Id
	r.mustDo(changeRelease(messages.ChangeRelease_END_LEASE, llm, id, leaseOf(own, 0)))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	assert.NotNil(t, r.releaseFiles(llm, id).Error, "a common lease could not have been ended")
}

func TestRefs_AreCheckedBeforeTheyChange(t *testing.T) {
	r := newRig(t)
	r.published("a", 1)
	r.mustDo(tagRelease(llm, r.published("b", 2).Name, "t", false))
	r.refusesFor(model.ReasonNoRelease, tagRelease(llm, "unknown", "x", false))
	r.refusesFor(model.ReasonTagExists, branchTo("a", "t"))
	r.refusesFor(model.ReasonIfCurrent, publishFrom("", llm, "c", ifCurrent(r.find(llm, "a").Id)))
	assert.Contains(t, r.do(endBranch(llm, "dev")).Message, "on the branch dev")
	r.mustDo(changeRelease(messages.ChangeRelease_SET_KEEP, llm, "t", keeping))
	assert.True(t, r.find(llm, "b").Keep)
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "b", ifCurrent("a"))) // a repeat

	r.load(model.MaxReleaseBranches, func(i int) *messages.Command { return branchTo("a", fmt.Sprint("branch-", i)) })
	r.refusesFor("branches_full", branchTo("a", "one-more"))
}

func TestKeepMark_SurvivesAReplacement(t *testing.T) {
	r := newRig(t)
	a := r.mustDo(publishFrom(r.areaWith(llm, 1, "w"), llm, "a", keeping)).Release
	assert.True(t, a.Keep)
	assert.True(t, r.mustDo(publishFrom(r.areaWith(llm, 2, "w"), llm, "a", replacing(a, false))).Release.Keep)
}

func TestStage_RejectsANameThatCouldNotBePublished(t *testing.T) {
	r := newRig(t)
	r.mustDo(tagRelease(llm, r.published("a", 1).Name, "t", false))
	for name, want := range map[string]string{"a": "name_exists", "t": model.ReasonTagExists, "b": ""} {
		assert.Equal(t, want, r.reasonFor(changeRelease(messages.ChangeRelease_STAGE, llm, name)), name)
	}
	r.mustDo(changeRelease(messages.ChangeRelease_STAGE, llm, "", ifCurrent(""))) // it announces nothing
}

func TestStage_ReturnsAnAreaAgainOnlyForTheSameDirectoryWritersAndKey(t *testing.T) {
	r := newRig(t)
	stage := func(dir, writers, key string) string {
		return r.inBudget(changeRelease(messages.ChangeRelease_STAGE, dir, "", func(m *messages.ChangeRelease) {
			m.Writers, m.StagingKey = writers, key
		})).Details["path"]
	}
	first := stage(llm, "", "key")
	require.NotEmpty(t, first)
	assert.Equal(t, first, stage(llm, "", "key"))
	assert.NotEqual(t, first, stage(llm, "", "other"))
	assert.NotEqual(t, first, stage(llm, strings.Repeat("a", 24), "key"))
}

func TestStage_NeedsRoomInTheFileLimit(t *testing.T) {
	r := newRig(t)
	r.mustDo(limitFiles(0))
	assert.NotEmpty(t, r.reasonFor(changeRelease(messages.ChangeRelease_STAGE, llm, "")))
}

func TestDiscard_IfEmptySparesAnAreaWithAFileOrAnUpload(t *testing.T) {
	r := newRig(t)
	withFile, withUpload, empty := r.areaWith(llm, 1, "w"), r.staging(llm), r.staging(llm)
	r.mustDo(beginUpload(partOf("upload", ""), withUpload+"w"))
	for _, area := range []string{withFile, withUpload, empty} {
		cmd := discard(area)
		cmd.GetChangeRelease().ExpectFiles = new(uint64(0))
		r.mustDo(cmd)
	}
	assert.ElementsMatch(t, []string{withFile, withUpload}, r.stagings())
}

func TestMoveDirectory_RejectsAPathThatWouldBeTooLong(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put(longestPath("/a/"), 1))
	r.refusesFor("long_path", moveDirectory("/a/", "/longer/", false))
}

func TestRestore_GivesAReleaseOnlyTheRefsThatItCanHave(t *testing.T) {
	manyTags := func(r *rig) {
		r.load(model.MaxReleaseTags, func(i int) *messages.Command {
			return tagRelease(llm, "b", fmt.Sprint("t", i), false)
		})
	}
	for name, c := range map[string]struct {
		prepare func(*rig)
		tag     string
		want    string
	}{
		"an unused tag":               {func(*rig) {}, "new", "DONE"},
		"its own name":                {func(*rig) {}, "b", "DONE"},
		"the name of another release": {func(r *rig) { r.published("new", 3) }, "new", "EXISTS"},
		"its address has files":       {func(r *rig) { r.mustDo(r.put("/m/llm@new/f", 1)) }, "new", "EXISTS"},
		"it has too many tags":        {manyTags, "new", "EXISTS"},
	} {
		t.Run(name, func(t *testing.T) {
			record, content := savedRelease(t)
			saved := record.GetRelease()
			saved.Tags, saved.Current = nil, false
			r := beginRestore(newRig(t), content)
			r.installs("DONE DONE", content, record)
			c.prepare(r.rig)
			saved.Tags = []string{c.tag}
			assert.Equal(t, c.want, r.verdictsOn(record))
		})
	}
}

func TestRestore_GivesADirectoryOnlyANameBackThatItHasHad(t *testing.T) {
	outer := func(r *rig) { r.mustDo(publishFrom(r.areaWith("/m/", 1, "w"), "/m/", "b")) }
	hadName := func(r *rig) {
		r.published("b", 1)
		r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "b"))
	}
	tag := func(r *rig) { r.mustDo(tagRelease(llm, r.published("other", 1).Name, "b", false)) }
	for name, c := range map[string]struct {
		steps []func(*rig)
		want  string
	}{
		"an outer directory has it":   {[]func(*rig){outer}, "DONE REFUSED name_taken_above"},
		"it had the name before that": {[]func(*rig){hadName, outer}, "DONE DONE"},
		"the name has become a tag":   {[]func(*rig){hadName, tag}, "DONE REFUSED " + model.ReasonTagExists},
	} {
		t.Run(name, func(t *testing.T) {
			record, content := savedRelease(t)
			r := beginRestore(newRig(t), content)
			for _, step := range c.steps {
				step(r.rig)
			}
			assert.Equal(t, c.want, r.verdictsOn(content, record))
		})
	}
}

func TestFirstRelease_IsRejectedOnlyIfAnAddressThatItReservesHasFiles(t *testing.T) {
	for name, c := range map[string]struct {
		ref      string
		mirrored bool
		want     string
	}{
		"a reserved ref":          {"latest", false, "address_taken"},
		"another ref":             {"notes", false, ""},
		"any ref, for the mirror": {"notes", true, "address_taken"},
		"no ref, for the mirror":  {"not a ref", true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.mustDo(r.put("/m/llm@"+c.ref+"/f", 1))
			cmd := publishFrom(r.areaWith(llm, 1, "w"), llm, "a")
			if c.mirrored {
				cmd = r.fetched(1, "w")
			}
			assert.Equal(t, c.want, r.reasonFor(cmd))
		})
	}
}

func TestLinkRelease_ARecordRebindsARefOnlyIfItChangesWhatTheRefMeans(t *testing.T) {
	type record = messages.Release
	// The receiver has the release "a" with the tag "t", and the release "b" with the branch "dev". A branch from
	// cluster version 30 has no binding.
	r := newRigAt(t, 30)
	r.mustDo(tagRelease(llm, r.published("a", 1).Name, "t", false))
	r.mustDo(branchTo(r.published("b", 2).Name, "dev"))
	r.finalize()
	for name, c := range map[string]struct {
		release     string
		edit        func(*record)
		undeletable string // the directory whose releases the link may not delete
		want        bool
	}{
		"nothing changes":              {"a", func(*record) {}, llm, false},
		"a name is an upstream commit": {"a", func(r *record) { r.Name, r.Key, r.Tags = r.Id, "", nil }, llm, false},
		"a head stays":                 {"b", func(*record) {}, llm, false},
		"a branch moves":               {"a", func(r *record) { r.Branches = []string{"dev"} }, llm, false},
		"a branch takes a tag's place": {"b", func(r *record) { r.Branches = []string{"dev", "t"} }, llm, true},
		"a tag becomes a branch": {
			"a", func(r *record) { r.Tags, r.Branches = nil, []string{"t"} }, llm, true,
		},
		"a tag hides a branch":  {"a", func(r *record) { r.Tags = []string{"dev", "t"} }, llm, true},
		"a name hides a branch": {"a", func(r *record) { r.Name, r.Key, r.Tags = "dev", "", nil }, llm, true},
		"a branch becomes a tag": {
			"b", func(r *record) { r.Tags, r.Branches = []string{"dev"}, nil }, llm, true,
		},
		"a tag is removed":                {"a", func(r *record) { r.Tags = nil }, llm, true},
		"the same, with all rights":       {"a", func(r *record) { r.Tags = nil }, "", false},
		"the same, with rights only here": {"a", func(r *record) { r.Tags = nil }, "/m/", false},
	} {
		received := proto.CloneOf(r.find(llm, c.release))
		c.edit(received)
		assert.Equal(t, c.want, catalog.NeedsDelete(r.c, received, c.undeletable), name)
	}
}

func TestMoveBinding_KeepsOnlyWhatTheNewDirectoryNeeds(t *testing.T) {
	id := strings.Repeat("a", 40)
	for name, c := range map[string]struct {
		ref, to string
		want    string // the ref of the moved binding, or "" if it is left out
	}{
		"a name":                    {"v1", "/other/", "/reserved/v1"},
		"a branch":                  {"/branch/dev", "/other/", "/reserved/dev"},
		"a branch named like an id": {"/branch/" + id, "/other/", "/reserved/" + id},
		"an id":                     {id, "/other/", id},
		"an id, into an inner one":  {id, llm + "inner/", ""},
		"the origin":                {"/", "/other/", "/"},
		"the record of a link":      {"/linked", "/other/", ""},
	} {
		b := &messages.BackupBinding{Ref: c.ref}
		if !releases.MoveBinding(b, llm, c.to) {
			b.Ref = ""
		}
		assert.Equal(t, c.want, b.Ref, name)
	}
}

func TestImport_NeedsAnAdminAfterARestore(t *testing.T) {
	r := beginRestore(newRig(t))
	r.refusesFor("import_needs_admin", publishFrom(r.areaWith(llm, 1, "w"), llm, strings.Repeat("a", 40)))
}

func TestTag_MayLookLikeTheShortIDOfAnUnrelatedDirectory(t *testing.T) {
	r := newRig(t)
	r.mustDo(publishFrom(r.areaWith("/other/", 1, "w"), "/other/", "o"))
	r.mustDo(publishFrom(r.areaWith(llm, 1, "w"), llm, "a"))
	r.mustDo(mayNotDelete(llm, tagRelease(llm, "a", r.find("/other/", "o").Id[:8], false)))
}

func TestHash_NeverReplacesAHashAndIgnoresAMissingFile(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put(llm+"w", 1))
	before := r.rows()
	r.hash(llm, "w")
	r.mustDo(changeRelease(messages.ChangeRelease_HASH, llm, "", func(m *messages.ChangeRelease) {
		m.Hashes = []*messages.FileHash{{Path: "missing", Version: 1, Sha256: make([]byte, 32)}}
	}))
	assert.Equal(t, before, r.rows())
}
