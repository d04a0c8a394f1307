package catalog_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// putUnhashed returns the write of a file whose SHA-256 is not known.
func (r *rig) putUnhashed(path string, bodies ...uint64) *messages.Command {
	cmd := r.put(path, bodies...)
	cmd.GetPutFile().File.Digests = nil
	return cmd
}

func TestPublish_KeepsAPlainFileOnlyIfItIsTheSame(t *testing.T) {
	write := func(bodies ...uint64) func(*rig, string) *messages.Command {
		return func(r *rig, path string) *messages.Command { return r.put(path, bodies...) }
	}
	emptyIn := func(tier uint32) func(*rig, string) *messages.Command {
		return func(_ *rig, path string) *messages.Command {
			f := file(path, 0)
			f.Tier = tier
			return putFile(&messages.PutFile{File: f})
		}
	}
	copied := func(r *rig, path string) *messages.Command { return r.copyOf(llm+"w", path) }
	for name, c := range map[string]struct {
		plain, staged func(r *rig, path string) *messages.Command
		keeps         bool
	}{
		"a copy":                            {write(10), copied, true},
		"other content of the same size":    {write(10), write(10), false},
		"the same, in a large file":         {write(largeBodies...), write(largeBodies...), false},
		"an empty file":                     {emptyIn(1), emptyIn(1), true},
		"an empty file of a different tier": {emptyIn(3), emptyIn(1), false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			version := r.mustDo(c.plain(r, llm+"w")).Version
			r.mustDo(c.staged(r, "/s/w"))
			r.mustDo(publishFrom("/s/", llm, "a"))
			assert.Equal(t, c.keeps, r.c.Version("default", llm+"w", 0).VersionID() == version)
		})
	}
}

func TestActivation_KeepsAPlainFileThatCompactionHasNotMovedYet(t *testing.T) {
	r := newRig(t)
	version := r.mustDo(r.put(llm+"w", 10)).Version
	r.mustDo(publishFrom("", llm, "a", inactive))
	target := r.mustDo(createVolume(model.TierCritical, "n-1")).Id
	r.retired(1)
	// One command moves 256 references, in the order of their paths: that of the release, and these.
	r.load(255, func(i int) *messages.Command { return r.copyOf(llm+"w", fmt.Sprint("/a/", i)) })
	r.inBudget(moveRecord(r.c.Version("default", llm+"w", 0).Extents[0], r.extent(target, 10)))
	require.NotEqual(t, contentOf(r.releaseFiles(llm, "a").Files[0].Row), contentOf(r.c.Version("default", llm+"w", 0)))
	r.inBudget(activating("a"))
	assert.Equal(t, version, r.c.Version("default", llm+"w", 0).VersionID())
}

func TestPublish_InPlaceRestartsTheAgeOfItsFilesUnlessItIsInactive(t *testing.T) {
	for _, active := range []bool{false, true} {
		r := newRig(t)
		r.mustDo(expireAfter("/m/", 100))
		r.published("a", 5)
		r.inBudget(r.expire(60 * time.Second))
		r.mustDo(publishFrom("", llm, "b", func(m *messages.ChangeRelease) { m.Inactive = !active }))
		r.inBudget(r.expire(60 * time.Second))
		assert.Equal(t, active, r.sizeOf(llm+"w") > 0)
	}
}

func TestPublish_OfATakenNameIsARepeatOnlyWithTheSameFiles(t *testing.T) {
	const exists = model.ReasonReleaseExists
	fromS := just(publishFrom("/s/", llm, "a"))
	unhashed := func(path string, size uint64) releaseStep {
		return func(r *rig) *messages.Command { return r.putUnhashed(path, size) }
	}
	for name, c := range map[string]struct {
		steps []releaseStep
		want  string
	}{
		"a file of the same size has no hash": {steps(unhashed("/s/w", 10), fromS), model.ReasonUnhashed},
		"a file of another size has no hash":  {steps(unhashed("/s/w", 20), fromS), exists},
		"a file of another name has no hash":  {steps(unhashed("/s/x", 10), fromS), exists},
		"a file cannot be hashed without a customer's key": {
			steps(func(r *rig) *messages.Command { return withSSE(sseC(1), r.putUnhashed("/s/w", 10)) }, fromS), exists,
		},
		"the plain files are gone": {steps(just(deleteFile(llm+"w", nil)), just(publishFrom("", llm, "a"))), exists},
		"a commit has staged the same files": {steps(func(r *rig) *messages.Command {
			return commitFrom(r.publishEqual("a").GetChangeRelease().From, "a")
		}), exists},
		"they are left over in a discarded area": {steps(func(r *rig) *messages.Command {
			cmd := r.publishEqual("a")
			area := cmd.GetChangeRelease().From
			r.load(20, func(i int) *messages.Command { return r.put(fmt.Sprint(area, i), 1) })
			r.applyAfter(table.Work{Bytes: table.BudgetBytes}, discard(area)) // removes these 20
			return cmd
		}), exists},
	} {
		r := newRig(t)
		r.mustDo(r.putHashed(llm+"w", 1))
		r.mustDo(publishFrom("", llm, "a"))
		assert.Equal(t, c.want, r.reasonForLast(c.steps), name)
	}
}

