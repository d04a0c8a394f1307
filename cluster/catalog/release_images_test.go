package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func digestOf(text string) string { return model.AddToDigest("", text, 0, nil) }

// imageOf returns a row with a layer for each name. An empty index leaves it unfinished.
func imageOf(index string, layers ...string) *messages.ImageRow {
	row := &messages.ImageRow{}
	for _, name := range layers {
		row.Layers = append(row.Layers, &messages.ImageLayer{
			SizeClass: 1, FirstPath: name, Files: 1, SizeBytes: 2048,
			Content: release.Hash(name), Digest: digestOf(name),
		})
	}
	if index != "" {
		row.Documents = []string{digestOf(index)}
	}
	return row
}

func requestImage(of *messages.Release) *messages.Command {
	return changeRelease(messages.ChangeRelease_REQUEST_IMAGE, of.Directory, "",
		func(m *messages.ChangeRelease) { m.ReleaseKey = of.Key })
}

func recordImage(of *messages.Release, row *messages.ImageRow) *messages.Command {
	return changeRelease(messages.ChangeRelease_RECORD_IMAGE, of.Directory, "",
		func(m *messages.ChangeRelease) { m.ReleaseKey, m.Image = of.Key, row })
}

func (r *rig) built(of *messages.Release, row *messages.ImageRow) {
	r.mustDo(requestImage(of))
	r.mustDo(recordImage(of, row))
}

func (r *rig) imageWith(dir, name string) *messages.FoundImage {
	return r.c.Query(messages.NewQuery("default", &messages.ImageQuery{
		Directory: dir, Name: digestOf(name), Search: true,
	})).Image
}

func (r *rig) pendingImages() (keys []string) {
	for _, p := range r.c.Query(messages.NewQuery("", &messages.PendingImagesQuery{})).PendingImages.Images {
		keys = append(keys, p.Key)
	}
	assert.Equal(r.t, keys != nil, r.c.ImagesPending())
	return keys
}

func TestImage_IsRecordedOnceAndOnlyOnRequest(t *testing.T) {
	r := newRig(t)
	a := r.published("a", 1)
	r.refusesFor("bad_field", recordImage(a, imageOf("index", "w")))
	r.mustDo(requestImage(a))
	r.mustDo(requestImage(a))
	r.refusesFor("bad_field", recordImage(a, &messages.ImageRow{}))
	r.refusesFor("bad_field", recordImage(a, &messages.ImageRow{Problem: "x", Documents: []string{digestOf("x")}}))

	r.mustDo(recordImage(a, imageOf("", "w", "lost")))
	assert.Equal(t, []string{a.Key}, r.pendingImages())
	r.mustDo(recordImage(a, imageOf("index", "w", "config")))
	r.mustDo(recordImage(a, imageOf("late", "w")))
	r.mustDo(requestImage(a))
	assert.Empty(t, r.pendingImages())
	for name, found := range map[string]bool{"index": true, "w": true, "config": true, "lost": false, "late": false} {
		assert.Equal(t, found, r.imageWith(llm, name).Release != nil, name)
	}
	assert.Nil(t, r.imageWith("/m/", "w").Release, "another directory has the digest")
}

func TestImage_EndsWithTheLastLeaseOfItsRelease(t *testing.T) {
	r := newRig(t)
	a, b, c := r.published("a", 1), r.published("b", 2), r.published("c", 3)
	r.built(a, imageOf("index a", "w"))
	r.built(b, imageOf("index b", "w"))
	r.mustDo(requestImage(c))
	for _, pair := range [][2]*messages.Release{{a, b}, {b, b}} {
		r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, pair[0].Name, leaseOf(7, 60)))
		r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, pair[0].Name))
		if pair[0] == a {
			assert.Equal(t, b.Key, r.imageWith(llm, "w").Release.Key, "a deleted release comes last")
		}
		assert.True(t, r.imageWith(llm, "index "+pair[0].Name).Release.Deleted)
	}
	r.mustDo(changeRelease(messages.ChangeRelease_END_LEASE, llm, a.Id, leaseOf(7, 0)))
	r.mustDo(changeRelease(messages.ChangeRelease_END_LEASE, llm, b.Id, leaseOf(7, 0)))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "c"))
	assert.Nil(t, r.imageWith(llm, "w").Release)
	assert.Empty(t, r.pendingImages())
	r.refusesFor(model.ReasonNoRelease, requestImage(c))
}

func TestImage_APrincipalCannotFillTheQueue(t *testing.T) {
	r := newRig(t)
	as := func(principal string, of *messages.Release) *messages.Command {
		cmd := requestImage(of)
		cmd.Principal = principal
		return cmd
	}
	var all []*messages.Release
	for i := range 10 {
		all = append(all, r.published(fmt.Sprint("v", i), uint64(1+i)))
	}
	for _, of := range all[:8] {
		r.mustDo(as("reader", of))
	}
	r.mustDo(as("reader", all[0])) // it only joins
	r.refusesFor("held_briefly", as("reader", all[8]))
	for principal, refused := range map[string]bool{"reader": true, "other": false} {
		query := messages.NewQuery("default",
			&messages.ImageQuery{Directory: llm, Key: all[8].Key, Principal: principal})
		assert.Equal(t, refused, r.c.Query(query).Image.Refusal != nil, "a query must tell without a log entry")
	}
	r.mustDo(as("other", all[8]))
	r.mustDo(recordImage(all[0], &messages.ImageRow{Problem: "too many files"}))
	r.mustDo(as("reader", all[9]))

	// An image that cannot be read stays in the queue, but not in the principal's share.
	last := r.published("last", 11)
	r.refusesFor("held_briefly", as("reader", last))
	r.mustDo(recordFailure(all[1], "a disk is missing"))
	r.mustDo(as("reader", last))
	assert.Contains(t, r.pendingImages(), all[1].Key)
}

