package release

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	outer, inner = "/m/", "/m/llm/"
	short        = "2026010"
	idA, idB     = short + "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", short + "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
)

// directory is the history of one directory.
type directory struct {
	mirrored bool
	releases []*messages.Release // newest first. Each has the file "w" of inner, unless it is named "empty"
	ended    []string            // ids, names, tags and branches
}

type fakeCatalog map[string]directory

func (c fakeCatalog) find(dir string, match func(*messages.Release) bool) *messages.Release {
	for _, r := range c[dir].releases {
		if match(r) {
			r.Directory = dir
			return r
		}
	}
	return nil
}

func (c fakeCatalog) Origin(dir string) messages.Origin {
	switch d, known := c[dir]; {
	case d.mirrored:
		return messages.Origin_ORIGIN_MIRROR
	case known:
		return messages.Origin_ORIGIN_LOCAL
	}
	return messages.Origin_ORIGIN_NONE
}

func (c fakeCatalog) Exact(dir, ref string) *messages.Release {
	return c.find(dir, func(r *messages.Release) bool {
		return ref == r.Name || ref == r.Id || (ref == model.LatestRelease && r.Current)
	})
}

func (c fakeCatalog) Tagged(dir, ref string) *messages.Release {
	return c.find(dir, func(r *messages.Release) bool { return slices.Contains(Refs(r), ref) })
}

func (c fakeCatalog) refs(dir string) []string {
	all := slices.Clone(c[dir].ended)
	for _, r := range c[dir].releases {
		all = append(append(all, r.Id), Names(r)...)
	}
	return all
}

func (c fakeCatalog) Had(dir, ref string) bool { return slices.Contains(c.refs(dir), ref) }

func (c fakeCatalog) Completions(dir, short string) []string {
	return slices.DeleteFunc(c.refs(dir), func(id string) bool {
		return !model.IsReleaseID(id) || !strings.HasPrefix(id, short)
	})
}

func (c fakeCatalog) Newest(dir string) *messages.Release {
	return c.find(dir, func(*messages.Release) bool { return true })
}

func (c fakeCatalog) HadCurrent(dir string) bool { return len(c[dir].ended) > 0 }

func (fakeCatalog) HasPath(r *messages.Release, path string) bool {
	return r.Name != "empty" && (path == inner || path == inner+"w")
}

type rel = messages.Release

func has(releases ...*rel) directory    { return directory{releases: releases} }
func had(refs ...string) directory      { return directory{ended: refs} }
func mirror(releases ...*rel) directory { return directory{mirrored: true, releases: releases} }

func (d directory) had(refs ...string) directory {
	d.ended = refs
	return d
}

func (m Meaning) text() string {
	if m.Status == Found {
		return m.Release.Directory + m.Release.Name
	}
	return [...]string{
		Unknown: "unknown", Gone: "gone", Upstream: "upstream", Ambiguous: "ambiguous", Contested: "contested",
	}[m.Status]
}

func TestResolve_FollowsOneOrderAndNeverFallsBack(t *testing.T) {
	tagged := func(tag string) *rel { return &rel{Name: "tagged", Tags: []string{tag}} }
	head := func(branch string) *rel { return &rel{Name: "head", Branches: []string{branch}} }
	for _, c := range []struct {
		why       string
		dir       directory
		ref, want string
	}{
		{"the current release", has(&rel{Name: "b"}, &rel{Name: "a", Current: true}), "latest", "/m/a"},
		{"no release is current", has(&rel{Name: "a"}), "latest", "gone"},
		{"the last release was deleted", had("a"), "latest", "gone"},
		{"a name precedes a tag", has(tagged("x"), &rel{Name: "x"}), "x", "/m/x"},
		{"a tag", has(tagged("x")), "x", "/m/tagged"},
		{"a branch", has(head("x")), "x", "/m/head"},
		{"an ended ref", had("x"), "x", "gone"},
		{"a new ref", had("x"), "y", "unknown"},
		{"a full id", has(&rel{Name: "a", Id: idA}), idA, "/m/a"},
		{"a deleted id", had(idA), idA, "gone"},
		{"a short id", has(&rel{Name: "a", Id: idA}), short, "/m/a"},
		{"a short imported commit", has(&rel{Name: idA}), short, "/m/" + idA},
		{"too few digits", has(&rel{Name: "a", Id: idA}), short[:6], "unknown"},
		{"a deleted short id", had(idA), short, "gone"},
		{"two ids", has(&rel{Name: "a", Id: idA}, &rel{Name: "b", Id: idB}), short, "ambiguous"},
		{"an id after a deleted one", has(&rel{Name: "b", Id: idB}).had(idA), short, "ambiguous"},
		{"a tag of digits", has(tagged(short)), short, "/m/tagged"},
		{"an id after an ended ref", has(&rel{Name: "b", Id: idB}).had(short), short, "ambiguous"},
		{"a branch after a deleted id", has(head(short)).had(idA), short, "ambiguous"},
		{"a mirrored commit", mirror(&rel{Name: idA}), idA, "/m/" + idA},
		{"a commit that is not mirrored", mirror(&rel{Name: idA}), idB, "unknown"},
		{"a mirrored commit has no short id", mirror(&rel{Name: idA}), short, "upstream"},
		{"nor does it disturb a tag", mirror(&rel{Name: idA}, tagged(short)), short, "/m/tagged"},
		{"a tag that is not fetched", mirror(&rel{Name: idA}), "v2", "upstream"},
	} {
		assert.Equal(t, c.want, Resolve(fakeCatalog{outer: c.dir}, outer, c.ref).text(), c.why)
	}
	assert.Equal(t, Unknown, Resolve(fakeCatalog{}, outer, model.LatestRelease).Status)
}