func TestPublish_ARetryChangesNothing(t *testing.T) {
	for _, from := range []string{"", "/s/"} {
		r := newRig(t)
		r.mustDo(r.put(cmp.Or(from, llm)+"w", 1))
		assert.EqualValues(t, 1, r.mustDo(publishFrom(from, llm, "a")).Release.Siblings)
		before := r.rows()
		r.mustDo(publishFrom(from, llm, "a"))
		assert.Equal(t, before, r.rows())
	}
}

func TestPublish_ARepeatDiscardsStagedFilesOnlyWhileTheReleaseCanBeRead(t *testing.T) {
	const unreadable = "release_unreadable"
	down := func(r *rig, _ uint64) {
		r.mustDo(transition("n-9", messages.WorkerState_HEALTHY, messages.WorkerState_UNREACHABLE, 5))
	}
	for name, c := range map[string]struct {
		fault      func(r *rig, volume uint64)
		from, want string
	}{
		"its only copy is on a worker that is down": {down, "/s/", unreadable},
		"the same, but the repeat is in place":      {down, "", ""},
		"its volume has only an unfinished copy": {func(r *rig, volume uint64) {
			edit(t, r.ix, volumeKey(volume), &messages.VolumeRow{}, func(row *messages.VolumeRow) {
				row.Members[0].Verified = false
				row.Members[0].Job = 1
			})
			r.c = catalog.New(r.ix)
		}, "/s/", unreadable},
		"its volume has lost another file": {func(r *rig, volume uint64) {
			row := r.volume(volume)
			r.mustDo(truncate(volume, "n-9", row.Members[0].ReplicaGen, row.SealedEnd-50))
			r.mustDo(r.verify(volume, "n-9", row.Members[0].ReplicaGen, "digest"))
			require.NotEmpty(t, r.volume(volume).Lost)
		}, "/s/", ""},
	} {
		r, volume := rigWithLoneVolume(t)
		first := r.putHashed(llm+"w", 1)
		first.GetPutFile().Extents = r.extents(volume, 10)
		r.mustDo(first)
		r.mustDo(r.putInto(volume, "/other", 10))
		r.mustDo(seal(volume, 1, 0))
		r.mustDo(publishFrom("", llm, "a"))
		r.mustDo(r.putHashed(cmp.Or(c.from, llm)+"w", 1))
		c.fault(r, volume)
		assert.Equal(t, c.want, r.inSteps(publishFrom(c.from, llm, "a")).Details["reason"], name)
	}
}

func TestRelease_KeepsTheTierOfItsFilesAfterItsDirectoryHasBecomeMoreDurable(t *testing.T) {
	for name, change := range map[string]func(*rig) *messages.Command{
		"it is activated": func(r *rig) *messages.Command { return activating(mirroredCommit) },
		"it grows":        func(r *rig) *messages.Command { return r.fetched(2, "a") },
		"it grows while the file is fetched again": func(r *rig) *messages.Command {
			cmd := r.fetched(2, "a")
			r.begin(cmd)
			require.Empty(t, r.reasonFor(r.put(cmd.GetChangeRelease().From+model.MirrorListing, 10)))
			return cmd
		},
	} {
		r := newRig(t)
		r.mustDo(setTier(&messages.TierRow{Tier: 3, Prefixes: []string{"/m/"}}))
		area := r.staging(llm)
		r.mustDo(r.putIn(3, area+model.MirrorListing, 10))
		r.mustDo(r.mirror(area, 2))
		r.mustDo(setTier(&messages.TierRow{Tier: 3, Prefixes: []string{"/tmp/"}}))
		assert.Empty(t, r.reasonFor(change(r)), name)
	}
}

func TestRestore_KeepsTheTierOfAFileOfARelease(t *testing.T) {
	record, content := savedRelease(t)
	saved := content.GetFile()
	saved.Attributes.Tier = 3
	r := beginRestore(newRig(t))
	part := r.putIn(3, "/label", saved.Attributes.SizeBytes)
	f := part.GetPutFile().File
	f.Tenant = messages.RestoreTenant
	f.Part = partOf(restoreName, saved.Part)
	f.Digests = saved.Attributes.Digests
	r.mustDo(part)
	require.Equal(t, "DONE DONE", r.verdictsOn(content, record))
	assert.EqualValues(t, 3, r.releaseFiles(llm, "b").Files[0].Row.Tier)
}