func TestImage_ARuleRequestsThoseOfNewReleases(t *testing.T) {
	r := newRig(t)
	r.published("before", 1)
	r.mustDo(&messages.Command{Kind: &messages.Command_SetLifecycle{SetLifecycle: &messages.SetLifecycle{
		Tenant: "default", Prefix: "/m/", Rules: []*messages.LifecycleRule{{Prefix: "/m/", BuildImages: true}},
	}}})
	r.mustDo(changeRelease(messages.ChangeRelease_SET_KEEP, llm, "before"))
	after := r.published("after", 2)
	r.mustDo(r.put("/other/w", 1))
	r.mustDo(publishFrom("", "/other/", "v1"))
	assert.Equal(t, []string{after.Key}, r.pendingImages())
}

func recordFailure(of *messages.Release, failure string) *messages.Command {
	return changeRelease(messages.ChangeRelease_RECORD_IMAGE, of.Directory, "",
		func(m *messages.ChangeRelease) { m.ReleaseKey, m.ImageFailure = of.Key, failure })
}

func TestImage_ASharedLayerLeadsToTheNewestReleasesAndToThoseInUse(t *testing.T) {
	r := newRig(t)
	var all []*messages.Release
	for i := range 6 {
		all = append(all, r.published(fmt.Sprint("v", i), uint64(1+i)))
		r.built(all[i], imageOf(fmt.Sprint("index ", i), "w"))
	}
	r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "v0", leaseOf(7, 60)))
	r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "v4", leaseOf(7, 60)))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "v4"))
	keys := func(of ...*messages.Release) (keys []string) {
		for _, one := range of {
			keys = append(keys, one.Key)
		}
		return keys
	}
	found := r.imageWith(llm, "w")
	assert.Equal(t, all[5].Key, found.Release.Key)
	assert.Equal(t, keys(all[3], all[2]), keys(found.Alternatives...))
	assert.Equal(t, keys(all[0], all[4]), keys(found.Leased...))
}

func TestImage_TheDigestOfADeletedReleaseFindsOnlyItsFiles(t *testing.T) {
	r := newRig(t)
	r.mustDo(r.put(llm+"w", 1))
	r.built(r.mustDo(publishFrom("", llm, "a")).Release, imageOf("index a", "w"))
	again := r.mustDo(publishFrom("", llm, "again")).Release
	r.published("b", 2)
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	assert.Equal(t, again.Key, r.imageWith(llm, "index a").Candidate)

	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "again"))
	assert.False(t, r.imageWith(llm, "index a").Undecided, "an outdated reference starts work")
}

func TestImage_AnUnknownDigestStartsASearch(t *testing.T) {
	r := newRig(t)
	a, b, c := r.published("a", 1), r.published("b", 2), r.published("c", 3)
	for _, want := range []*messages.Release{c, b} {
		require.Equal(t, want.Key, r.imageWith(llm, "index a").Candidate)
		r.mustDo(requestImage(want))
	}
	found := r.imageWith(llm, "index a")
	assert.True(t, found.Undecided)
	assert.Empty(t, found.Candidate, "two images are in the queue already")

	r.mustDo(recordFailure(b, "a disk is missing"))
	require.Equal(t, a.Key, r.imageWith(llm, "index a").Candidate, "an unreadable release stops the search")
	r.mustDo(recordImage(b, imageOf("index b", "w")))
	r.built(a, imageOf("index a", "w"))
	assert.Equal(t, a.Key, r.imageWith(llm, "index a").Release.Key)
	assert.True(t, r.imageWith(llm, "unknown").Undecided)
	r.mustDo(recordImage(c, imageOf("index c", "w")))
	assert.False(t, r.imageWith(llm, "unknown").Undecided)
}

func TestRepository_MeansEveryDirectoryThatHasHadAReleaseInAnyCase(t *testing.T) {
	r := newRig(t)
	publish := func(dir string) {
		r.mustDo(r.put(dir+"w", 1))
		r.mustDo(publishFrom("", dir, "v"+release.Hash(dir)[:5]))
	}
	find := func(dir string) []string {
		all, err := messages.AskAll(t.Context(), messages.QueryFunc(r.c.Query), "default",
			&messages.RepositoryQuery{Directory: dir})
		require.NoError(t, err)
		return all.Directories
	}
	for _, dir := range []string{"/m/Qwen-3/", "/M/qwen-3/", "/m/qwen-3/sub/", "/m/qwen-30/", "/m/[/"} {
		publish(dir)
	}
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, "/M/qwen-3/", model.LatestRelease))
	assert.Equal(t, []string{"/M/qwen-3/", "/m/Qwen-3/"}, find("/m/qwen-3/"))
	assert.Empty(t, find("/m/"))
	assert.Empty(t, find("/m/{/"))

	// Similar names sort before the directory, and between its spellings.
	for i := range 40 {
		publish("/" + strings.NewReplacer("0", "A", "1", "a").Replace(fmt.Sprintf("%06b", i)) + "zz/")
	}
	publish("/aaaaaabb/")
	assert.Equal(t, []string{"/aaaaaabb/"}, find("/aaaaaabb/"))
}
