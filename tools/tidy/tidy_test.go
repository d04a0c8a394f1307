package tidy

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTree_KeepsTheRulesOfTheHouse is the architecture test.
func TestTree_KeepsTheRulesOfTheHouse(t *testing.T) {
	tree, err := Load("../..")
	require.NoError(t, err)
	require.Greater(t, len(tree.files), 20, "the walk found the source")

	violations := Check(tree)
	if len(violations) == 0 {
		return
	}
	var report strings.Builder
	for _, v := range violations {
		report.WriteString(v.String() + "\n")
	}
	t.Fatalf("%d places break the rules of the house (tools/tidy):\n%s", len(violations), report.String())
}

func TestUpwardImports_AreUsedAndDocumented(t *testing.T) {
	tree, err := Load("../..")
	require.NoError(t, err)
	text, err := os.ReadFile("../../ARCHITECTURE.md")
	require.NoError(t, err)
	for _, u := range upward {
		used := false
		for _, f := range tree.files {
			for _, target := range f.imports {
				used = used || (matches(f.dir, u.from) && matches(target, module+"/"+u.to))
			}
		}
		require.True(t, used, "%s no longer imports %s", u.from, u.to)
		require.NotEmpty(t, u.reason)
		require.Regexp(t, "`"+strings.TrimSuffix(u.from, "/.")+"`.*\\| `"+u.to, string(text))
	}
}
