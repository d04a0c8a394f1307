package repository

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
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

// startWithTiers starts a node whose licence has tiers.
func startWithTiers(t *testing.T) *node {
	n := startNode(t)
	text, err := signed.Develop(license.Enterprise, time.Now())
	require.NoError(t, err)
	_, err = n.InstallLicense(t.Context(), []byte(text))
	require.NoError(t, err)
	return n
}

func TestRestore_NamesTheFilesOfABlockedTierAndRestoresTheOthers(t *testing.T) {
	g := newRig(t, startWithTiers(t))
	for path, tier := range map[string]model.Tier{"/a": 2, "/m": 1, "/z": 2} {
		_, err := g.node.Put(t.Context(), path, tiercel.BytesSource([]byte(path)), tiercel.PutOptions{Tier: tier})
		require.NoError(t, err)
	}
	g.node.publish("/models/", "v1", files{"weights": "released"}) // its files are in a later batch
	want := g.saved[g.save(nil)]

	g.node, g.full = startWithTiers(t), 1
	done, err := g.restore(RestoreOptions{})
	require.NoError(t, err)
	assert.Equal(t, files{"a": "/a", "z": "/z"}, g.node.files("/"))
	assert.EqualValues(t, 4, done.Failed, "two files, and the release with its file: %v", g.notes)
	assert.Contains(t, g.takeNotes(), "default:/m is not restored: the cluster has not accepted writes of tier 1")
	assert.EqualValues(t, 1, g.rejectedCalls.Load(), "the run waits for a tier only once")

	g.full = 0
	done, err = g.restore(RestoreOptions{})
	require.NoError(t, err)
	assert.Zero(t, done.Failed, g.notes)
	assert.Equal(t, want, g.node.files("/"))
}
