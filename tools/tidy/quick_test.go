package tidy

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// quickGraph is the output of go list for .ci/quick: b imports a, and c imports b. Only the tests of d import a, and e
// imports d.
const quickGraph = `tiercel/a fmt |
tiercel/b tiercel/a |
tiercel/c tiercel/b |
tiercel/d | tiercel/a
tiercel/e tiercel/d |
tiercel/actors/simtest tiercel/a |`

// runQuick runs .ci/quick for one changed file. goTest is the shell code that replaces go test.
func runQuick(t *testing.T, file, depth, goTest string) (string, error) {
	return runCI(t, map[string]string{
		"git": `[ "$1" != diff ] || echo ` + file,
		"go":  `if [ "$1" = list ]; then echo '` + quickGraph + `'; else ` + goTest + `; fi`,
	}, "BASE=HEAD DEPTH="+depth+" .ci/quick")
}

func TestQuick_TestsWhatAChangeAffects(t *testing.T) {
	for _, c := range []struct{ name, file, depth, want string }{
		{"the package and its direct importers", "a/x.go", "1", "a b d"},
		{"only the package", "a/x.go", "0", "a"},
		{"indirect importers, but not through tests", "a/x.go", "all", "a b c d"},
		{"a test affects no importer", "a/x_test.go", "all", "a"},
		{"test data belongs to the package above", "b/testdata/in/x.txt", "all", "b"},
		{"an embedded file affects importers", "b/static/x.html", "1", "b c"},
		{"a dependency affects all", "go.mod", "1", "a b c d e"},
		{"a document affects no package", "README.md", "all", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, err := runQuick(t, c.file, c.depth, `echo "$@"`)
			require.NoError(t, err, out)
			tested := regexp.MustCompile(`tiercel/\S+`).FindAllString(out, -1)
			assert.Equal(t, c.want, strings.ReplaceAll(strings.Join(tested, " "), "tiercel/", ""))
			assert.Contains(t, out, "./tools/tidy")
		})
	}
}

func TestQuick_FailsIfATestFails(t *testing.T) {
	for _, failing := range []string{"tiercel/b", "./tools/tidy"} {
		out, err := runQuick(t, "a/x.go", "1", `case "$*" in *`+failing+`*) exit 1; esac`)
		assert.Error(t, err, out)
	}
}
