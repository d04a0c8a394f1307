package repository

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/internal/data/backups"
	"tiercel/messages"
)

// oneOfEach returns entries of all sections, in the order of docs/backup-format.md.
func oneOfEach() entries {
	return entries{
		settingsEntry(), accessEntry(sealingRow(0)), accessEntry(principalRow("ann")),
		accessEntry(tokenRow("ci", "ann")), entryOf("history", "/"), entryOf("bucket", "/m/"),
		entryOf("versioning", "/m/"), entryOf("encoding", "/m/"), entryOf("lifecycle", "/m/"),
		entryOf("binding", "/m/"), fileAt("/m/d/a", "a"), released("/m/", "v1", fileAt("/m/d/a", "a")),
		releaseAt("/m/", "v1", true), entryOf("quota", "/"),
	}
}

func TestTree_SortsEntriesInTheOrderInWhichARestoreNeedsThem(t *testing.T) {
	var keys []string
	sections := ""
	for _, e := range oneOfEach() {
		keys = append(keys, keyOf(e))
		sections += keyOf(e)[:1]
	}
	assert.Equal(t, "abcdefghijkllm", sections)
	assert.True(t, slices.IsSorted(keys), keys)
}

func TestTree_DescribesEachKindOfEntry(t *testing.T) {
	for want, e := range map[string]*entry{
		"t:/a":                        fileAt("/a"),
		"t:/a (old version 0)":        oldVersionAt("/a", "a"),
		"t:/m/a (in the release v1)":  released("/m/", "v1", fileAt("/m/a")),
		"t:/unknown":                  {Tenant: "t", Path: "/unknown"},
		"the release v1 of t:/m/":     releaseAt("/m/", "v1", false),
		"the principal t/ann":         accessEntry(principalRow("ann")),
		"the cluster's configuration": settingsEntry(),
		"the bucket setting of t:/b/": entryOf("bucket", "/b/"),
	} {
		assert.Equal(t, want, describe(e))
	}
}

func TestScope_HasAName(t *testing.T) {
	assert.Equal(t, "the whole cluster", Scope{}.String())
	assert.Equal(t, "t:/", wholeTenant.String())
}

func TestScope_IncludesItsEntriesAndThoseThatTheyNeed(t *testing.T) {
	const rules = "bucket /m/, versioning /m/, encoding /m/"
	for name, c := range map[string]struct {
		scope Scope
		want  string
	}{
		"the whole cluster":              {Scope{}, labels(oneOfEach())},
		"a tenant":                       {wholeTenant, labels(oneOfEach()[1:])},
		"another tenant":                 {Scope{Tenant: "u"}, "access sealing"},
		"the directory of a release":     {Scope{"t", "/m"}, labels(oneOfEach()[5:13])},
		"a part of a release":            {Scope{"t", "/m/d"}, rules + ", /m/d/a"},
		"one file":                       {Scope{"t", "/m/d/a"}, rules + ", /m/d/a"},
		"a file that does not exist":     {Scope{"t", "/m/x"}, rules},
		"another directory":              {Scope{"t", "/n/d"}, ""},
		"that prefix in another tenant":  {Scope{"u", "/m/d"}, ""},
		"a directory with a longer name": {Scope{"t", "/mm"}, ""},
	} {
		excluded := func(e *entry) bool { return !c.scope.includes(e) }
		assert.Equal(t, c.want, labels(slices.DeleteFunc(oneOfEach(), excluded)), name)
		assert.Equal(t, c.want, labels(walked(t, emptyShelf(t).write(1, oneOfEach()...), c.scope)), name)
	}
}

func TestScope_OverlapsTheScopesAboveAndBelowIt(t *testing.T) {
	for other, want := range map[Scope]bool{
		{}: true, {"t", "/m"}: true, {"t", "/m/d/a"}: true, {"t", "/m/e"}: false, {"u", "/m/d"}: false,
	} {
		assert.Equal(t, want, Scope{"t", "/m/d"}.overlaps(other), other)
	}
}

func TestScope_TouchesOnlyTheLeavesThatMayHaveItsEntries(t *testing.T) {
	part := Scope{"t", "/m"}
	for name, c := range map[string]struct {
		scope       Scope
		first, last *entry
		want        bool
	}{
		"files around the prefix":       {part, fileAt("/a"), fileAt("/z"), true},
		"files before it":               {part, fileAt("/a"), fileAt("/b"), false},
		"files after it":                {part, fileAt("/n"), fileAt("/z"), false},
		"rules that may be above it":    {part, entryOf("encoding", "/"), entryOf("encoding", "/"), true},
		"principals, for a prefix":      {part, accessEntry(principalRow("a")), accessEntry(principalRow("b")), false},
		"sealing keys, for a prefix":    {part, accessEntry(sealingRow(0)), accessEntry(sealingRow(0)), false},
		"sealing keys, for a tenant":    {wholeTenant, accessEntry(sealingRow(0)), accessEntry(sealingRow(0)), true},
		"the settings, for that tenant": {wholeTenant, settingsEntry(), settingsEntry(), false},
	} {
		leaf := &messages.BackupContents_Leaf{FirstKey: []byte(keyOf(c.first)), LastKey: []byte(keyOf(c.last))}
		assert.Equal(t, c.want, c.scope.touches(leaf), name)
	}
	assert.True(t, part.touches(&messages.BackupContents_Leaf{}), "a leaf without keys")
}

// fileAtACut returns a file whose key ends a leaf.
func fileAtACut(prefix string) *entry {
	for i := 0; ; i++ {
		if e := fileAt(fmt.Sprint(prefix, i)); xxhash.Sum64String(keyOf(e))%leafEntries == 0 {
			return e
		}
	}
}

