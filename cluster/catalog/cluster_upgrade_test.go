package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

func raiseVersion(version uint32) *messages.Command {
	return &messages.Command{
		Kind: &messages.Command_RaiseVersion{RaiseVersion: &messages.RaiseVersion{Version: version}},
	}
}

// nextVersion is a synthetic cluster version after the newest.
const nextVersion = upgrade.Newest + 1

func knowing(node string, version, start uint64) *messages.Command {
	return register(node, func(w *messages.WorkerRow) { w.MaxClusterVersion, w.Incarnation = version, start })
}

func TestRaiseVersion_WaitsForEachNodeAndHasNoWayBack(t *testing.T) {
	r := emptyRig(t)
	r.c = catalog.NewAs(r.ix, nextVersion)
	r.mustDo(bootstrap())
	r.refuses(model.CodeNotFound, raiseVersion(nextVersion))
	r.mustDo(knowing("new", nextVersion, 1))
	r.mustDo(knowing("older", upgrade.Newest, 1))
	assert.Contains(t, r.refuses(model.CodeConflict, raiseVersion(nextVersion)).Message, "older")
	r.mustDo(knowing("older", nextVersion, 2))
	assert.True(t, r.mustDo(raiseVersion(nextVersion)).Created)
	finalizedAt := r.index

	assert.False(t, r.mustDo(raiseVersion(upgrade.Newest)).Created)
	assert.EqualValues(t, nextVersion, r.c.Cluster().ClusterVersion)
	assert.Equal(t, finalizedAt, r.c.Cluster().FinalizedAt)
	r.refuses(model.CodeConflict, knowing("older", upgrade.Newest, 3))
	assert.ErrorContains(t, catalog.New(r.ix).Err(), "upgrade this node")
}

func TestApply_StopsAtAnEntryWhoseRulesWereDeleted(t *testing.T) {
	r := newRig(t)
	old := proto.CloneOf(r.c.Cluster())
	old.ClusterVersion = model.OldestRules - 1
	r.ix.Set("c", encode(t, old))
	r.c = catalog.New(r.ix)
	require.NoError(t, r.c.Err(), "its rows are still readable")
	before := r.rows()
	_, err := r.c.Apply(r.index+1, setQuota("acme", 1))
	assert.ErrorContains(t, err, "Run the previous release")
	assert.Equal(t, before, r.rows())
}

func TestRaiseVersion_StopsAProgramThatDoesNotKnowIt(t *testing.T) {
	r := newRig(t)
	r.mustDo(knowing("n-1", nextVersion, 1))
	_, err := r.c.Apply(r.index+1, raiseVersion(nextVersion))
	require.ErrorContains(t, err, "upgrade this node")
}
