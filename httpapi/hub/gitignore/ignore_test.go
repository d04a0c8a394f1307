package gitignore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestIgnore_FollowsGit(t *testing.T) {
	for _, c := range []struct{ text, ignored, kept string }{
		{"*.log \r\n#a\n", "a.log d/a.log a.log/f", "a.logs #a"},
		{"/a\nb/c", "a a/f b/c", "d/a d/b/c"},
		{"checkpoint-*/", "checkpoint-1/f d/checkpoint-1/f", "checkpoint-1"},
		{"*.bin\n!keep.bin", "a.bin", "keep.bin d/keep.bin"},
		{"d/\n!d/f", "d/f", "f"},
		{"d/**\n!d/f", "d/g d/e/f", "d d/f"},
		{"a/**/b", "a/b a/x/y/b", "a/x b"},
		{"[!a]?\n\\#x1\n[", "bc #x1", "ac ["},
	} {
		for want, files := range map[bool]string{true: c.ignored, false: c.kept} {
			for file := range strings.FieldsSeq(files) {
				got, err := Parse(c.text).Matches(file)
				assert.NoError(t, err)
				assert.Equal(t, want, got, "%q: %s", c.text, file)
			}
		}
	}
}

func TestIgnore_LimitsItsWork(t *testing.T) {
	ignore, err := Parse(strings.Repeat("b*aaaaaa\n", MaxBytes/9)), error(nil)
	for range 10 {
		_, err = ignore.Matches(strings.Repeat("a", 900))
	}
	assert.ErrorIs(t, err, ErrTooLarge)
}
