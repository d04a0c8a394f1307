package mirroring

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAllowList_MatchesWholeNamesOfOneKind(t *testing.T) {
	list := AllowList{"Qwen/*", "datasets/a/c4*", "gpt2", "datasets/squad"}
	for repo, allowed := range map[Repo]bool{
		{"models", "Qwen/x"}: true, {"datasets", "a/c4-en"}: true, {"models", "gpt2"}: true,
		{"datasets", "Qwen/x"}: false, {"models", "Qwen"}: false, {"models", "Qwen2/x"}: false,
		{"models", "Qwen/.."}: false, {"models", "Qwen/x?y"}: false, {"models", "datasets/squad"}: false,
	} {
		assert.Equal(t, allowed, list.Allows(repo), repo)
	}
	for _, pattern := range list {
		assert.True(t, ValidPattern(pattern), pattern)
	}
	for pattern := range strings.FieldsSeq("* */* a*/b datasets/* datasets/*/a a/[b a/b/c") {
		assert.False(t, ValidPattern(pattern), pattern)
	}
}

func TestForward_EndsLoopsAndLongChains(t *testing.T) {
	for via, want := range map[string]bool{
		"": true, "1111,2222,3333": true, "1111,2222,3333,4444": false, "1111,abcd": false, "token": false,
	} {
		_, ok := Forward(via, "abcd")
		assert.Equal(t, want, ok, via)
	}
}
