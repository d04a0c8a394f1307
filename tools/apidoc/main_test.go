package main

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/settings"
)

func TestGenerate_TheFilesAreAsTheMessagesDeclareThem(t *testing.T) {
	old, err := os.ReadFile("../../" + document)
	require.NoError(t, err)
	files, err := generate(old, settings.All())
	require.NoError(t, err)
	for name, want := range files {
		content, err := os.ReadFile("../../" + name)
		require.NoError(t, err)
		assert.True(t, string(want) == string(content), "%s is out of date: run make proto", name)
	}

	more := append(slices.Clone(settings.All()), settings.Setting{
		Key: "disk.new", Kind: settings.Share, About: "A new one.",
	})
	files, err = generate(old, more)
	require.NoError(t, err)
	assert.Contains(t, string(files[document]), "A new one.")
	assert.False(t, string(old) == string(files[document]), "a setting that is missing is seen")
}
