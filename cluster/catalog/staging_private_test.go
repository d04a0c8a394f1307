package catalog_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// pushModel is what the steps of concurrent pushes must leave in the catalog. The content of a file is the sizes of its
// records, which are unique.
type pushModel struct {
	*rig
	rng       *rand.Rand
	areas     map[string]map[string][]uint64 // the files of each open private area
	published map[string][]uint64
	uploadIn  string // the area of the multipart upload, if there is one
	parts     []*messages.ComposePart
	shared    []uint64 // the content of parts
}

func contentBytes(content []uint64) (size uint64) {
	for _, n := range content {
		size += n
	}
	return size
}

func (m *pushModel) open(area, _ string) {
	m.mustDo(changeRelease(messages.ChangeRelease_STAGE, llm, "", func(c *messages.ChangeRelease) { c.From = area }))
	if m.areas[area] == nil {
		m.areas[area] = map[string][]uint64{}
	}
}

func (m *pushModel) store(area, name string) {
	content := []uint64{3 * m.index, 3*m.index + 1, 3*m.index + 2}
	if m.areas[area] == nil {
		m.refusesFor(model.ReasonStagingEnded, m.put(area+name, content...))
		m.open(area, "")
	}
	m.mustDo(m.put(area+name, content...))
	m.areas[area][name] = content
}

func (m *pushModel) free(area, name string) {
	if m.areas[area][name] != nil {
		m.mustDo(deleteFile(area+name, nil))
		delete(m.areas[area], name)
	}
	ifEmpty := discard(area)
	ifEmpty.GetChangeRelease().ExpectFiles = new(uint64)
	m.mustDo(ifEmpty)
	if len(m.areas[area]) == 0 && m.uploadIn != area {
		delete(m.areas, area)
	}
}

func (m *pushModel) end(area, _ string) {
	m.mustDo(discard(area))
	delete(m.areas, area)
	if m.uploadIn == area {
		m.uploadIn = ""
	}
}

func (m *pushModel) share(area, name string) {
	if m.uploadIn == "" {
		m.open(area, "")
		m.mustDo(beginUpload(partOf("u", ""), area+name))
		m.uploadIn, m.parts, m.shared = area, nil, nil
	}
	content := m.areas[area][name]
	if content == nil {
		return
	}
	first, part := m.rng.IntN(len(content)), fmt.Sprintf("%05d", len(m.parts))
	content = content[first:min(first+3, len(content))]
	source := &messages.SharedContent{Path: area + name, VersionId: m.c.Version("default", area+name, 0).VersionID()}
	res := m.mustDo(changeUpload(&messages.ChangeMultipart{
		Action: messages.ChangeMultipart_SHARE_PART, Shared: &messages.SharedPart{
			Name: part, Source: source, FirstExtent: uint64(first), Extents: uint32(len(content)),
			SizeBytes: contentBytes(content),
		},
	}))
	m.parts = append(m.parts, &messages.ComposePart{Name: part, Version: res.Version})
	m.shared = append(m.shared, content...)
}

func (m *pushModel) join(area, name string) {
	if m.uploadIn != "" && len(m.parts) > 0 {
		m.open(area, "")
		m.mustDo(compose(file(area+name, contentBytes(m.shared)), m.parts...))
		m.hash(area, name)
		m.areas[area][name], m.uploadIn = m.shared, ""
	}
}

func (m *pushModel) adopt(area, name string) {
	if content := m.published[name]; content != nil {
		m.open(area, "")
		m.mustDo(m.copyOf(llm+name, area+name))
		m.areas[area][name] = content
	}
}

func (m *pushModel) commit(area, name string) {
	if content := m.areas[area][name]; content != nil {
		from, before := m.staging(llm), m.usedBytes()
		m.mustDo(m.copyOf(area+name, from+name))
		require.Equal(m.t, before, m.usedBytes(), "the copy shares the charge")
		m.mustDo(commitFrom(from, fmt.Sprint("c", m.index)))
		m.finishInBackground()
		m.published[name] = content
	}
}

func (m *pushModel) check() {
	want, got := maps.Clone(m.areas), map[string]map[string][]uint64{}
	want[llm] = m.published
	for _, dir := range append(m.stagings(), llm) {
		got[dir] = map[string][]uint64{}
		for name := range m.plainSizes(dir) {
			for _, x := range m.c.Extents(m.c.Version("default", dir+name, 0)) {
				got[dir][name] = append(got[dir][name], x.BodyBytes)
			}
		}
	}
	require.Equal(m.t, want, got)
	require.Equal(m.t, m.uploadIn != "", len(m.multiparts()) > 0)
	require.Empty(m.t, m.c.Miscounted())
}

func TestPrivateStaging_InterleavedPushesKeepTheirContentAndLeakNothing(t *testing.T) {
	for seed := range uint64(2) {
		m := &pushModel{
			rig: newRig(t), rng: rand.New(rand.NewPCG(45, seed)),
			areas: map[string]map[string][]uint64{}, published: map[string][]uint64{},
		}
		m.mustDo(setRule(&messages.LifecycleRule{Prefix: llm, KeepReleases: 1, AbortUploadsAfterSeconds: 3600}))
		steps := []func(area, name string){
			m.open, m.store, m.store, m.free, m.free, m.end, m.share, m.share, m.share, m.join, m.adopt, m.commit,
			func(_, _ string) { m.c = catalog.New(m.ix) },
		}
		for range 200 {
			steps[m.rng.IntN(len(steps))](model.PrivateStaging(llm, m.rng.Uint64N(2)), fmt.Sprint(m.rng.IntN(2)))
			m.check()
		}
		m.mustDo(publishFrom(m.areaWith(llm, 1, "last"), llm, "last"))
		m.published = map[string][]uint64{"last": {1}}
		spare := m.mustDo(createVolume(1, "n-1")).Id
		m.retired(1)
		m.evacuate(1, spare)
		m.check()
		m.pass(2 * time.Hour)
		m.finishInBackground()
		require.Empty(t, m.stagings())
		require.Len(t, m.liveRecords(1, spare), 1)
		require.EqualValues(t, 1, m.usedBytes())
	}
}
