package catalog_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/messages"
)

// TestCatalog_StaysConsistentUnderRandomCommands runs the same log on two
// catalogs: one entry at a time with every check, and in batches of any size.
func TestCatalog_StaysConsistentUnderRandomCommands(t *testing.T) {
	codes := map[string]int{}
	for seed := range uint64(24) {
		r := emptyRig(t)
		s := &story{rng: rand.New(rand.NewPCG(seed, 7)), r: r, next: map[uint64]uint64{}, versioned: seed >= 12}
		const limit = 2000
		follower := newMemIndex()
		for _, ix := range []*memIndex{r.ix, follower} {
			ix.Begin()
			ix.Set("t/default", encode(t, &messages.TenantRow{Limited: true, LimitBytes: limit}))
			ix.End()
		}
		r.c = catalog.New(r.ix)
		batched := catalog.New(follower)
		log := []*messages.Command{bootstrap(), createVolume(1, "n-1"), openSession("n-1", 1)}
		batch := 0
		for step := range 320 {
			cmd := s.at(log, step)
			wire := encode(t, cmd)
			res := r.do(cmd)
			codes[res.Code+" "+fmt.Sprintf("%T", cmd.Kind)]++
			if cmd.GetExpire() != nil {
				totals := r.c.Expiry().Totals
				codes["a version expired"] += int(totals.GetVersions().GetFiles())
				codes["a file expired"] += int(totals.GetExpired().GetFiles())
			}
			require.Equal(t, wire, encode(t, cmd), "apply does not change its command")
			for _, name := range r.c.Limited() {
				row, _ := r.c.Tenant(name)
				require.LessOrEqual(t, row.UsedBytes, max(row.LimitBytes, row.UsedWhenLimitedBytes),
					"%s, after %v", name, cmd)
			}

			if batch == 0 {
				batch = 1 + s.rng.IntN(20)
				batched.Begin()
			}
			again, err := batched.Apply(r.index, cmd)
			require.NoError(t, err)
			require.True(t, proto.Equal(res, again), "%v, %v", res, again)
			batch--
			if batch == 0 {
				batched.End()
				require.Equal(t, r.c.StateHash(), batched.StateHash())
				require.Equal(t, r.ix.rows, follower.rows)
			}
			if s.rng.IntN(25) == 0 {
				r.c = catalog.New(r.ix) // a restart from these rows changes nothing
			}
		}
	}
	// The story is worth nothing if it never gets anywhere.
	for _, want := range []string{
		" *messages.Command_ComposeFile", "conflict *messages.Command_ComposeFile",
		" *messages.Command_PutFile", " *messages.Command_CommitUpload", " *messages.Command_MoveFile",
		" *messages.Command_DeleteFile", " *messages.Command_StageExtents", " *messages.Command_AbortUpload",
		" *messages.Command_RetireVolume", " *messages.Command_DropVolume",
		"conflict *messages.Command_MoveRecord", "conflict *messages.Command_DropVolume",
		"conflict *messages.Command_RetireVolume",
		" *messages.Command_SealVolume", " *messages.Command_ReopenVolume", " *messages.Command_CheckStateHash",
		"quota_exceeded *messages.Command_PutFile", " *messages.Command_SetQuota", " *messages.Command_RemoveQuota",
		"invalid_argument *messages.Command_SetQuota", "invalid_argument *messages.Command_RemoveQuota",
		"volume_sealed *messages.Command_PutFile",
		"precondition_failed *messages.Command_PutFile", "conflict *messages.Command_PutFile",
		"outcome_unknown *messages.Command_PutFile", "conflict *messages.Command_MoveFile",
		" *messages.Command_SetVersioning", "conflict *messages.Command_SetVersioning",
		"a version expired", "a file expired", " *messages.Command_SetLifecycle", " *messages.Command_MoveRecord",
		" *messages.Command_ChangeVersion", "not_found *messages.Command_ChangeVersion",
	} {
		assert.NotZero(t, codes[want], "%q never happened", want)
	}
}