// The other guards exempt these routes, or repeat an earlier check. No write can give this tenant a file either.
func TestGuards_KeepAPublishAndARenameOutOfTheReservedTenant(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put("/s/w", 1))
	r.ix.Set(namespace.FileKey(messages.RestoreTenant, "/s/w"), r.ix.rows[namespace.FileKey("default", "/s/w")])
	publish := publishFrom("/s/", llm, "a", func(m *messages.ChangeRelease) { m.Tenant = messages.RestoreTenant })
	rename := moveDirectory("/s/", llm, false)
	rename.GetMoveDirectory().Tenant = messages.RestoreTenant
	for _, cmd := range []*messages.Command{publish, rename} {
		assert.Equal(t, "reserved", r.inBudget(cmd).Details["reason"], kindOf(cmd))
	}
}

func TestImport_ReplacesPlainFilesUnlessItRequiresThatNoReleaseIsCurrent(t *testing.T) {
	commit := strings.Repeat("a", 40)
	for name, all := range map[string][]releaseStep{
		"it names the current release": steps(
			fileAt(llm+"w"), just(publishFrom("", llm, "a")), releaseIn(llm, commit),
			just(activating(commit, ifCurrent("a"))),
		),
		"the mirror sends it": steps(fileAt(llm+"w"), mirrorOfListing, just(
			activating(mirroredCommit, ifCurrent(""), func(m *messages.ChangeRelease) { m.ByMirror = true }),
		)),
		"the file is written after it began, and stays": steps(releaseIn(llm, commit), func(r *rig) *messages.Command {
			cmd := activating(commit, ifCurrent(""))
			r.begin(cmd)
			require.Empty(t, r.reasonFor(r.put(llm+"late", 1)))
			return cmd
		}),
	} {
		assert.Empty(t, newRig(t).reasonForLast(all), name)
	}
}

func TestCommit_AcceptsAPublishedPlainFileThatHasNoHash(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"it has the records of the release": func(*rig) {},
		"it has moved to another tier": func(r *rig) {
			move := r.toTier(llm+"w", model.TierRebuildable)
			move.GetPutFile().File.Digests = nil
			r.mustDo(move)
		},
	} {
		r := newRig(t)
		r.mustDo(r.putUnhashed(llm+"w", slices.Repeat([]uint64{1}, 10)...)) // it has a manifest
		r.mustDo(r.copyOf(llm+"w", "/s/w"))
		r.hash("/s/", "w")
		r.mustDo(publishFrom("/s/", llm, "a"))
		change(r)
		require.Empty(t, r.c.Version("default", llm+"w", 0).SHA256())
		assert.Empty(t, r.reasonFor(commitFrom(r.areaWith(llm, 1, "x"), "b")), name)
	}
}

func TestCommit_MergesTheFilesOfItsAreaAndItsBaseAcrossPages(t *testing.T) {
	// paths returns n paths for every step-th number. A page has 32 files.
	paths := func(n, step int) (all []string) {
		for i := range n {
			all = append(all, fmt.Sprintf("%03d", i*step))
		}
		return all
	}
	for name, c := range map[string]struct{ base, staged []string }{
		"only the base has several pages": {paths(40, 1), paths(2, 50)},
		"only the area has several pages": {paths(2, 50), paths(40, 1)},
		"the page of the base ends first": {paths(40, 1), paths(40, 2)},
		"the page of the area ends first": {paths(40, 2), paths(40, 1)},
	} {
		r := newRig(t)
		r.inBudget(publishFrom(r.areaWith(llm, 1, c.base...), llm, "a"))
		committed := r.inBudget(commitFrom(r.areaWith(llm, 2, c.staged...), "b")).Release
		want := map[string]uint64{}
		for size, list := range [][]string{c.base, c.staged} {
			for _, path := range list {
				want[path] = uint64(size + 1)
			}
		}
		assert.Equal(t, want, sizes(llm, r.releaseFiles(llm, "b")), name)
		assert.EqualValues(t, len(want), committed.GetFiles(), name)
	}
}

func TestCommit_ThatIsRejectedLeavesTheDeletionsOfTheUnfinishedOne(t *testing.T) {
	r, cmd := over("w x", commitOf("new", "x"))(t)
	r.begin(cmd)
	r.refusesFor("directory_busy", commitFrom(r.staging(llm), "c", "w"))
	require.Empty(t, r.reasonFor(cmd))
	assert.Equal(t, map[string]uint64{"w": 1, "new": 2}, r.plainSizes(llm))
}

func TestCommit_NeedsAnOpenArea(t *testing.T) {
	r, cmd := over("w x", commitOf("new", "x"))(t)
	r.mustDo(discard(cmd.GetChangeRelease().From))
	r.refusesFor(model.ReasonNoStaging, cmd)
}

