package card

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
)

// release implements Files. The content "hangs" fails after a minute.
type release map[string]string

func (r release) Root(context.Context) ([]string, error) { return slices.Sorted(maps.Keys(r)), nil }

func (r release) Open(_ context.Context, name string) (*io.SectionReader, error) {
	content, found := r[name]
	if content == "hangs" {
		<-time.After(time.Minute)
		return nil, errors.New("no answer")
	}
	if !found {
		return nil, nil
	}
	return io.NewSectionReader(strings.NewReader(content), 0, int64(len(content))), nil
}

func anyFile(string) bool { return true }

func (r release) metadata(t *testing.T) Metadata {
	var parts []part
	for _, step := range modelSteps {
		parts = append(parts, read(t.Context(), r, anyTime, step))
	}
	return merge(parts, anyFile)
}

func withLength(header string) string {
	return string(binary.LittleEndian.AppendUint64(nil, uint64(len(header)))) + header
}

func tensor(dtype, shape string) string {
	return withLength(fmt.Sprintf(`{"__metadata__":{"a":"b"},"w":{"dtype":%q,"shape":[%s]}}  `, dtype, shape))
}

const (
	llama     = "{\"model_type\": \"llama\", \"limit\": Infinity,\n\"architectures\": [\"LlamaForCausalLM\"]}"
	indexName = "model.safetensors.index.json"
	twoShards = `{"metadata":{},"weight_map":{"a":"1.safetensors","b":"2.safetensors","c":"2.safetensors"}}`
)

func TestMetadata_HasTheFormOfThePublicHub(t *testing.T) {
	got, err := json.Marshal(release{
		"README.md": block("license: mit\nbase_model: o/b\npipeline_tag: summarization"), "config.json": llama,
		"tokenizer_config.json": `{"eos_token":"e","other":1}`, indexName: twoShards,
		"1.safetensors": tensor("BF16", "2,3"), "2.safetensors": tensor("F32", ""),
		"consolidated.safetensors": tensor("BF16", "7"),
	}.metadata(t))
	require.NoError(t, err)
	assert.JSONEq(t, `{"pipeline_tag":"summarization","library_name":"transformers",
		"tags":["transformers","summarization","license:mit","base_model:o/b","base_model:finetune:o/b",
			"safetensors","llama"],
		"cardData":{"license":"mit","base_model":"o/b","pipeline_tag":"summarization"},
		"config":{"model_type":"llama","architectures":["LlamaForCausalLM"],"tokenizer_config":{"eos_token":"e"}},
		"transformersInfo":{"auto_model":"AutoModelForCausalLM","pipeline_tag":"text-generation"},
		"safetensors":{"parameters":{"BF16":6,"F32":1},"total":7}}`, string(got))
}

func TestMetadata_ABrokenFileHidesOnlyItsOwnPart(t *testing.T) {
	for i, r := range []release{
		{"README.md": block("a: [")},
		{"tokenizer_config.json": `{"eos_token":`},
		{"w.safetensors": "short"},
		{"w.safetensors": strings.Repeat("\xff", 16)},
		{"w.safetensors": tensor("F32", "-1")},
		{"w.safetensors": tensor("F32", "4294967296,4294967296")},
		{"w.safetensors": tensor("<b>", "1")},
		{"w.safetensors": withLength("{}" + strings.Repeat(" ", maxHeaderBytes))},
		{indexName: twoShards, "1.safetensors": tensor("F32", "1")},
		{indexName: `{"weight_map":{"a":"../x"}}`, "../x": tensor("F32", "1")},
	} {
		r["config.json"] = llama
		m := r.metadata(t)
		assert.Len(t, m.Problems, 1, i)
		assert.Nil(t, m.Weights, i)
		assert.False(t, m.Incomplete, i)
		assert.Equal(t, "text-generation", m.Task, i)
	}
}

func TestMetadata_LacksWhatWouldMakeTheClientFail(t *testing.T) {
	m := release{
		"README.md":   block("self: 1\nignore_metadata_errors: 1\ntags: 1\nmodel-index: [{results: [{source: x}]}]"),
		"config.json": `{"auto_map":` + strings.Repeat("[", 2000) + strings.Repeat("]", 2000) + "}",
	}.metadata(t)
	assert.JSONEq(t, `{"tags":[],"model-index":[{"results":[{}]}]}`, string(m.Card))
	assert.Empty(t, m.Config)
}

func FuzzMetadata(f *testing.F) {
	for _, seed := range []string{block("a: &a [b]\n<<: {tags: *a}"), llama, twoShards, tensor("F32", "1")[8:]} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text += " " // so that it never hangs
		for _, r := range []release{
			{"README.md": text, "config.json": text, indexName: text}, {"w.safetensors": withLength(text)},
		} {
			encoded, err := json.Marshal(r.metadata(t))
			require.NoError(t, err)
			require.NotContains(t, string(encoded), "a parser has failed")
		}
	})
}

func TestCache_AFileThatHangsDelaysRequestsOnceAndIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := NewCache(), time.Now()
		get := func(weights string) Metadata {
			return c.Start(t.Context(), env.Live{}, "", Key{},
				release{"config.json": llama, "w.safetensors": weights}).Wait(anyFile)
		}
		for range 3 {
			m := get("hangs")
			assert.True(t, m.Incomplete)
			assert.Equal(t, "text-generation", m.Task)
		}
		assert.Equal(t, maxWait, time.Since(began))
		<-time.After(time.Minute + retryInterval)
		assert.EqualValues(t, 5, get(tensor("F32", "5")).Weights.Total)
		assert.False(t, get("hangs").Incomplete, "a complete entry is not read again")
	})
}

func TestCache_IsBoundedAndSharedBetweenTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache()
		for i := range 2 * maxQueued {
			c.Start(t.Context(), env.Live{}, "slow", Key{ID: fmt.Sprint("slow", i)}, release{"README.md": "hangs"})
		}
		synctest.Wait()
		assert.Less(t, len(c.entries), maxQueued)
		large := release{"README.md": block("a: &a " + strings.Repeat("x", 20_000) + "\nb: [" +
			strings.Repeat("*a,", 49) + "]")}
		for i := range 40 {
			e := c.Start(t.Context(), env.Live{}, "", Key{ID: fmt.Sprint(i)}, large)
			assert.NotEmpty(t, e.Wait(anyFile).Card)
		}
		assert.InDelta(t, maxCacheBytes-MaxBytes, c.bytes, MaxBytes)
		<-time.After(maxQueued * time.Minute)
	})
}
