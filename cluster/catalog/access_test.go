package catalog_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/principals"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

type accessRows = []*messages.AccessRow

func principalRow(tenant, name string, implicit bool) *messages.AccessRow {
	return &messages.AccessRow{Tenant: tenant, Name: name, Id: xxhash.Sum64String(tenant + " " + name),
		Kind: &messages.AccessRow_Principal{Principal: &messages.PrincipalRow{Role: "read-only", Implicit: implicit}}}
}

// tokenRow returns a token whose secret depends only on its name.
func tokenRow(owner *messages.AccessRow, name string) *messages.AccessRow {
	hash := sha256.Sum256([]byte(name))
	return &messages.AccessRow{Tenant: owner.Tenant, Name: name, Id: owner.Id + xxhash.Sum64String(name),
		Kind: &messages.AccessRow_Token{Token: &messages.TokenRow{Principal: owner.Name, Sha256: hash[:]}}}
}

func changeAccess(m *messages.ChangeAccess) *messages.Command {
	return &messages.Command{Kind: &messages.Command_ChangeAccess{ChangeAccess: m}}
}

func putAccess(rows ...*messages.AccessRow) *messages.Command {
	return changeAccess(&messages.ChangeAccess{Put: rows})
}

func deleteAccess(rows ...*messages.AccessRow) *messages.Command {
	return changeAccess(&messages.ChangeAccess{Delete: rows})
}

// accessRow returns the row with the key of another, as a reader sees it, or nil.
func (r *rig) accessRow(like *messages.AccessRow) *messages.AccessRow {
	value, found := r.ix.Get("A/" + access.RowKey(like))
	if !found {
		return nil
	}
	return access.Effective(decodeRow("A/", value).(*messages.AccessRow), r.c.AccessTotals().SuspendedBelow)
}

// applyAccess skips the checks of do, which are slow with many rows. It checks the work budget.
func (r *rig) applyAccess(cmd *messages.Command) model.Code {
	r.index++
	res, err := r.c.Apply(r.index, cmd)
	require.NoError(r.t, err)
	require.Less(r.t, r.c.Work().InRows(), uint64(4*table.BudgetRows))
	return model.Code(res.Code)
}

func (r *rig) accessPage(f *access.Follower) *messages.AccessPage {
	return ask(r, &messages.AccessQuery{AfterVersion: f.After()})
}

// followAccess catches up, compares the table with the catalog, and returns it with the number of changes read.
func (r *rig) followAccess(f *access.Follower) (t *access.Table, changes int) {
	for pages := 0; t == nil; pages++ {
		require.Less(r.t, pages, 40)
		page := r.accessPage(f)
		t, changes = f.Apply(page), changes+len(page.Rows)+len(page.Deleted)
	}
	count := 0
	for kind := range messages.AccessKind_name {
		for _, row := range t.Rows(messages.AccessKind(kind)) {
			count++
			require.True(r.t, proto.Equal(r.accessRow(row), t.ByID(row.Id)), "%v", row)
			require.True(r.t, row.GetToken() == nil || t.HasToken(access.Hash(row.GetToken().Sha256)))
			require.True(r.t, row.GetKey() == nil || t.KeyRow(row.GetKey().AccessKey) == row)
		}
	}
	require.Equal(r.t, r.ix.count("A/"), count)
	return t, changes
}

func TestChangeAccess_IsAtomicAndRejectsConflicts(t *testing.T) {
	r, ann, bob := newRig(t), principalRow("t", "ann", true), principalRow("u", "bob", false)
	one, two := tokenRow(ann, "one"), tokenRow(ann, "two")
	r.refuses(model.CodeNotFound, putAccess(one))
	create := r.inSession(putAccess(one, two, ann))
	assert.Equal(t, r.mustDo(create).Version, r.mustDo(create).Version, "a retry gets the first result")
	r.refuses(model.CodeConflict, putAccess(bob, one))
	r.refuses(model.CodeConflict, putAccess(bob, tokenRow(bob, "one")))
	r.refuses(model.CodeInvalidArgument, putAccess(principalRow("t", "a\x00b", false)))
	r.refuses(model.CodeNotFound, deleteAccess(tokenRow(principalRow("t", "other", false), "one")))

	read := r.accessRow(ann)
	r.mustDo(putAccess(read))
	r.refuses(model.CodeConflict, putAccess(read))
	r.refuses(model.CodeConflict, changeAccess(&messages.ChangeAccess{Put: accessRows{bob}, Require: accessRows{read}}))

	full := func(cmd *messages.Command) *messages.Command { cmd.NoRoom = true; return cmd }
	r.limit(0)
	r.refuses(model.CodeClusterFull, full(putAccess(bob)))
	r.mustDo(full(putAccess(r.accessRow(ann), principalRow("", "ops", false))))
	r.mustDo(full(deleteAccess(one)))
	assert.NotNil(t, r.accessRow(ann))
	r.mustDo(full(deleteAccess(two)))
	assert.Nil(t, r.accessRow(ann), "an implicit principal goes with its last credential")
}

