package catalog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestPublish_ARepeatKeepsTheStagedFilesIfTheReleaseIsUnreadable(t *testing.T) {
	r := newRig(t)
	stageIn := func(volume uint64) {
		put := r.putInto(volume, "/tmp/s/w", 5)
		put.GetPutFile().File.Digests = &messages.Digests{Sha256: make([]byte, 32)}
		r.mustDo(put)
	}
	r.mustDo(register("n-9", nil))
	lone := r.mustDo(createVolume(model.TierRebuildable, "n-9")).Id
	stageIn(lone)
	r.mustDo(publishFrom("/tmp/s/", "/tmp/m/", "a"))
	stageIn(3)
	r.mustDo(publishFrom("/tmp/s/", "/tmp/m/", "a"))

	r.mustDo(remove("n-9", true))
	r.mustDo(publishFrom("/tmp/s/", "/tmp/m/", "a")) // a retry has nothing to lose
	stageIn(3)
	r.refusesFor("release_unreadable", publishFrom("/tmp/s/", "/tmp/m/", "a"))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, "/tmp/m/", "a"))
	r.mustDo(publishFrom("/tmp/s/", "/tmp/m/", "a"))
}

func TestPublish_RestartsTheAgeOfUnchangedFiles(t *testing.T) {
	r := newRig(t)
	r.mustDo(expireAfter("/m/", 100))
	r.published("a", 5)
	r.pass(99 * time.Second)
	from := r.staging(llm)
	r.mustDo(r.copyOf(llm+"w", from+"w"))
	r.mustDo(r.put(from+"x", 1))
	r.mustDo(publishFrom(from, llm, "b"))
	r.pass(99 * time.Second)
	assert.Len(t, r.listed(&messages.List{Prefix: llm}), 2)
	r.pass(2 * time.Second)
	assert.Empty(t, r.listed(&messages.List{Prefix: llm}))
}

func TestKeepReleases_ADryRunCountsTheFilesOfTheReleasesThatItDeletes(t *testing.T) {
	r := newRig(t)
	for i, name := range []string{"a", "b", "c", "d"} {
		r.published(name, 1<<i)
	}
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "b"))
	for _, prefix := range []string{"/", "/m/l", llm} {
		set := setRule(&messages.LifecycleRule{Prefix: prefix, KeepReleases: 1}).GetSetLifecycle()
		list := &messages.EffectQuery{Prefix: prefix, Change: set}
		n := ask(r, list).Effect
		assert.Equal(t, []uint64{2, 1 + 4}, []uint64{n.Versions.GetFiles(), n.Versions.GetBytes()}, prefix)
	}
}

func TestEvict_SparesALargeFileThatAReleaseHolds(t *testing.T) {
	r := newRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/tmp/", Evict: true}))
	upload := r.mustDo(r.inSession(stage(0, 0, r.extents(3, 10, 10, 10, 10, 10, 10)))).Id
	f := file("/tmp/m/w", 60)
	f.Tier = 3
	r.mustDo(r.inSession(commitUpload(f, upload, 6)))
	r.hash("/tmp/m/", "w")
	r.mustDo(publishFrom("", "/tmp/m/", "a"))
	r.pass(time.Second)
	assert.Zero(t, r.mustDo(evict(1<<40)).Id, "an eviction freed nothing")
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, "/tmp/m/", "a"))
	assert.EqualValues(t, 1, r.mustDo(evict(1<<40)).Id)
}

func TestStaging_IsNotIdleWhilePartsOfAnUploadArrive(t *testing.T) {
	r := newRig(t)
	r.mustDo(setRule(&messages.LifecycleRule{Prefix: "/m/", AbortUploadsAfterSeconds: 100}))
	from := r.staging(llm)
	r.mustDo(r.put(from+"config", 1))
	for _, cmd := range []*messages.Command{
		beginUpload(partOf("u", ""), from+"w"), r.putPart(partOf("u", "1"), 1), r.putPart(partOf("u", "2"), 1),
	} {
		r.pass(99 * time.Second)
		r.mustDo(cmd)
	}
	r.pass(99 * time.Second)
	assert.Len(t, r.listed(&messages.List{Prefix: from}), 1)
}

func TestMoment_HasNoStagedFiles(t *testing.T) {
	r := versionedRig(t)
	r.mustDo(dated(3000, r.put("/m/a", 1)))
	r.mustDo(dated(5000, r.put(r.staging(llm)+"later", 1)))
	assert.Len(t, r.at("/m/", 4_000_000), 1)
}

func TestMoveDirectory_RejectsAFileThatWouldEnterAStagingArea(t *testing.T) {
	r := newRig(t)
	area := r.staging(llm)
	r.mustDo(r.put(area+"f", 10))
	r.mustDo(r.put(area+area[len(llm):]+"f", 1))
	r.refusesFor("bad_path", &messages.Command{Kind: &messages.Command_MoveDirectory{
		MoveDirectory: &messages.MoveDirectory{Tenant: "default", From: area, To: llm},
	}})
}

func TestPublish_OfAPrivateFileReplacesAnEqualPublicOne(t *testing.T) {
	r := newRig(t)
	public := r.put(llm + "f")
	public.GetPutFile().File.Public = true
	r.mustDo(public)
	area := r.staging(llm)
	r.mustDo(r.put(area + "f"))
	r.mustDo(publishFrom(area, llm, "a"))
	assert.False(t, r.c.Version("default", llm+"f", 0).Public)
}
