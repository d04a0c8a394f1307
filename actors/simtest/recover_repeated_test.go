package simtest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/recovery"
)

func TestStory_ALostPutIsFoundThoughItsPathHasTheSameSizeAndCRC(t *testing.T) {
	p := newClusterProbe(t, 960, 3)
	for path, value := range map[string]string{
		"/models/same": "same", "/models/other": "before", "/models/away": "away",
	} {
		require.Nil(t, p.put(path, value, nil).Error)
	}
	p.move("/models/away", "/models/there")
	p.journaled()
	// From here on nothing is journaled.
	for path, value := range map[string]string{
		"/models/same": "same", "/models/other": "after", "/models/away": "away",
	} {
		require.Nil(t, p.put(path, value, nil).Error)
	}
	p.story.loseTheLog(t, false)
	_, err := recovery.Recover(p.story.recoverOptions(p.story.hosts[0], true))
	require.NoError(t, err)
	p.comeBack(p.story.hosts[0])
	var found []string
	for _, path := range p.lostAndFound() {
		original, _, _ := strings.Cut(strings.TrimPrefix(path, "/lost+found/2"), "~")
		found = append(found, original)
	}
	assert.ElementsMatch(t, []string{"/models/same", "/models/other", "/models/away"}, found)
	assert.Equal(t, "same", p.value("/models/same"))
	assert.Equal(t, "away", p.value("/models/there"))
}
