package repository

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// savedRelease returns a backup whose directory /m/ has the current release v1, with the files /m/a and /m/d/b.
func savedRelease() entries {
	return entries{
		hashedAt("/m/a", "a"), fileAt("/m/d/b", "b"), released("/m/", "v1", hashedAt("/m/a", "a")),
		releaseAt("/m/", "v1", true),
	}
}

// What a restore of savedRelease can install.
const (
	allOfIt        = "/m/a, /m/d/b, v1:/m/a, /m/@v1*"
	onlyTheRelease = "v1:/m/a, /m/@v1"
)

// resized returns a file with the checksum of some content, but another size.
func resized(path, content string) *entry {
	return edited(fileAt(path, content), func(row *messages.FileRow) { row.SizeBytes++ })
}

// rehashed returns a file with the size and the checksum of some content, but another SHA-256.
func rehashed(path, content string) *entry {
	return edited(hashedAt(path, content), func(row *messages.FileRow) { row.Digests.Sha256[0]++ })
}

func TestRestoring_AddsNoFilesOfASavedReleaseToOtherPlainFiles(t *testing.T) {
	for name, c := range map[string]struct {
		plain     entries
		overwrite bool
		want      string
	}{
		"an empty directory":           {nil, false, allOfIt},
		"a saved file":                 {entries{hashedAt("/m/a", "a")}, false, allOfIt},
		"it has no SHA-256 here":       {entries{fileAt("/m/a", "a")}, false, allOfIt},
		"it has none in the backup":    {entries{hashedAt("/m/d/b", "b")}, false, allOfIt},
		"a directory marker":           {entries{fileAt("/m/d/" + model.DirectoryMarker)}, false, allOfIt},
		"a file in another directory":  {entries{fileAt("/n/c", "c")}, false, allOfIt},
		"a file that the backup lacks": {entries{fileAt("/m/c", "c")}, false, onlyTheRelease},
		"an empty one":                 {entries{fileAt("/m/c")}, false, onlyTheRelease},
		"another checksum":             {entries{fileAt("/m/a", "x")}, false, onlyTheRelease},
		"another size":                 {entries{resized("/m/a", "a")}, false, onlyTheRelease},
		"another SHA-256":              {entries{rehashed("/m/a", "a")}, false, onlyTheRelease},
		"with overwrite":               {entries{fileAt("/m/c", "c")}, true, allOfIt},
		// The stub says that /m/a is needed, as the catalog does if its content is lost.
		"a saved file that needs repair": {
			entries{hashedAt("/m/a", "a"), fileAt("/m/c", "c")}, false, "/m/a, " + onlyTheRelease,
		},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newStub(t)
			cluster.has("", c.plain...)
			o := RestoreOptions{Scope: wholeTenant, Overwrite: c.overwrite}
			s, done := cluster.mustRestore(o, savedRelease()...)
			assert.Equal(t, c.want, labels(cluster.installed))
			assert.Equal(t, c.want != allOfIt, done.Kept > 0)
			assert.Equal(t, c.want != allOfIt, strings.Contains(s.takeNotes(), "/m/ now has other files"))
		})
	}
}

