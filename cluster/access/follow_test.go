package access

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestFollower_HandsOutOnlyACompleteTableWithTheCatalogsDigest(t *testing.T) {
	team := newParty(20, &model.Principal{})
	digest := RowDigest(team.row)
	for name, c := range map[string]struct {
		totals   *messages.AccessTotals
		complete bool
		after    uint64
	}{
		"nothing has changed":     {&messages.AccessTotals{Version: 1, Digest: digest}, true, 1},
		"another page follows":    {&messages.AccessTotals{Version: 2, Digest: digest}, false, 1},
		"the digest differs":      {&messages.AccessTotals{Version: 1, Digest: digest + 1}, false, 0},
		"all rows were suspended": {&messages.AccessTotals{Version: 1, Digest: digest, SuspendedBelow: 1}, false, 0},
	} {
		var f Follower
		first := f.Apply(&messages.AccessPage{
			Rows: []*messages.AccessRow{team.row}, Through: 1,
			Totals: &messages.AccessTotals{Version: 1, Digest: digest},
		})
		require.NotNil(t, first)
		second := f.Apply(&messages.AccessPage{Through: 1, Totals: c.totals})
		if c.complete {
			assert.Same(t, first, second, name)
		} else {
			assert.Nil(t, second, name)
		}
		assert.Equal(t, c.after, f.After(), name)
	}
}

func TestTable_CountsItsSuspendedRows(t *testing.T) {
	o := newOffice(t)
	o.suspend(o.team.token)
	assert.Equal(t, 1, o.table.Suspended())
	o.apply(o.admin().Delete(o.team.token))
	assert.Zero(t, o.table.Suspended())
}

func TestTable_AKeyOrAnIssuerAloneIsAUsableClient(t *testing.T) {
	o := newOffice(t)
	assert.True(t, TableOf(keyOf(o.team, 30)).HasUsableClient(o.now))
	assert.True(t, TableOf(o.issuer()).HasUsableClient(o.now))
}

func TestTable_NilHasTheDigestOfAnEmptyOne(t *testing.T) {
	assert.Equal(t, TableOf().Digest(), (*Table)(nil).Digest())
}

func TestTable_UsesNoSecretWhoseDecryptionHasFailed(t *testing.T) {
	team := newParty(20, &model.Principal{})
	table := TableOf(team.row, keyOf(team, 30))
	table.unseal = func(*messages.AccessRow) ([]byte, error) { return []byte("garbage"), errors.New("wrong key") }
	_, _, err := table.Key("KEY", time.Unix(1, 0))
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(err))
}

func TestTable_RejectsACredentialWithoutItsPrincipal(t *testing.T) {
	_, _, err := TableOf(keyOf(newParty(20, &model.Principal{}), 30)).Key("KEY", time.Unix(1, 0))
	assert.Equal(t, model.CodeUnauthenticated, model.CodeOf(err))
}

func TestRowItem_KeepsOnlyTokensAndPrincipalsEncoded(t *testing.T) {
	team := newParty(20, &model.Principal{})
	malformed := edited(team.token, func(r *messages.AccessRow) { r.Name = "\xff" })
	for row, want := range map[*messages.AccessRow]bool{
		team.row: true, team.token: true, keyOf(team, 30): false, malformed: false,
	} {
		assert.Equal(t, want, rowItem(row, 0).decoded.Load() == nil, row.Name)
	}
}

func TestCallerCache_KeepsTwoCredentialsOfASetApart(t *testing.T) {
	now := time.Unix(1, 0)
	cache, callers := new(callerCache), []*caller{newCaller(*ann(0)), newCaller(*ann(0))}
	for i, c := range callers {
		c.hash[31] = byte(i)
		cache.put(c, 1)
		assert.Same(t, &c.grants[0], &c.Grants[0], "a caller holds its own grants")
	}
	for _, c := range callers {
		assert.Same(t, c, cache.get(c.hash, 1, now))
	}
	assert.Nil(t, cache.get(Hash{31: 2}, 1, now))
}
