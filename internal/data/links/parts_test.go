package links

import (
	"bytes"
	"context"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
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
	c := &composer{}
	row := &messages.FileRow{SizeBytes: uint64(len(content)), Crc32C: crc32.Checksum(content, castagnoli)}
	u := New(Config{Cluster: c, Env: sequential{}}).upload(&messages.LinkRef{},
		&messages.LinkEntry{Path: "/f", Row: row, Stamp: &messages.LinkStamp{}})
	var chain []*messages.ListedFile
	for part := range slices.Chunk(content, 7) {
		row := &messages.FileRow{SizeBytes: uint64(len(part)), Crc32C: crc32.Checksum(part, castagnoli)}
		chain = append(chain, &messages.ListedFile{Path: u.part(uint64(7*len(chain)), 0, 0).Part.Part, Row: row})
	}
	joined, err := u.choose(t.Context(), chain)
	require.NoError(t, err)
	require.Len(t, joined, len(chain)/model.MaxRemovedParts+1)
	for i, step := range slices.Collect(slices.Chunk(content, 7*model.MaxRemovedParts)) {
		assert.Equal(t, crc32.Checksum(step, castagnoli), c.commands[i].File.Crc32C)
		assert.Equal(t, c.commands[i].File.Part.Part, joined[i].Path)
		assert.EqualValues(t, i+1, joined[i].Row.Version)
	}
}
