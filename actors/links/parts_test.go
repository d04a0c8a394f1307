package links

import (
	"bytes"
	"context"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// composer records the commands that join parts.
type composer struct {
	Cluster
	commands []*messages.ComposeFile
}

func (c *composer) Compose(_ context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	c.commands = append(c.commands, m)
	return &messages.CommandResult{Version: uint64(len(c.commands))}, nil
}

func TestCompose_JoinsManyPartsInStepsWithTheRightChecksums(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789"), partsPerCompose)
	u := newUpload(&messages.LinkRef{}, &messages.LinkEntry{
		Path: "/f", Row: &messages.FileRow{}, Stamp: &messages.LinkStamp{},
	})
	var chain []*messages.ListedFile
	for part := range slices.Chunk(content, 7) {
		row := &messages.FileRow{SizeBytes: uint64(len(part)), Crc32C: crc32.Checksum(part, castagnoli)}
		chain = append(chain, &messages.ListedFile{Path: u.part(uint64(7*len(chain)), 0, 0).Path, Row: row})
	}
	c := &composer{}
	require.NoError(t, New(Config{Cluster: c}).compose(t.Context(), u, chain))
	require.Len(t, c.commands, 3)
	whole := c.commands[2]
	for i, step := range slices.Collect(slices.Chunk(content, 7*partsPerCompose)) {
		assert.Equal(t, crc32.Checksum(step, castagnoli), c.commands[i].File.Crc32C)
		assert.Equal(t, c.commands[i].File.Path, whole.Directory+"/"+whole.Parts[i].Name)
		assert.EqualValues(t, i+1, whole.Parts[i].Version)
	}
}