func TestRestoring_AddsToAnotherCurrentReleaseOnlyItsOwnFiles(t *testing.T) {
	tenant := RestoreOptions{Scope: wholeTenant}
	part := RestoreOptions{Scope: Scope{"t", "/m/d"}}
	oneFile := RestoreOptions{Scope: Scope{"t", "/m/a"}}
	overwriting := func(o RestoreOptions) RestoreOptions {
		o.Overwrite = true
		return o
	}
	elsewhere := RestoreOptions{Scope: Scope{"t", "/m/d"}, Into: "/m/e"}
	// The release is still marked as current, because the catalog replaces no current release without Overwrite.
	const release = "v1:/m/a, /m/@v1*"
	for name, c := range map[string]struct {
		current string
		files   entries // of that release
		options RestoreOptions
		want    string
	}{
		"the saved release":                 {"v1", nil, tenant, allOfIt},
		"a part of it":                      {"v1", nil, part, "/m/d/b"},
		"its directory":                     {"v1", nil, RestoreOptions{Scope: Scope{"t", "/m"}}, allOfIt},
		"that part in another place":        {"v1", nil, elsewhere, ""},
		"another release":                   {"v2", nil, tenant, release},
		"it has one of the files":           {"v2", entries{hashedAt("/m/a", "a")}, tenant, "/m/a, " + release},
		"it has other content there":        {"v2", entries{hashedAt("/m/a", "x")}, tenant, release},
		"the whole backup, next to it":      {"v2", nil, RestoreOptions{KeepExisting: true}, release},
		"a part, with overwrite":            {"v2", nil, overwriting(part), ""},
		"one file":                          {"v2", nil, oneFile, ""},
		"one file, with overwrite":          {"v2", nil, overwriting(oneFile), "/m/a"},
		"the saved release, with overwrite": {"v1", nil, overwriting(tenant), allOfIt},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newStub(t)
			cluster.hasCurrent("/m/", c.current, c.files...)
			cluster.has("", fileAt("/m/notes", "written after the release"))
			cluster.mustRestore(c.options, savedRelease()...)
			assert.Equal(t, c.want, labels(cluster.installed))
			assert.Empty(t, cluster.called("activate"))
		})
	}
}

func TestRestoring_ComparesADirectoryOnlyWithTheReleaseThatWasCurrent(t *testing.T) {
	file := fileAt("/m/a", "a")
	sealed := edited(fileAt("/m/a"), func(row *messages.FileRow) {
		row.Encryption = &messages.Encryption{Mode: uint32(model.WithCustomerKey)}
	})
	v1 := releaseAt("/m/", "v1", false)
	for name, c := range map[string]struct {
		saved   entries
		prepare func(*stub)
		want    string
		kept    int64
	}{
		"a saved release has become current": {
			entries{file, v1}, func(c *stub) { c.hasCurrent("/m/", "v1") }, "/m/@v1", 1,
		},
		"other files, but no release was current": {
			entries{file, v1}, func(c *stub) { c.has("", fileAt("/m/c")) }, "/m/a, /m/@v1", 0,
		},
		"other files, and another release was current": {
			entries{releaseAt("/m/", "v0", true), v1}, func(c *stub) { c.has("", fileAt("/m/c")) }, "/m/@v0, /m/@v1", 1,
		},
		"the present release has no digest": {
			entries{file}, func(c *stub) { c.releases = []api.Release{{Directory: "/m/", Current: true}} }, "", 1,
		},
		"it lacks an empty file with a customer's key": {
			entries{sealed}, func(c *stub) { c.hasCurrent("/m/", "v2") }, "", 1,
		},
		"the only saved file needs repair": {entries{file}, func(c *stub) {
			c.hasCurrent("/m/", "v2")
			c.has("", file)
		}, "/m/a", 0},
	} {
		cluster := newStub(t)
		c.prepare(cluster)
		_, done := cluster.mustRestore(RestoreOptions{Scope: wholeTenant}, c.saved...)
		assert.Equal(t, c.want, labels(cluster.installed), name)
		assert.Equal(t, c.kept, done.Kept, name)
	}
}

func TestRestoring_AddsAPartOfAReleaseToOtherPlainFiles(t *testing.T) {
	cluster := newStub(t)
	cluster.has("", fileAt("/m/c", "c"))
	cluster.mustRestore(RestoreOptions{Scope: Scope{"t", "/m/d"}}, savedRelease()...)
	assert.Equal(t, "/m/d/b", labels(cluster.installed), "the release is not restored, and so cannot become current")
}

