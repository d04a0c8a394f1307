package image

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const mib = 1 << 20

// filesOf returns files with these sizes. Each has its path as the hash of its content.
func filesOf(sizes map[string]uint64) (files []File) {
	for _, path := range slices.Sorted(maps.Keys(sizes)) {
		files = append(files, File{Path: path, SizeBytes: sizes[path], SHA256: []byte(path)})
	}
	return files
}

func shards(n int, size uint64) map[string]uint64 {
	sizes := map[string]uint64{"config.json": 700, "tokenizer.json": 9 * mib}
	for i := range n {
		sizes[fmt.Sprintf("model-%05d.safetensors", i)] = size
	}
	return sizes
}

// headersOf returns the headers of all files of a layer, each followed by content(file).
func headersOf(files []File, layer *messages.ImageLayer, content func(File) []byte) (stream []byte) {
	previous, count := "", uint32(0)
	for _, f := range files {
		if f.Path >= layer.FirstPath && count < layer.Files && ClassOf(f.SizeBytes) == SizeClass(layer.SizeClass) {
			stream = append(AppendHeaders(stream, previous, f.Path, f.SizeBytes), content(f)...)
			previous = f.Path
			count++
		}
	}
	return stream
}

// Clients have pinned these digests. If this test fails, change the code: the file must never be recorded again.
func TestLayout_NeverChanges(t *testing.T) {
	sizes := shards(83, 256*mib)
	for i := range 21 {
		sizes[fmt.Sprint("data/", i%2, "/part-", i)] = mib + uint64(i)
	}
	maps.Copy(sizes, map[string]uint64{
		"empty": 0, "block": 512, "a/b/c": 1, "a/b.c": 2, "a/d": 3, "grüße/模型": 4, "almost-medium": mib - 1,
		"almost-large": 256*mib - 1, "huge/plain": 8<<30 - 1, "huge/pax": 8 << 30,
		strings.Repeat("n", 100): 5, strings.Repeat("n", 101): 6, strings.Repeat("deep/", 197) + "long": 7,
	})
	files := filesOf(sizes)
	row := Plan(files)
	var got strings.Builder
	for _, layer := range row.Layers {
		// The hash of the headers stands for that of the layer, whose other bytes are content and zeros.
		sum := sha256.Sum256(headersOf(files, layer, func(File) []byte { return nil }))
		layer.Digest = Digest(sum[:])
		fmt.Fprintf(&got, "%d %.30s %d %d %s\n", layer.SizeClass, layer.FirstPath, layer.Files, layer.SizeBytes,
			layer.Digest)
	}
	fmt.Fprintln(&got, Documents(row.Layers)[0].Digest)
	for _, d := range Documents(row.Layers[:1]) {
		fmt.Fprintf(&got, "%s %s\n", d.Digest, d.JSON)
	}
	want, err := os.ReadFile("testdata/layout-1")
	require.NoError(t, err)
	assert.Equal(t, string(want), got.String())
}

func TestAppendHeaders_AreReadByAnotherImplementation(t *testing.T) {
	sizes := map[string]uint64{"a/b/c": 1, "a/b.c": 512, "a/d": 0, "grüße/模型": 513, "z": 3}
	// The length of a pax record gains a digit at 100 and at 1,000 bytes.
	for _, n := range []int{85, 86, 87, 88, 89, 90, 91, 100, 101} {
		sizes["é"+strings.Repeat("n", n)] = 1
	}
	for n := range 12 {
		sizes[strings.Repeat(strings.Repeat("d", 244)+"/", 4)+strings.Repeat("f", n+1)] = 1
	}
	files := filesOf(sizes)
	layer := Plan(files).Layers[0]
	stream := append(headersOf(files, layer, func(f File) []byte {
		return append(bytes.Repeat([]byte{'x'}, int(f.SizeBytes)), make([]byte, PaddingBytes(f.SizeBytes))...)
	}), make([]byte, TrailerBytes)...)
	assert.Len(t, stream, int(layer.SizeBytes))
	for _, path := range []string{"BZh9", "BZh9/a"} {
		assert.True(t, bytes.HasPrefix(AppendHeaders(nil, "", path, 1), []byte("@pax")), "a runtime would see bzip2")
	}

	got := map[string]uint64{}
	dirs := map[string]bool{"": true}
	for archive := tar.NewReader(bytes.NewReader(stream)); ; {
		h, err := archive.Next()
		if err == io.EOF {
			break
		}
		require.NoError(t, err)
		assert.True(t, dirs[h.Name[:strings.LastIndexByte(h.Name[:len(h.Name)-1], '/')+1]], "%s has no parent", h.Name)
		if h.Typeflag == tar.TypeDir {
			assert.False(t, dirs[h.Name], "%s comes twice", h.Name)
			assert.EqualValues(t, 0o755, h.Mode)
			dirs[h.Name] = true
			continue
		}
		content, err := io.ReadAll(archive)
		require.NoError(t, err)
		assert.EqualValues(t, 0o644, h.Mode)
		got[h.Name] = uint64(bytes.Count(content, []byte{'x'}))
	}
	assert.Equal(t, sizes, got)

	for _, size := range []uint64{8<<30 - 1, 8 << 30, 5 << 40} {
		h, err := tar.NewReader(bytes.NewReader(AppendHeaders(nil, "", "w", size))).Next()
		require.NoError(t, err)
		assert.EqualValues(t, size, h.Size)
	}
}

