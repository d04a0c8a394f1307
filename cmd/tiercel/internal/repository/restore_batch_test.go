package repository

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestRestore_OvertakenAtEveryStepByAnEqualOneSucceeds(t *testing.T) {
	base, runs := newRig(t, startNode(t)), 0
	base.node.publish("/m/", "v1", files{"weights": "released"})
	want := base.saved[base.save(files{"a": "small", "large": strings.Repeat("seven b", model.MaxExtentBytes/7+1)})]
	everyStep(t, "restore within restore", func(t *testing.T, next func(string) int64) {
		runs++
		g, o := base.fork(t), RestoreOptions{Scope: defaultScope, Into: fmt.Sprint("/run", runs)}
		var faster Restored
		slower, err := g.with(func(op string, do func() error) error {
			if strings.HasSuffix(op, "backup-calls") && next(op) == 0 {
				var err error
				faster, err = g.restore(o)
				assert.NoError(t, err)
			}
			return do()
		}).restore(o)
		require.NoError(t, err)
		assert.Empty(t, g.notes)
		assert.True(t, maps.Equal(want, g.node.files(o.Into+"/")))
		assert.EqualValues(t, len(want)+1, slower.Files+slower.Unchanged, "each file is counted once")
		assert.EqualValues(t, len(want)+1, slower.Files+faster.Files, "each file is restored once")
	})
}
