package access_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestTable_ACredentialHasTheCurrentRightsOfItsPrincipal(t *testing.T) {
	secret, hash := secretOf(t, 1)
	owner := func(prefix string) *messages.AccessRow {
		grants := access.GrantRows([]model.Grant{{Prefix: prefix, Actions: model.ActionRead}})
		return &messages.AccessRow{Name: "ann", Id: 1, ExpiresUnixMs: now.UnixMilli() + 1,
			Kind: &messages.AccessRow_Principal{Principal: &messages.PrincipalRow{Grants: grants}}}
	}
	token := &messages.AccessRow{Name: "one", Id: 2,
		Kind: &messages.AccessRow_Token{Token: &messages.TokenRow{Principal: "ann", Sha256: hash[:]}}}
	key := &messages.AccessRow{Name: "two", Id: 3,
		Kind: &messages.AccessRow_Key{Key: &messages.S3KeyRow{Principal: "ann", AccessKey: "KEY"}}}
	f := access.Follower{Unseal: func(*messages.AccessRow) ([]byte, error) { return []byte("plain"), nil }}
	apply := func(rows ...*messages.AccessRow) (*access.Table, *model.Principal) {
		table := f.Apply(&messages.AccessPage{Rows: rows, Totals: &messages.AccessTotals{
			Digest: access.RowDigest(rows[0]) + access.RowDigest(token) + access.RowDigest(key),
		}})
		who, err := table.Identify(secret, now)
		require.NoError(t, err)
		return table, who
	}
	_, wide := apply(owner("/a/"), token, key)
	table, narrow := apply(owner("/a/b/"))
	assert.Error(t, access.Retains(narrow, wide))
	assert.NoError(t, access.Retains(wide, narrow))
	assert.Zero(t, testing.AllocsPerRun(10, func() {
		_, err := table.Identify(secret, now)
		if plain, _, _ := table.Key("KEY", now); err != nil || plain != "plain" {
			t.Fail()
		}
	}))

	_, err := table.Identify(secret, now.Add(time.Millisecond))
	assert.ErrorContains(t, err, `principal "ann" has expired`)
	_, _, err = table.Key(secret, now)
	assert.ErrorContains(t, err, "not known", "a cached token is not a key")

	revoked := f.Apply(&messages.AccessPage{Deleted: []uint64{token.Id, key.Id},
		Totals: &messages.AccessTotals{Digest: access.RowDigest(owner("/a/b/"))}})
	for _, in := range []*access.Table{revoked, table, revoked} { // both use the same caches
		_, err = in.Identify(secret, now)
		assert.Equal(t, in == revoked, err != nil)
		_, _, err = in.Key("KEY", now)
		assert.Equal(t, in == revoked, err != nil)
	}

	_, err = access.TableOf(owner("/"), access.Effective(token, 9)).Identify(secret, now)
	assert.ErrorContains(t, err, "suspended")
	_, _, err = access.TableOf(owner("/"), key).Key("KEY", now)
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(err))
}

func TestTable_TheDigestOfAFileCoversAllButGuessableSecrets(t *testing.T) {
	digest := func(role model.Role, secret string) uint64 {
		table, problems := access.NewTable(nil,
			access.Key{Entry: access.Entry{Name: "k", Role: role, Cluster: true}, Access: "KEY", Secret: secret})
		require.Empty(t, problems)
		return table.Digest()
	}
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	assert.NotEqual(t, digest(model.RoleAdmin, a), digest(model.RoleReadOnly, a))
	assert.NotEqual(t, digest(model.RoleAdmin, a), digest(model.RoleAdmin, b))
	assert.Equal(t, digest(model.RoleAdmin, a[1:]), digest(model.RoleAdmin, b[1:]))
}
