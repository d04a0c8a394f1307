package planted

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEachInvariantHasAPlantedBug(t *testing.T) {
	bugs, err := LoadDir("testdata")
	require.NoError(t, err)
	design, err := os.ReadFile("../../docs/design.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(design), "\n## Invariants\n")
	rows := regexp.MustCompile(`(?m)^\| (\d+) \|`).FindAllStringSubmatch(table, -1)
	require.NotEmpty(t, rows)
	for _, row := range rows {
		named := regexp.MustCompile(`\binvariant ` + row[1] + `\b`)
		assert.True(t, slices.ContainsFunc(bugs, func(b Bug) bool { return named.MatchString(b.Rule) }),
			"no planted bug has \"invariant %s\" in its rule", row[1])
	}
}

// A checker is a file of the simulator that has "check_" in its name and contains no tests.
func TestEachCheckerHasAPlantedBug(t *testing.T) {
	bugs, err := LoadDir("testdata")
	require.NoError(t, err)
	files, err := filepath.Glob("../../actors/simtest/*check_*.go")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		if strings.Contains(string(source), "\nfunc Test") {
			continue
		}
		literals := regexp.MustCompile(`"(\\.|[^"\n])*"`).FindAllString(string(source), -1)
		texts := regexp.MustCompile(`%[+#\d.]*[a-z]`).ReplaceAllString(strings.Join(literals, "\n"), "1")
		assert.True(t, slices.ContainsFunc(bugs, func(b Bug) bool {
			return b.Package == "./actors/simtest" && (expectsOnly(b, texts) || "../../"+b.Edits[0].File == file)
		}), "no planted bug expects a message of %s, and of no other checker", filepath.Base(file))
	}
}

// expectsOnly reports whether every alternative of a bug's expected output occurs in texts.
func expectsOnly(b Bug, texts string) bool {
	if b.Expect == nil {
		return false
	}
	for alternative := range strings.SplitSeq(b.Expect.String(), "|") {
		if found, err := regexp.MatchString(alternative, texts); err != nil || !found {
			return false
		}
	}
	return true
}