// withMeta gives a file some bytes of metadata, and returns it.
func withMeta(e *entry, bytes int) *entry {
	return edited(e, func(row *messages.FileRow) { row.Meta = map[string]string{"x": strings.Repeat("x", bytes)} })
}

func TestTree_EndsALeafWithItsSectionAtItsSizeOrAfterCertainKeys(t *testing.T) {
	for name, c := range map[string]struct {
		first  *entry
		leaves int
	}{
		"a small file":    {fileAt("/a"), 1},
		"another section": {entryOf("bucket", "/b/"), 2},
		"a large entry":   {withMeta(fileAt("/a"), leafBytes), 2},
		"a key at a cut":  {fileAtACut("/a"), 2},
	} {
		b := emptyShelf(t).write(1, c.first, fileAt("/z"))
		assert.Len(t, b.contents.Leaves, c.leaves, name)
		copies := b.contents.Leaves[0].Copies
		assert.NotEqual(t, copies[0].Pack, copies[1].Pack, name)
	}
	assert.Empty(t, emptyShelf(t).write(1).contents.Leaves, "no entries")
}

func TestTree_RejectsAnEntryThatItCannotEncode(t *testing.T) {
	tree := treeWriter{packs: emptyShelf(t).command().newPackWriter(t.Context(), idOf(1), nil, nil)}
	assert.ErrorContains(t, tree.add(fileAtACut("/\xff")), "UTF-8")
}

func TestTree_TreatsAMalformedLeafAsDamage(t *testing.T) {
	withRecords := func(sizes ...uint32) *entry {
		e := fileAt("/a")
		for _, size := range sizes {
			record := &messages.BackupFile_Record{Blob: &messages.BlobRef{Bytes: size}}
			e.GetFile().Records = append(e.GetFile().Records, record)
		}
		return e
	}
	leafOf := func(all ...*entry) []byte {
		encoded, err := proto.Marshal(&messages.BackupEntries{Entries: all})
		require.NoError(t, err)
		return compressor().EncodeAll(encoded, []byte{0})
	}
	for name, c := range map[string]struct {
		blob    []byte
		damaged bool
	}{
		"a rule and a file":                     {leafOf(entryOf("bucket", "/b/"), withRecords(1)), false},
		"it is not compressed":                  {[]byte("plain text"), true},
		"it has no message":                     {compressor().EncodeAll([]byte{0xff}, []byte{0}), true},
		"a file without attributes comes first": {leafOf(entryOf("file", "/a"), withRecords(1)), true},
		"an empty record comes first":           {leafOf(withRecords(0, 1)), true},
		"a record exceeds a call":               {leafOf(withRecords(backups.MaxCallBytes + 1)), true},
	} {
		_, err := decodeLeaf(c.blob)
		assert.Equal(t, c.damaged, isDamage(err), name)
	}
}

func TestTree_LosesALeafOnlyWithAllItsCopies(t *testing.T) {
	for name, c := range map[string]struct {
		damaged, backups int
		lost             int64
		readsIndexes     bool
	}{
		"one copy is damaged":               {1, 1, 0, false},
		"both are":                          {2, 1, 1, true},
		"another backup has stored it, too": {2, 2, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := emptyShelf(t)
			var b *Backup
			for n := range c.backups {
				b = s.write(n, fileAt("/a"), fileAt("/b"), entryOf("quota", "/"))
			}
			s.spoil(b.contents.Leaves[0].Copies[:c.damaged]...)
			listings := s.countOps("list " + indexDir)
			var last *entry
			lost, err := b.walk(t.Context(), Scope{}, func(e *entry) error {
				last = e
				return nil
			})
			require.NoError(t, err)
			assert.Equal(t, c.lost, lost)
			assert.Equal(t, "quota /", label(last), "the walk continues")
			assert.Equal(t, c.lost > 0, strings.Contains(s.takeNotes(), "the entries from t:/a to t:/b are lost"))
			assert.Equal(t, c.readsIndexes, listings.Load() > 0)
			assert.NoError(t, b.scan(t.Context(), "", func(*entry) error { return nil }))
		})
	}
}

func TestTree_StopsAtTheFirstError(t *testing.T) {
	s := emptyShelf(t)
	b := s.write(1, fileAt("/a"), fileAt("/b"))
	fail := func(e *entry) error { return errors.New(e.Path) }
	_, err := b.walk(t.Context(), Scope{}, fail)
	assert.EqualError(t, err, "/a")
	s.failOn("read ")
	assert.ErrorContains(t, b.scan(t.Context(), "", fail), "unreachable")
}

func TestTree_ReadsOnlyTheLeavesThatItNeeds(t *testing.T) {
	s := emptyShelf(t)
	b := s.write(1, fileAtACut("/a"), fileAt("/b"), fileAtACut("/m/"), fileAt("/m/z"), fileAtACut("/n"), fileAt("/z"))
	want := labels(entries{fileAtACut("/m/"), fileAt("/m/z")})
	reads := s.countOps("read ")
	assert.Equal(t, want, labels(walked(t, b, Scope{"t", "/m"})))
	assert.EqualValues(t, 2, reads.Swap(0))

	var scanned entries
	require.NoError(t, b.scan(t.Context(), "kt\x00/m/", func(e *entry) error {
		scanned = append(scanned, e)
		return nil
	}))
	assert.Equal(t, want, labels(scanned))
	assert.EqualValues(t, 2, reads.Load())
}