func TestChangeAccess_TenantsAtTheirLimitsLeaveRoomForOthers(t *testing.T) {
	r := newRig(t)
	issuer := func(tenant string) *messages.AccessRow {
		return &messages.AccessRow{Tenant: tenant, Name: fmt.Sprint(r.index), Id: r.index,
			Kind: &messages.AccessRow_Issuer{Issuer: &messages.IssuerRow{CaPem: string(make([]byte, 60<<10))}}}
	}
	var fits [12]int
	for i := range fits {
		for r.applyAccess(putAccess(issuer(fmt.Sprint("t", i)))) == "" {
			fits[i]++
		}
		require.Equal(t, model.CodeQuotaExceeded, r.applyAccess(putAccess(issuer(fmt.Sprint("t", i)))))
	}
	assert.Equal(t, []int{272, 153, 101, 73, 55, 43, 35, 29, 25, 21, 18, 16}, fits[:])
	assert.Empty(t, r.applyAccess(putAccess(issuer(""))))
	assert.Less(t, proto.Size(r.accessPage(&access.Follower{})), 512<<10)
}

func TestAccessPages_AreIncrementalAndSurviveForgottenDeletions(t *testing.T) {
	r, ann, bob := newRig(t), principalRow("t", "ann", false), principalRow("t", "bob", false)
	fill := func(owner *messages.AccessRow) {
		rows := accessRows{owner}
		for i := range principals.MaxCredentials {
			rows = append(rows, tokenRow(owner, fmt.Sprint(owner.Name, i)))
		}
		for chunk := range slices.Chunk(rows, access.MaxChangeRows) {
			require.Empty(t, r.applyAccess(putAccess(chunk...)))
		}
	}
	fill(ann)
	fill(bob)
	assert.Equal(t, model.CodeQuotaExceeded, r.applyAccess(putAccess(tokenRow(ann, "more"))))
	assert.Equal(t, model.CodeTooLarge, r.applyAccess(deleteAccess(ann, bob)))
	var current, late access.Follower
	r.followAccess(&late)
	require.Nil(t, current.Apply(r.accessPage(&current)))
	require.Empty(t, r.applyAccess(deleteAccess(tokenRow(ann, "ann0")))) // between two pages
	first, _ := r.followAccess(&current)
	assert.Same(t, first, current.Apply(r.accessPage(&current)))

	require.Empty(t, r.applyAccess(deleteAccess(ann)))
	second, changes := r.followAccess(&current)
	assert.Equal(t, principals.MaxCredentials, changes)
	for _, row := range first.Rows(messages.AccessKind_ACCESS_TOKEN) {
		hash := access.Hash(row.GetToken().Sha256)
		require.True(t, first.HasToken(hash), "a table never changes")
		require.Equal(t, row.GetToken().Principal == "bob", second.HasToken(hash))
	}

	for range principals.KeptDeletions {
		require.Empty(t, r.applyAccess(putAccess(r.accessRow(bob))))
	}
	require.Empty(t, r.accessPage(&late).Deleted)
	r.followAccess(&late)
	assert.Empty(t, r.c.Verify())
}

// Two catalogs use the same versions for different rows, as a log does before and after a restore.
func TestAccessPages_GiveAFollowerTheRowsOfWhicheverLogItReads(t *testing.T) {
	rng, logs := rand.New(rand.NewPCG(1, 2)), []*rig{newRig(t), newRig(t)}
	var f access.Follower
	for step := range 300 {
		for _, r := range logs {
			r.do(changeAccess(r.randomAccess(rng)))
		}
		if rng.IntN(3) == 0 {
			logs[step/10%2].followAccess(&f)
		}
	}
}

func TestAccess_IsSuspendedWhenARevocationMayHaveBeenLost(t *testing.T) {
	for _, cmd := range []*messages.Command{
		{Kind: &messages.Command_RecoverCatalog{RecoverCatalog: &messages.RecoverCatalog{Generation: 2, Fork: "f"}}},
		{Kind: &messages.Command_RaiseGeneration{RaiseGeneration: &messages.RaiseGeneration{Generation: 2, Fork: "f"}}},
		changeAccess(&messages.ChangeAccess{SuspendAll: true}),
	} {
		r, ann := newRig(t), principalRow("t", "ann", false)
		var f access.Follower
		suspended := func() int { rows, _ := r.followAccess(&f); return rows.Suspended() }
		r.mustDo(putAccess(ann, tokenRow(ann, "one"), tokenRow(ann, "two")))
		before := r.accessRow(tokenRow(ann, "one"))
		require.Zero(t, suspended())
		r.mustDo(cmd)
		r.refuses(model.CodeConflict, putAccess(before))
		r.mustDo(putAccess(r.accessRow(before), tokenRow(ann, "new")))
		assert.Equal(t, 2, suspended(), kindOf(cmd))
		resumed := r.accessRow(before)
		resumed.Suspended = false
		r.mustDo(putAccess(resumed))
		assert.Equal(t, 1, suspended(), kindOf(cmd))
	}
}

func TestExpire_RemovesACredentialADayAfterItsEndWhateverTheDate(t *testing.T) {
	r, ann := newRig(t), principalRow("t", "ann", true)
	token := tokenRow(ann, "one")
	token.ExpiresUnixMs = 5000
	r.mustDo(putAccess(ann, token))
	for i, left := range []int{2, 0} {
		r.mustDo(&messages.Command{ProposedUnixMs: 1 << 50, RunningMs: principals.KeepExpiredMs + 4999 + uint64(i),
			Kind: &messages.Command_Expire{Expire: &messages.Expire{}}})
		assert.Equal(t, left, r.ix.count("A/"))
	}
}
