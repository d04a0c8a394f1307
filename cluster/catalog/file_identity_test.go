package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func setPublic(path string, public bool) *messages.Command {
	cmd := changeVersion(messages.ChangeVersion_SET_ACL, path, 0)
	cmd.GetChangeVersion().Public = public
	return cmd
}

// toTier returns a change of tier of a file of 10 bytes.
func (r *rig) toTier(path string, tier model.Tier) *messages.Command {
	cmd := r.putSame(path, 10)
	cmd.GetPutFile().File.Tier = uint32(tier)
	cmd.GetPutFile().Extents = r.extents(r.mustDo(createVolume(tier, "n-1")).Id, 10)
	return cmd
}

func TestTierChange_KeepsVersionIDAndACL(t *testing.T) {
	r := newRig(t)
	id := r.mustDo(r.put("/f", 10)).Version
	r.mustDo(setPublic("/f", true))
	r.mustDo(r.toTier("/f", 2))
	row := r.c.Version("default", "/f", 0)
	assert.Equal(t, id, row.VersionID())
	assert.True(t, row.Public)
	r.mustDo(deleteFile("/f", &messages.Conditions{Versions: []uint64{id}}))
}

func TestTierChange_OnlyAddsCopiesToALockedVersion(t *testing.T) {
	r := newRig(t)
	r.mustDo(lockRule("/m/", 0, 0))
	r.mustDo(r.put("/m/f", 10))
	r.mustDo(r.toTier("/m/f", 2))
	r.mustDo(setLock("/m/f", 0, legalHold(true)))
	r.refuses(model.CodeConflict, r.toTier("/m/f", 3))
	r.mustDo(r.toTier("/m/f", 1))
	r.refuses(model.CodeConflict, r.toTier("/m/f", 2))
	r.mustDo(setLock("/m/f", 0, legalHold(false)))
	r.mustDo(r.toTier("/m/f", 3))
}

func TestACL_DoesNotComeBackWithAMoveOrARestore(t *testing.T) {
	r := versionedRig(t)
	id := r.mustDo(r.put("/f", 10)).Version
	r.mustDo(setPublic("/f", true))
	r.mustDo(moveFile("/f", "/saved", false))
	r.mustDo(moveFile("/saved", "/f", false))
	assert.False(t, r.c.Version("default", "/f", 0).Public)
	r.mustDo(changeVersion(messages.ChangeVersion_RESTORE, "/f", id))
	assert.False(t, r.c.Version("default", "/f", 0).Public)
}
