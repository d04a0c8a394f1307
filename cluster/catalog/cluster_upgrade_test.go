package catalog_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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

// Nodes of version 1 apply the same entries: until all are upgraded, the rules are theirs.
func TestVersion_ARuleChangesWhenTheVersionIsRaised(t *testing.T) {
	r := emptyRig(t)
	first := bootstrap()
	first.GetBootstrap().ClusterVersion = 1
	r.mustDo(first)
	expires := r.c.Cluster().License.ExpiresUnixMs
	wrong, right := expires+time.Hour.Milliseconds(), int64(10)

	r.mustDo(masterStarted("n-1", 3))
	assert.Empty(t, r.c.Cluster().TermStarts)
	r.mustDo(noteTime(wrong))
	r.mustDo(noteTime(right))
	assert.True(t, r.c.Cluster().License.Expired, "version 1 takes nothing back")
	assert.Zero(t, r.c.Cluster().License.LeaptToUnixMs)

	r.refuses(model.CodeNotFound, raiseVersion(2))
	r.mustDo(register("n-1", nil))
	assert.True(t, r.mustDo(raiseVersion(2)).Created)
	assert.False(t, r.mustDo(raiseVersion(1)).Created, "there is no way back")
	assert.EqualValues(t, 2, r.c.Cluster().ClusterVersion)
	assert.Len(t, r.c.Cluster().TermStarts, 1,
		"that of the present master, so that the logs of two nodes can be compared from now on")
	r.mustDo(masterStarted("n-1", 4))
	assert.Len(t, r.c.Cluster().TermStarts, 2)
}

func TestVersion_ACopyOfALostPartOfTheLogIsAdoptedFromVersionTwoOn(t *testing.T) {
	r := emptyRig(t)
	first := bootstrap()
	first.GetBootstrap().ClusterVersion = 1
	r.mustDo(first)
	r.mustDo(register("n-1", nil))
	r.mustDo(register("n-2", func(w *messages.WorkerRow) { w.RaftId = 2 }))
	volume := r.mustDo(createVolume(model.TierCritical, "n-1")).Id
	r.mustDo(seal(volume, 1, r.volume(volume).CommittedEnd))
	r.refuses(model.CodeConflict, adoptCopy(volume, "n-2", 100))
	r.mustDo(raiseVersion(2))
	r.mustDo(adoptCopy(volume, "n-2", 100))
}

func TestRaiseVersion_WaitsForEachNodeThatHasNotLeft(t *testing.T) {
	r := emptyRig(t)
	first := bootstrap()
	first.GetBootstrap().ClusterVersion = 1
	r.mustDo(first)
	r.mustDo(register("new", nil))
	r.mustDo(register("older", func(row *messages.WorkerRow) { row.MaxClusterVersion = 1 }))
	refused := r.refuses(model.CodeConflict, raiseVersion(2))
	assert.Contains(t, refused.Message, "older")
	r.mustDo(register("older", func(row *messages.WorkerRow) { row.Incarnation++ }))
	r.mustDo(raiseVersion(2))
	r.refuses(model.CodeConflict,
		register("older", func(row *messages.WorkerRow) { row.Incarnation, row.MaxClusterVersion = 3, 1 }))
}

func TestApply_AnOlderProgramStopsAtWhatItDoesNotKnow(t *testing.T) {
	older := catalog.NewAs(newMemIndex(), 1)
	first := bootstrap()
	first.GetBootstrap().ClusterVersion = 1
	_, err := older.Apply(1, first)
	require.NoError(t, err)
	_, err = older.Apply(2, raiseVersion(2))
	require.ErrorContains(t, err, "upgrade this node")

	newer := catalog.New(newMemIndex())
	_, err = newer.Apply(1, first)
	require.NoError(t, err)
	_, err = newer.Apply(2,
		register("n-1", func(row *messages.WorkerRow) { row.MaxClusterVersion = upgrade.Newest + 1 }))
	require.NoError(t, err)
	_, err = newer.Apply(3, raiseVersion(upgrade.Newest+1))
	require.ErrorContains(t, err, "upgrade this node")
}

func TestVersion_LongPathsAreStoredFromVersionThreeOn(t *testing.T) {
	r := emptyRig(t)
	first := bootstrap()
	first.GetBootstrap().ClusterVersion = 2
	r.mustDo(first)
	r.mustDo(register("n-1", nil))
	r.session = r.mustDo(openSession("n-1", 1)).Id
	longest := "/" + strings.Repeat("x", model.MaxStoredPathBytes-1)
	put := func(path string) *messages.Command {
		return r.inSession(putFile(&messages.PutFile{File: file(path, 0)}))
	}
	r.mustDo(put(longest[:model.MaxPathBytes]))
	r.refuses(model.CodeInvalidArgument, put(longest[:model.MaxPathBytes+1]))
	r.mustDo(raiseVersion(3))
	r.mustDo(put(longest))
	r.refuses(model.CodeInvalidArgument, put(longest+"x"))
}

func TestVersion_OnlyVolumesOfVersionNineCountTheirRecords(t *testing.T) {
	r, first := emptyRig(t), bootstrap()
	first.GetBootstrap().ClusterVersion = upgrade.RecordCounts - 1
	r.mustDo(first)
	r.mustDo(createVolume(model.TierCritical, "n-1"))
	r.mustDo(r.put("/old", 10))
	r.mustDo(register("n-1", nil))
	r.mustDo(raiseVersion(upgrade.RecordCounts))
	r.mustDo(r.put("/later", 10))
	assert.Nil(t, r.volume(1).LiveRecords, "its earlier records were not counted")

	r = newRig(t)
	r.mustDo(r.put("/a", 10, 20))
	r.mustDo(r.put("/b", 10))
	r.mustDo(r.copyOf("/a", "/copy"))
	assert.EqualValues(t, 3, r.volume(1).GetLiveRecords())
	r.mustDo(deleteFile("/a", nil))
	r.mustDo(deleteFile("/b", nil))
	assert.EqualValues(t, 2, r.volume(1).GetLiveRecords(), "those of the copy")
}