func TestResolvePath_ARefChangesItsDirectoryOnlyByTheRightToDelete(t *testing.T) {
	named := func(undeletable string) directory {
		return has(&rel{Name: "x", Undeletable: map[string]uint32{"x": uint32(len(undeletable))}})
	}
	current := func() directory { return has(&rel{Name: "x", Current: true}) }
	withID := func(id string) directory { return has(&rel{Name: "x", Id: id}) }
	const file, other = inner + "w", inner + "other"
	for _, c := range []struct {
		why             string
		outer, inner    directory
		path, ref, want string
	}{
		{"only the inner one has it", had("y"), named(inner), file, "x", "/m/llm/x"},
		{"only the outer one has it", named(outer), had("y"), file, "x", "/m/x"},
		{"a path without a slash is a file", named(""), named(""), "/m/llm", "x", "/m/x"},
		{"both have it", named(""), named(""), file, "x", "contested"},
		{"the client names the directory", named(""), named(inner), inner, "x", "/m/llm/x"},
		{"both have lost it", had("x"), had("x"), file, "x", "gone"},
		{"an inner publisher has waited for its end", had("x"), named(inner), file, "x", "contested"},
		{"so has one who may delete only there", had("x"), named(outer), file, "x", "contested"},
		{"an owner has moved it inward", had("x"), named(""), file, "x", "/m/llm/x"},
		{"an outer publisher has waited for its end", named(outer), had("x"), file, "x", "contested"},
		{"even for the directory", named(outer), had("x"), inner, "x", "contested"},
		{"an owner has moved it outward", named(""), had("x"), file, "x", "/m/x"},
		{"the upstream may have it", named(""), mirror(), file, "x", "upstream"},
		{"an id is found above a mirror", withID(idA), mirror(), file, idA, "/m/x"},
		{"short ids collide", withID(idA), withID(idB), inner, short, "contested"},
		{"a short id outlives its release", had(idA), withID(idB), inner, short, "contested"},
		{"a short id does not replace an ended ref", had(short), withID(idB), file, short, "contested"},
		{"both current releases have the path", current(), current(), file, "latest", "contested"},
		{"only the inner one may have it", current(), current(), other, "latest", "/m/llm/x"},
		{"the outer current release was deleted", named("").had("y"), current(), file, "latest", "contested"},
		{"the outer releases are inactive", named(""), current(), file, "latest", "/m/llm/x"},
		{"the inner current release was deleted", current(), named(""), file, "latest", "gone"},
		{"the outer publisher may publish in both", current(), had("x"), file, "latest", "/m/x"},
		{"but not in a mirrored directory", current(), mirror(), file, "latest", "upstream"},
		{"neither has had it", had("y"), had("y"), file, "x", "unknown"},
		{"an outer mirror has no claim", mirror(), named(inner), file, "x", "/m/llm/x"},
		{"a full id is never contested", withID(idA), withID(idA), file, idA, "/m/llm/x"},
		{"a name does not hide an outer short id", withID(idA), has(&rel{Name: short}), inner, short, "contested"},
		{"an ambiguous short id stays so", had(idA), withID(idB).had(idA), file, short, "ambiguous"},
		{"the client names the directory of latest", current(), current(), inner, "latest", "/m/llm/x"},
		{
			"the outer current release counts, not the newest",
			has(&rel{Name: "empty"}, &rel{Name: "x", Current: true}).had("y"), current(), file, "latest", "contested",
		},
	} {
		assert.Equal(t, c.want, ResolvePath(fakeCatalog{outer: c.outer, inner: c.inner}, c.path, c.ref).text(), c.why)
	}
}

func TestRevision_AQualifiedOneMeansOnlyItsKind(t *testing.T) {
	local := &rel{Name: "n", Id: idA, Tags: []string{"t"}, Branches: []string{"b"}}
	for revision, want := range map[Revision]bool{
		"main": true, "HEAD": true, "n": true, "t": true, "b": true, short: true, idA: true,
		"refs/tags/n": true, "refs/tags/t": true, "refs/heads/b": true, "refs/heads/main": true,
		"refs/tags/b": false, "refs/tags/" + short: false, "refs/tags/latest": false, "refs/tags/main": false,
		"refs/heads/n": false, "refs/heads/t": false, "refs/heads/" + short: false,
	} {
		assert.Equal(t, want, revision.Admits(local), revision)
	}
	assert.True(t, Revision("refs/heads/t").Admits(&rel{Name: idB, Tags: []string{"t"}}), "a branch of an upstream")
	assert.False(t, Revision("refs/tags/t").Admits(&rel{Name: idB, Tags: []string{"t"}, UpstreamFiles: 1}))
	assert.Equal(t, model.LatestRelease, Revision("refs/heads/main").Ref())
	assert.Equal(t, model.LatestRelease, Revision("HEAD").Ref())
	assert.False(t, Revision("refs/heads/"+idB).Admits(&rel{Name: idB}), "a commit is no branch")
	assert.False(t, Revision("refs/tags/"+idB).Admits(&rel{Name: idB}), "a commit is no tag")
}

func TestMeaning_IsLiveWhileAReleaseMatches(t *testing.T) {
	for status, want := range map[Status]bool{
		Found: true, Ambiguous: true, Contested: true, Unknown: false, Gone: false, Upstream: false,
	} {
		assert.Equal(t, want, Meaning{Status: status}.Live(), status)
	}
}

func TestResolvePath_NeverSearchesTheRoot(t *testing.T) {
	assert.Equal(t, Unknown, ResolvePath(fakeCatalog{"/": has(&rel{Name: "x"})}, inner, "x").Status)
}
