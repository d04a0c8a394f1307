package planted

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const header = "what: w\nrule: r\npackage: ./p\nrun: Test\n"

const edit = "--- file p/a.go\n--- old\n\told\n--- new\n--- end\n"

func TestParse_ReadsHeaderAndEdits(t *testing.T) {
	bug, err := Parse("name", `what: acknowledges before fsync
rule: invariant 1
package: ./actors/simtest
run: TestSeeds/durability$
env: TIERCEL_SEEDS=1 TIERCEL_LOG=1
seeds: 200
expect: lost .* write
timeout: 30s

--- file actors/disk/volume.go
--- old
	sync()

	reply()
--- new
	reply()
	sync()
--- end

--- file store/volume.go
--- old
	check()
--- new
--- end
`)
	require.NoError(t, err)
	assert.Equal(t, "lost .* write", bug.Expect.String())
	bug.Expect = nil
	assert.Equal(t, Bug{
		Name: "name", What: "acknowledges before fsync", Rule: "invariant 1", Package: "./actors/simtest",
		Run: "TestSeeds/durability$", Env: []string{"TIERCEL_SEEDS=1", "TIERCEL_LOG=1"}, Seeds: 200,
		Timeout: 30 * time.Second,
		Edits: []Edit{
			{File: "actors/disk/volume.go", Old: "\tsync()\n\n\treply()", New: "\treply()\n\tsync()"},
			{File: "store/volume.go", Old: "\tcheck()", New: ""},
		},
	}, bug)
}

func TestParse_RefusesWhatItDoesNotUnderstand(t *testing.T) {
	_, err := Parse("good", header+edit)
	require.NoError(t, err)
	for _, c := range []struct{ name, text, problem string }{
		{"no edits", header, "no edits"},
		{"no header", edit, "the header needs"},
		{"an unknown header", "who: me\n" + header + edit, `unknown header "who"`},
		{"a header without a value", "env:\n" + header + edit, "key: value"},
		{"a bad pattern", header + "expect: (\n" + edit, "missing closing"},
		{"a bad timeout", header + "timeout: soon\n" + edit, "invalid duration"},
		{"no seeds", header + "seeds: 0\n" + edit, "at least 1"},
		{"a bad environment", header + "env: SEEDS\n" + edit, "NAME=value"},
		{"many packages", "package: ./...\n" + "what: w\nrule: r\nrun: T\n" + edit, "one package"},
		{"an edit without an end", header + "--- file a.go\n--- old\nx\n--- new\ny\n", "no --- end"},
		{"sections out of order", header + "--- file a.go\n--- new\n", "--- new where --- old belongs"},
		{"an edit of nothing", header + "--- file a.go\n--- old\n--- new\ny\n--- end\n", "changes nothing"},
		{"an edit that changes nothing", header + "--- file a.go\n--- old\nx\n--- new\nx\n--- end\n",
			"changes nothing"},
		{"a file outside the module", header + "--- file ../a.go\n", "inside the module"},
		{"text between edits", header + edit + "text\n" + edit, "unexpected text"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Parse("bad", c.text)
			require.ErrorContains(t, err, c.problem)
		})
	}
}
