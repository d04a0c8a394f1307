package httpapi

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// 'make fixtures' writes the document of a release.
func TestOpenAPI_IsCompatibleWithEachRelease(t *testing.T) {
	current, err := os.ReadFile("openapi.json")
	require.NoError(t, err)
	released, _ := filepath.Glob("testdata/released/*.json.gz")
	require.NotEmpty(t, released, "run 'make fixtures'")
	for _, name := range released {
		file, err := os.Open(name)
		require.NoError(t, err)
		unpacked, err := gzip.NewReader(file)
		require.NoError(t, err)
		old, err := io.ReadAll(unpacked)
		require.NoError(t, err)
		require.NoError(t, file.Close())
		for _, change := range incompatibleChanges(t, string(old), string(current)) {
			t.Errorf("%s: %s", name, change)
		}
	}
}

func TestOpenAPI_EachIncompatibleChangeIsFound(t *testing.T) {
	const old = `{"paths":{"/a":{"parameters":[{"in":"query","name":"q","schema":{"type":"string"}}],"put":{
		"requestBody":{"content":{"in/json":{"schema":{"required":[],"properties":{"mode":{"enum":["x","y"]}}}}}},
		"responses":{"200":{"$ref":"#/shared/OK"}}}}},
		"shared":{"OK":{"headers":{"ETag":{}},"content":{"out/json":{"schema":{"$ref":"#/shared/Tree"}}}},
		"Tree":{"allOf":[{"required":["size"]}],"properties":{"size":{"type":"integer"},"state":{"enum":["a","b"]},
		"more":{"items":{"oneOf":[{"$ref":"#/shared/Tree"},{"additionalProperties":{"type":"boolean"}}]}}}}}}`
	for _, c := range []struct{ from, to, want string }{
		{`"put"`, `"post"`, "removed: put /a"},
		{`"q"`, `"r"`, "removed: put /a query q"},
		{`"200"`, `"201"`, "removed: put /a 200"},
		{`in/json`, `in/xml`, "removed: put /a body in/json"},
		{`out/json`, `out/xml`, "removed: put /a 200 out/json"},
		{`ETag`, `Age`, "removed: put /a 200 header ETag"},
		{`"mode"`, `"kind"`, "removed: put /a body in/json .mode"},
		{`"state"`, `"phase"`, "removed: put /a 200 out/json .state"},
		{`"string"`, `"integer"`, "removed: put /a query q type [string]"},
		{`"integer"`, `["null","integer"]`, "removed: put /a 200 out/json .size type [integer]"},
		{`boolean`, `number`, "removed: put /a 200 out/json .more items oneOf 1 additionalProperties type [boolean]"},
		{`["size"]`, `[]`, "removed: put /a 200 out/json requires size"},
		{`"x",`, ``, "removed: put /a body in/json .mode enum x"},
		{`"type":"string"`, `"type":"string","enum":["x"]`, "added: put /a query q enum"},
		{`"q"`, `"q","required":true`, "added: put /a requires query q"},
		{`"parameters":[`, `"parameters":[{"in":"path","name":"p","required":true},`, "added: put /a requires path p"},
		{`"requestBody":{`, `"requestBody":{"required":true,`, "added: put /a requires body"},
		{`[]`, `["mode"]`, "added: put /a body in/json requires mode"},

		{`"put"`, `"get":{"parameters":[{"in":"query","name":"n","required":true}]},"put"`, ""},
		{`"put":{`, `"put":{"parameters":[{"in":"header","name":"H"}],`, ""},
		{`"mode"`, `"optional":{"required":["inner"]},"mode"`, ""},
		{`"x"`, `"x","z"`, ""},
		{`"enum":["x","y"]`, ``, ""},
		{`"200"`, `"404":{},"200"`, ""},
		{`["size"]`, `["size","state"]`, ""},
		{`"a",`, ``, ""},
		{`Tree`, `Renamed`, ""},
	} {
		require.Contains(t, old, c.from)
		changes := incompatibleChanges(t, old, strings.ReplaceAll(old, c.from, c.to))
		assert.Equal(t, c.want, strings.Join(changes, "\n"), "%s becomes %s", c.from, c.to)
	}
}

// incompatibleChanges returns the changes between two OpenAPI documents that can break a client of the first.
func incompatibleChanges(t *testing.T, before, after string) (changes []string) {
	old, current := flattenAPI(t, before), flattenAPI(t, after)
	for fact, parent := range old.promises {
		if !current.has(fact) && current.has(parent) {
			changes = append(changes, "removed: "+fact)
		}
	}
	for fact, parent := range current.demands {
		if !old.has(fact) && old.has(parent) {
			changes = append(changes, "added: "+fact)
		}
	}
	slices.Sort(changes)
	return changes
}