func TestRestoring_WithOverwriteActivatesTheSavedReleaseFirstIfThatLosesNothing(t *testing.T) {
	const switched = onlyTheRelease + ", /m/a, /m/d/b"
	plain := func(e *entry) func(*stub) { return func(c *stub) { c.has("", e) } }
	fails := func(call string, code model.Code) func(*stub) {
		return func(c *stub) { c.faults[call] = []error{rejection(code)} }
	}
	for name, c := range map[string]struct {
		prepare         func(*stub)
		want, note, err string
	}{
		"no plain files":            {func(*stub) {}, switched, "", ""},
		"those of the release":      {plain(hashedAt("/m/c", "c")), switched, "", ""},
		"one has no SHA-256":        {plain(fileAt("/m/c", "c")), switched, "", ""},
		"a new file":                {plain(fileAt("/m/new")), onlyTheRelease, "delete or replace /m/new", ""},
		"one has just been deleted": {func(c *stub) { c.vanishing = []api.File{{Path: "/m/x"}} }, switched, "", ""},
		"another checksum":          {plain(fileAt("/m/c", "x")), onlyTheRelease, "delete or replace /m/c", ""},
		"another size":              {plain(resized("/m/c", "c")), onlyTheRelease, "delete or replace /m/c", ""},
		"another SHA-256":           {plain(rehashed("/m/c", "c")), onlyTheRelease, "delete or replace /m/c", ""},
		"a concurrent publish": {
			fails("activate", model.CodePreconditionFailed), onlyTheRelease, "has failed", "",
		},
		"it may not activate":        {fails("activate", model.CodePermissionDenied), onlyTheRelease, "", "rejected"},
		"the files cannot be listed": {fails("files /m/", model.CodePermissionDenied), onlyTheRelease, "", "rejected"},
		"the release is refused": {
			func(c *stub) { c.say("INSTALL /m/@v1", isRefused) }, "v1:/m/a", "v1 of t:/m/ is not restored", "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			cluster := newStub(t)
			cluster.hasCurrent("/m/", "v2", hashedAt("/m/c", "c"))
			c.prepare(cluster)
			done, err := s.restoreInto(cluster, RestoreOptions{Overwrite: true}, savedRelease()...)
			assertError(t, c.err, err)
			assert.Equal(t, c.want, labels(cluster.installed))
			assert.Equal(t, c.want == switched, done.Activated == 1)
			s.assertNote(c.note)
		})
	}
}

func TestRestoring_ActivatesOnlyAReleaseWithTheSavedNameAndContent(t *testing.T) {
	for name, other := range map[string]api.Release{
		"other content has its name":   {Directory: "/m/", Name: "v1", Digest: "other"},
		"its content has another name": {Directory: "/m/", Name: "copy", Digest: "digest of v1"},
	} {
		cluster := newStub(t)
		cluster.hasCurrent("/m/", "v2")
		cluster.releases = append(cluster.releases, other)
		cluster.say("INSTALL /m/@v1", isTaken)
		cluster.mustRestore(RestoreOptions{Overwrite: true}, savedRelease()...)
		assert.Empty(t, cluster.called("activate"), name)
	}
}

func TestRestoring_ReservesTheAddressesOfBranchesOnceBetweenRulesAndFiles(t *testing.T) {
	head := releaseAt("/m/", "v1", false)
	head.GetRelease().Branches = []string{"prod"}
	for _, scope := range []Scope{{}, wholeTenant} {
		cluster := newStub(t)
		cluster.mustRestore(RestoreOptions{Scope: scope}, entryOf("bucket", "/m/"), fileAt("/m/a"), head)
		assert.Equal(t, "bucket /m/, binding /m/, /m/a, /m/@v1", labels(cluster.installed), scope)
	}
}