func TestCommit_OnAReceivedBranchSharesTheChargeOfItsBase(t *testing.T) {
	a, b := releaseRigs(t, true)
	a.mustDo(publishFrom(a.areaWith(llm, 10, "w"), llm, "one", onBranch("dev")))
	shipReleases(a, b)
	commit := func(m *messages.ChangeRelease) { m.Commit = true }
	require.Empty(t, b.reasonFor(publishFrom(b.areaWith(llm, 20, "x"), llm, "two", onBranch("dev"), commit)))
	assert.EqualValues(t, 30, b.usedBytes())
}

func TestReplacement_ByAClientInheritsNoFile(t *testing.T) {
	r := newRig(t)
	r.mustDo(publishFrom(r.areaWith(llm, 2, "x"), llm, "a", replacing(r.published("a", 1), false)))
	assert.Equal(t, map[string]uint64{"x": 2}, sizes(llm, r.releaseFiles(llm, "a")))
}

func TestMirrored_ADirectoryIsClosedToClientsOnlyIfItIsNotLocal(t *testing.T) {
	const inner = llm + "inner/"
	listed := func(m *messages.ChangeRelease) { m.AllowListed = true }
	announce := just(changeRelease(messages.ChangeRelease_STAGE, llm, "ours"))
	for name, c := range map[string]struct {
		steps []releaseStep
		want  string
	}{
		"a publish is announced in a mirrored one": {steps(mirrorOfListing, announce), "mirrored"},
		"a local one lies within a mirrored one": {
			steps(releaseIn(inner, "a"), mirrorOfListing, releaseIn(inner, "b")), "",
		},
		"one that may be mirrored, by a sender who may delete": {steps(releaseIn(llm, "a", listed)), ""},
		"the same, once it is local, by any sender": {
			steps(releaseIn(llm, "a"), releaseIn(llm, "b", listed, withoutRightIn(llm))), "",
		},
	} {
		assert.Equal(t, c.want, newRig(t).reasonForLast(c.steps), name)
	}
}

func TestMirrored_ALocalDirectoryStaysLocalWhenALinkBringsAMirroredRelease(t *testing.T) {
	a, b := releaseRigs(t, true)
	b.mustDo(b.publishIn(llm, "ours"))
	a.mustDo(mirrorOfListing(a))
	a.mustDo(activating(mirroredCommit))
	shipReleases(a, b)
	b.refusesFor("not_mirrored", b.fetched(2, "a"))
	assert.Equal(t, a.find(llm, mirroredCommit).Id, b.published("next", 10).Parent)
}

func TestMirrored_ACommitHasTheUpstreamCommitOfTheCurrentReleaseAsItsParent(t *testing.T) {
	r := newRig(t)
	r.mustDo(mirrorOfListing(r))
	r.mustDo(activating(mirroredCommit))
	next := mirrorOfListing(r)
	next.GetChangeRelease().Name = release.Hash("next")
	next.GetChangeRelease().Replaces = ""
	assert.Equal(t, mirroredCommit, r.mustDo(next).Release.Parent)

	stale := r.fetched(2, "a")
	stale.GetChangeRelease().Inactive = false
	r.refusesFor("replaces_current", stale)
}

func TestMirrored_AReleaseWithTheMostTagsFromVersion30CanStillGrow(t *testing.T) {
	r := newRigAt(t, model.FirstVersion)
	r.mustDo(mirrorOfListing(r))
	r.load(model.MaxReleaseTags, func(i int) *messages.Command { return mirrorTag(fmt.Sprint("t", i))(r) })
	r.finalize()
	assert.Empty(t, r.reasonFor(r.fetched(2, "a")))
}

func TestStage_ReturnsNoAreaThatHasEndedOrBelongsToAnInnerDirectory(t *testing.T) {
	r := newRig(t)
	stage := func(dir, from, key string) *messages.CommandResult {
		return r.inBudget(changeRelease(messages.ChangeRelease_STAGE, dir, "", func(m *messages.ChangeRelease) {
			m.From = from
			m.StagingKey = key
		}))
	}
	// end leaves some of the files of an area to Expire, and with them its row.
	end := func(area string) {
		r.load(21, func(i int) *messages.Command { return r.put(fmt.Sprint(area, i), 1) })
		require.NotZero(t, r.applyAfter(table.Work{Bytes: table.BudgetBytes}, discard(area)).Id)
	}
	similar := stage(model.StagingPrefix(llm)+"x/", "", "key").Details["path"]
	first := stage(llm, "", "key").Details["path"]
	assert.NotContains(t, []string{"", similar}, first)
	end(first)
	assert.NotContains(t, []string{"", first}, stage(llm, "", "key").Details["path"])

	private := model.PrivateStaging(llm, 1)
	require.Empty(t, stage(llm, private, "").Code)
	end(private)
	assert.Equal(t, model.ReasonStagingEnded, stage(llm, private, "").Details["reason"])
}
