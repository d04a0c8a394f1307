package release

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDeepestDenied_IsTheInnermostDeniedDirectory(t *testing.T) {
	assert.Equal(t, inner, DeepestDenied(inner, func(string) bool { return true }))
	assert.Equal(t, outer, DeepestDenied(inner, func(dir string) bool { return dir != inner }))
	assert.Empty(t, DeepestDenied(inner, func(dir string) bool { return dir == "/" }))
}

func TestSetAuthor_KeepsTheAuthorWithMoreRightsOnlyWhileTheReleaseHasTheRef(t *testing.T) {
	for name, c := range map[string]struct {
		tags                []string
		first, second, want string
	}{
		"the release has lost the tag":       {nil, outer, inner, inner},
		"the second author has fewer rights": {[]string{"t"}, outer, inner, outer},
		"the second author has more rights":  {[]string{"t"}, inner, outer, outer},
	} {
		r := &rel{Directory: inner, Name: "a", Tags: c.tags}
		Restrict(r, c.first, "t")
		SetAuthor(r, "t", c.second)
		assert.Equal(t, c.want, Undeletable(r, "t"), name)
	}
}

func TestRecord_StoresRestrictionsOnlyForItsRestrictedRefs(t *testing.T) {
	r := &rel{Directory: inner, Name: "a", Tags: []string{"t"}}
	Restrict(r, "", "a")
	assert.Nil(t, Record(r).Undeletable)
	Restrict(r, outer, "t", "ended")
	assert.Equal(t, map[string]uint32{"t": uint32(len(outer))}, Record(r).Undeletable)
}
