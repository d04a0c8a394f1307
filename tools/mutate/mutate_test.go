package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInstrument_DisablesEachOperandAndEachConditionThatIsNoErrorCheck(t *testing.T) {
	path := filepath.Join(t.TempDir(), "p.go")
	require.NoError(t, os.WriteFile(path, []byte(`package p
const c = true || false
func f() {
	if a && (b || c) {}
	if err != nil {}
	switch { case d: }
}`), 0o600))
	mutants, _, err := findMutants(path)
	require.NoError(t, err)
	var changes []string
	for _, m := range mutants {
		changes = append(changes, strings.TrimPrefix(m.String(), path))
	}
	assert.Equal(t, []string{
		":4: f: a && (b || c) -> false", ":4: f: a -> true", ":4: f: b || c -> true", ":4: f: b -> false",
		":4: f: c -> false", ":6: f: d -> false",
	}, changes)

	source, err := instrument(path, mutants[:2], 7)
	require.NoError(t, err)
	assert.Contains(t, source, "if ((((a) || mutantActive(8)) && (b || c)) && !mutantActive(7)) {}")
}

func TestClassify_ABusyMachineKillsNoMutant(t *testing.T) {
	for name, c := range map[string]struct {
		exitCode int
		output   string
		looped   bool
		want     outcome
	}{
		"the tests pass":             {0, "PASS", false, survived},
		"a test fails":               {1, "--- FAIL: TestA", false, killed},
		"a test panics":              {2, "panic: runtime error", false, killed},
		"a test loops":               {-1, "", true, killed},
		"a test is blocked, or slow": {2, "panic: test timed out after 1m0s", false, undecided},
		"a signal stops it":          {-1, "", false, undecided},
	} {
		assert.Equal(t, c.want, classify(c.exitCode, c.output, c.looped), name)
	}
}

func TestKey_IgnoresTheLineSpacesAndParentheses(t *testing.T) {
	assert.Equal(t, key("p.go: f: a&&b || c -> true"), key("p.go:12: f: (a && b) || c -> true\n"))
	assert.NotEqual(t, key("p.go: f: a -> true"), key("p.go: g: a -> true"))
}

func TestEquivalentList_NamesOnlyMutantsThatExist(t *testing.T) {
	t.Chdir("../..")
	for entry, listed := range countKeys(equivalentList) {
		path, _, _ := strings.Cut(entry, ":")
		mutants, _, err := findMutants(path)
		require.NoError(t, err)
		found := 0
		for _, m := range mutants {
			if key(m.String()) == entry {
				found++
			}
		}
		assert.GreaterOrEqual(t, found, listed, "update or remove %s in tools/mutate/equivalent.txt", entry)
	}
}