func contentsOf(sizes map[string]uint64) (contents []string) {
	for _, layer := range Plan(filesOf(sizes)).Layers {
		contents = append(contents, layer.Content)
	}
	return contents
}

func TestPlan_CoversEachFileOnceWithinTheLimitOfLayers(t *testing.T) {
	for _, c := range []struct {
		shards int
		size   uint64
		layers int
	}{{0, 0, 2}, {5, 10, 2}, {5, mib, 7}, {80, 5 << 30, 82}, {163, 5 << 30, 82}, {98, mib, 100}, {5000, mib, 100}} {
		row := Plan(filesOf(shards(c.shards, c.size)))
		assert.Len(t, row.Layers, c.layers, "%+v", c)
		assert.True(t, row.Valid())
		files := 0
		for _, layer := range row.Layers {
			files += int(layer.Files)
		}
		assert.Equal(t, c.shards+2, files)
	}
}

func TestPlan_ANewConfigurationOrTokenizerKeepsTheLayersOfTheWeights(t *testing.T) {
	before := contentsOf(shards(163, 5<<30))
	sizes := shards(163, 5<<30)
	sizes["config.json"]++
	sizes["README.md"] = 100
	assert.Equal(t, before[:81], contentsOf(sizes)[:81])
	sizes["tokenizer.json"]++
	sizes["index.json"] = 2 * mib
	after := contentsOf(sizes)
	assert.Equal(t, before[:80], after[:80])
	assert.NotContains(t, after, before[80])

	files := filesOf(sizes)
	files[len(files)-2].SHA256 = []byte("other weights of the same size")
	assert.NotEqual(t, after[79], Plan(files).Layers[79].Content)
}

func TestPlan_RejectsFilesThatARuntimeWouldNotShow(t *testing.T) {
	for problem, paths := range map[string][]string{
		"rename a/.wh.b":        {"a/.wh.b"},
		"rename .wh..wh..opq":   {".wh..wh..opq/x"},
		"at most 255 bytes":     {"a/" + strings.Repeat("n", 256) + "/b"},
		"a/b is both a file":    {"a/b", "a/b.c", "a/b/c/d"},
		"an image at most 1000": slices.Collect(maps.Keys(shards(model.MaxImageFiles-1, 1))),
	} {
		sizes := map[string]uint64{}
		for i, path := range paths {
			sizes[path] = uint64(i%2) * mib // the files of a conflict may be in different layers
		}
		row := Plan(filesOf(sizes))
		assert.Contains(t, row.Problem, problem)
		assert.True(t, row.Valid() && row.Finished())
	}
	assert.Empty(t, Plan(filesOf(map[string]uint64{"a.wh.b": 1, "a/.wh": 1, strings.Repeat("n", 255): 1})).Problem)
}

func TestRepository_IsThePathInLowerCase(t *testing.T) {
	for dir, want := range map[string]string{
		"/models/Qwen/Qwen3-0.6B/": "models/qwen/qwen3-0.6b", "/m/a__b/c--d/": "m/a__b/c--d",
		"/m/a b/": "", "/m/_a/": "", "/m/a._b/": "", "/m/\u212a/": "", "/" + strings.Repeat("a", 256) + "/": "",
	} {
		assert.Equal(t, want, Repository(dir), dir)
	}
	for ref, want := range map[string]bool{"v1.0_A-b": true, "_a": true, ".a": false, "-a": false, "lr=3": false} {
		assert.Equal(t, want, IsTag(ref), ref)
	}
}

func TestNextRound_SharesTheJobAmongTenantsAndImages(t *testing.T) {
	now := time.Unix(100, 0)
	readyAt := map[string]time.Time{"a-served": now, "a-earlier": now.Add(-1), "b-failed": now.Add(1)}
	round := func(keys ...string) (got []string) {
		var queue []*messages.PendingImage
		for _, key := range keys {
			queue = append(queue, &messages.PendingImage{Tenant: key[:1], Key: key, RemainingBytes: uint64(len(key))})
		}
		for _, p := range NextRound(queue, func(p *messages.PendingImage) time.Time { return readyAt[p.Key] }, now) {
			got = append(got, p.Key)
		}
		return got
	}
	assert.Equal(t, []string{"a-1", "a-22", "b-4444"}, round("a-333", "a-22", "a-1", "a-served", "b-4444", "b-failed"))
	assert.Equal(t, []string{"a-new-and-large", "a-earlier"}, round("a-served", "a-earlier", "a-new-and-large"))
}
