package access

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestJoinToken_AHolderCannotChangeItsKindOrPin(t *testing.T) {
	now := time.Unix(1000, 0)
	token, err := NewJoinToken(strings.NewReader(strings.Repeat("x", 32)), Hash{1}, false)
	require.NoError(t, err)
	table, rejoin, repinned := TableOf(token.Row("a", now.Add(time.Hour))), token, token
	rejoin.Rejoin, repinned.Pin = true, Hash{2}
	for i, given := range []JoinToken{token, rejoin, repinned} {
		read, err := ParseJoinToken(given.Text())
		require.NoError(t, err)
		_, err = table.JoinToken(read, now)
		assert.Equal(t, i == 0, err == nil, "%d: %v", i, err)
	}
}

func TestCreateJoinToken_NeedsAllRightsAndEndsWithTheCaller(t *testing.T) {
	now := time.Unix(1000, 0)
	end := now.Add(time.Hour)
	partial := []model.Grant{{Prefix: "/", Actions: model.ActionAdmin | model.ActionManage}}
	for _, c := range []struct {
		who      model.Principal
		lifetime time.Duration
		allowed  bool
	}{
		{model.Principal{Role: model.RoleAdmin, Expires: end}, 0, true},
		{model.Principal{Role: model.RoleAdmin, Expires: end}, 2 * time.Hour, false},
		{model.Principal{Role: model.RoleAdmin, Tenant: "acme"}, 0, false},
		{model.Principal{Grants: partial}, 0, false},
	} {
		d, err := NewDelegator(TableOf(), &c.who, now)
		require.NoError(t, err)
		change, err := d.CreateJoinToken(JoinToken{}, "a", now, c.lifetime)
		require.Equal(t, c.allowed, err == nil, "%+v: %v", c, err)
		if c.allowed {
			assert.Equal(t, end.UnixMilli(), change.Put[0].ExpiresUnixMs)
		}
	}
}
