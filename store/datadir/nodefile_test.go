package datadir

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

func TestNodeFile_TheChecksumCoversEveryByteAndToleratesNewerFields(t *testing.T) {
	want := NodeFile{NodeID: "n-0123456789abcdef", RaftID: 7, Mounts: []Mount{{Path: "/mnt/a"}}}
	data, err := encodeYAML(nodeFileTitle, struct {
		NodeFile `yaml:",inline"`
		Newer    string `yaml:"field_of_a_newer_program"`
	}{want, "x"})
	require.NoError(t, err)
	got, err := decodeNodeFile(data)
	require.NoError(t, err)
	assert.Equal(t, want, got)

	for i := range data {
		damaged := bytes.Clone(data)
		damaged[i] ^= 1
		_, err := decodeNodeFile(damaged)
		assert.Error(t, err, "byte %d", i)
	}
}

func TestRaiseVersion_NeverLowersIt(t *testing.T) {
	fs, newer := vfs.NewMemFS(1), model.CatalogFormat.Newest+1
	dir, err := Open(fs, rand.Reader, false)
	require.NoError(t, err)
	require.NoError(t, dir.RaiseVersion(newer))
	require.NoError(t, dir.RaiseVersion(model.CatalogFormat.Oldest))
	require.NoError(t, dir.Close())

	_, err = Open(fs, rand.Reader, false)
	assert.ErrorContains(t, err, fmt.Sprint("has catalog format ", newer))
}

func TestSupersede_AbandonsVolumesOnlyAfterATakeoverOfTheNodesOwnGeneration(t *testing.T) {
	n := NodeFile{Generation: 1}
	for i, step := range []struct {
		generation uint64
		fork       string
		abandoned  bool
	}{{2, "", false}, {2, "f-1", false}, {2, "t-1", true}, {2, "", true}, {3, "t-2", false}, {2, "t-1", false}} {
		n.Supersede(step.generation, step.fork)
		assert.Equal(t, step.abandoned, n.Abandoned, "step %d", i)
	}
}
