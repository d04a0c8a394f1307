package model

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestFormat_AcceptsExactlyTheRangesThatOverlap(t *testing.T) {
	f := Format{"link", 32, 34}
	assert.Equal(t, "32-34", f.Range())
	for text, want := range map[string]string{
		"32": "", "34": "", "30-32": "", "34-40": "", "30-40": "",
		"35":    "has link format 35, but this program supports 32-34; nothing was changed. Upgrade this program",
		"35-36": "link format 35-36",
		"30-31": "intermediate release",
		"28":    "development build",
		"":      "unknown", "34-32": "unknown", "32-": "unknown", "32-33-34": "unknown", "4294967328": "unknown",
	} {
		err := f.CheckRange("link", "the peer", text)
		if want == "" {
			assert.NoError(t, err, text)
			continue
		}
		assert.ErrorContains(t, err, want, text)
		assert.Equal(t, ReasonFormat, ReasonOf(err), text)
	}
	assert.NoError(t, f.Check("read", "the file", 33))
	assert.Error(t, f.Check("read", "the file", 31))
}