// apiFacts is a flattened document. It maps each fact to its parent, without which the fact is not compared.
type apiFacts struct {
	document any
	promises map[string]string // clients may rely on them, so none may be removed
	demands  map[string]string // clients must meet them, so none may be added
}

func (f *apiFacts) has(fact string) bool {
	_, promised := f.promises[fact]
	_, demanded := f.demands[fact]
	return promised || demanded || fact == ""
}

// promise adds a fact below a parent, and returns it.
func (f *apiFacts) promise(parent string, words ...any) string {
	fact := strings.TrimSpace(parent + " " + fmt.Sprintln(words...))
	f.promises[fact] = parent
	return fact
}

// object returns a JSON object, or the one to which it refers. It returns nil for other values.
func (f *apiFacts) object(value any) map[string]any {
	o, _ := value.(map[string]any)
	if ref, ok := o["$ref"].(string); ok {
		value = f.document
		for _, name := range strings.Split(ref, "/")[1:] {
			value = f.object(value)[name]
		}
		return f.object(value)
	}
	return o
}

// jsonItems returns the items of an array, or else the value itself if there is one.
func jsonItems(value any) []any {
	if items, ok := value.([]any); ok || value == nil {
		return items
	}
	return []any{value}
}

func flattenAPI(t *testing.T, text string) *apiFacts {
	f := &apiFacts{promises: map[string]string{}, demands: map[string]string{}}
	require.NoError(t, json.Unmarshal([]byte(text), &f.document))
	for path, item := range f.object(f.object(f.document)["paths"]) {
		for method, operation := range f.object(item) {
			if op := f.object(operation); op != nil {
				f.operation(f.promise("", method, path), op, jsonItems(f.object(item)["parameters"]))
			}
		}
	}
	return f
}

func (f *apiFacts) operation(at string, op map[string]any, shared []any) {
	input := func(name string, o map[string]any) {
		f.message(f.promise(at, name), o, true)
		if o["required"] == true {
			f.demands[at+" requires "+name] = at
		}
	}
	for _, parameter := range slices.Concat(shared, jsonItems(op["parameters"])) {
		p := f.object(parameter)
		input(fmt.Sprint(p["in"], " ", p["name"]), p)
	}
	if body := f.object(op["requestBody"]); body != nil {
		input("body", body)
	}
	for status, response := range f.object(op["responses"]) {
		f.message(f.promise(at, status), f.object(response), false)
	}
}

// message flattens a parameter, a body, a response, a header or a media type.
func (f *apiFacts) message(at string, o map[string]any, request bool) {
	f.schema(at, o["schema"], request, nil)
	for name, header := range f.object(o["headers"]) {
		f.message(f.promise(at, "header", name), f.object(header), request)
	}
	for name, media := range f.object(o["content"]) {
		f.message(f.promise(at, name), f.object(media), request)
	}
}

// schema flattens a schema. within has the references that lead to it, and ends a recursion.
func (f *apiFacts) schema(at string, value any, request bool, within []any) {
	if o, _ := value.(map[string]any); o["$ref"] != nil {
		if slices.Contains(within, o["$ref"]) {
			return
		}
		within = append(slices.Clip(within), o["$ref"])
	}
	s := f.object(value)
	if types := jsonItems(s["type"]); types != nil {
		f.promise(at, "type", slices.SortedFunc(slices.Values(types), func(a, b any) int {
			return strings.Compare(a.(string), b.(string))
		}))
	}
	for _, name := range jsonItems(s["required"]) {
		if request {
			f.demands[fmt.Sprint(at, " requires ", name)] = at
		} else {
			f.promise(at, "requires", name)
		}
	}
	if request {
		for _, allowed := range slices.Concat(jsonItems(s["enum"]), jsonItems(s["const"])) {
			f.demands[at+" enum"] = at
			f.promise(at+" enum", allowed)
		}
	}
	for name, property := range f.object(s["properties"]) {
		f.schema(f.promise(at, "."+name), property, request, within)
	}
	for _, key := range []string{"items", "additionalProperties"} {
		if f.object(s[key]) != nil {
			f.schema(f.promise(at, key), s[key], request, within)
		}
	}
	for _, part := range jsonItems(s["allOf"]) {
		f.schema(at, part, request, within)
	}
	for i, variant := range slices.Concat(jsonItems(s["oneOf"]), jsonItems(s["anyOf"])) {
		f.schema(f.promise(at, "oneOf", i), variant, request, within)
	}
}
