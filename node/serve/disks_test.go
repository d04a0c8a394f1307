package serve

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/internal/env"
	"tiercel/node/config"
	"tiercel/store/datadir"
)

func TestCreateNewDisks_CreatesNeitherKnownDirectoriesNorParents(t *testing.T) {
	dir := t.TempDir()
	given := []config.Disk{{Path: dir + "/new"}, {Path: dir + "/known"}, {Path: dir + "/typo/a"}}
	_, err := examineDisk(dir + "/new")
	assert.NoError(t, err)
	_, err = examineDisk(dir + "/typo/a")
	assert.Error(t, err)

	createNewDisks(t.Context(), env.Live{}, given, []datadir.Mount{{Path: dir + "/known"}})
	assert.DirExists(t, dir+"/new")
	assert.NoDirExists(t, dir+"/known")
	assert.NoDirExists(t, dir+"/typo")
}