func TestRestoring_AsksForTheReleasesOfADirectoryOnlyIfItMayHaveSome(t *testing.T) {
	for name, c := range map[string]struct {
		dirs    []string // with releases
		options RestoreOptions
		want    []string
	}{
		"an empty cluster":       {nil, RestoreOptions{}, nil},
		"no releases":            {nil, RestoreOptions{Scope: wholeTenant}, []string{"/"}},
		"some in a subdirectory": {[]string{"/d/e/"}, RestoreOptions{Scope: wholeTenant}, []string{"/", "/d/e/"}},
		"some in the root":       {[]string{"/"}, RestoreOptions{Scope: wholeTenant}, []string{"/", "/d/"}},
		"too many to list them all": {
			slices.Repeat([]string{"/other/"}, model.MaxListLimit-1), RestoreOptions{Scope: wholeTenant},
			[]string{"/", "/d/"},
		},
	} {
		cluster := newStub(t)
		for _, dir := range c.dirs {
			cluster.releases = append(cluster.releases, api.Release{Directory: dir})
		}
		_, done := cluster.mustRestore(c.options, fileAt("/d/e/a"), fileAt("/d/e/b"))
		assert.EqualValues(t, 2, done.Files, name)
		var asked []string
		for _, call := range cluster.called("releases") {
			asked = append(asked, strings.TrimPrefix(call, "releases "))
		}
		assert.Equal(t, c.want, asked, name)
	}
}

func TestRestoring_ForgetsTheDirectoriesOfAFullCache(t *testing.T) {
	r := &restoring{client: newStub(t).client, places: map[place]*releasesAt{}}
	for i := range maxKnownPlaces {
		r.places[place{"t", fmt.Sprint("/", i, "/")}] = &releasesAt{}
	}
	_, err := r.releasesAt(t.Context(), place{"t", "/new/"})
	require.NoError(t, err)
	assert.Len(t, r.places, 1)
}

func TestRestoring_EndsIfItCannotLearnWhatADirectoryHas(t *testing.T) {
	denied := rejection(model.CodePermissionDenied)
	for name, c := range map[string]struct {
		current   bool // the cluster has another release
		overwrite bool
		call      string
		fault     error
		err       string
	}{
		"no release can be there":        {false, false, "releases /m/", rejection(model.CodeInvalidArgument), ""},
		"its releases, for the survey":   {false, false, "releases /m/", denied, "rejected"},
		"its releases, for an overwrite": {true, true, "releases /m/", denied, "rejected"},
		"the releases above it":          {false, false, "releases /", denied, "rejected"},
		"its files, for the survey":      {false, false, "stat", denied, "rejected"},
		"its files, for a repair":        {true, false, "stat", denied, "rejected"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := newStub(t)
			cluster.has("", hashedAt("/m/a", "a"))
			if c.current {
				cluster.hasCurrent("/m/", "v2")
			}
			cluster.faults[c.call] = []error{c.fault}
			o := RestoreOptions{Scope: wholeTenant, Overwrite: c.overwrite}
			_, err := emptyShelf(t).restoreInto(cluster, o, savedRelease()...)
			assertError(t, c.err, err)
			assert.Equal(t, c.err != "", len(cluster.installed) == 0)
		})
	}
}

func TestRestoring_ComparesALargeDirectoryInGroups(t *testing.T) {
	var many entries
	for i := range model.MaxListLimit + 1 {
		many = append(many, fileAt(fmt.Sprintf("/m/%04d", i)))
	}
	for name, c := range map[string]struct {
		saved entries
		want  string
		stats int
	}{
		"the backup has all files": {many, "/m/@v1*", 2},
		"it lacks the first":       {many[1:2], "/m/@v1", 1},
	} {
		cluster := newStub(t)
		cluster.has("", many...)
		for _, e := range many {
			cluster.say("COMPARE "+e.Path, isUnchanged)
		}
		saved := append(entries{releaseAt("/m/", "v1", true)}, c.saved...)
		cluster.mustRestore(RestoreOptions{Scope: wholeTenant}, saved...)
		assert.Equal(t, c.want, labels(cluster.installed), name)
		assert.Len(t, cluster.called("stat"), c.stats, name)
	}
}
