package access

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func validKey(name string) Key {
	return Key{Entry{Name: name, Role: model.RoleReadOnly, Tenant: "acme"}, "KEY-" + name, "a secret of 20 bytes"}
}

func TestKeyCheck_ListsEachProblemOfAKeyAndOfItsEntry(t *testing.T) {
	reads := []model.Grant{{Prefix: "/", Actions: model.ActionRead}}
	for name, c := range map[string]struct {
		edit func(*Key)
		want string
	}{
		"a named principal":        {func(k *Key) { k.PrincipalName = "team" }, ""},
		"grants without a role":    {func(k *Key) { k.Role, k.Grants = "", reads }, ""},
		"an unknown role":          {func(k *Key) { k.Role, k.Grants = "owner", reads }, "is not one of"},
		"an invalid principal":     {func(k *Key) { k.PrincipalName = "a b" }, "principal: "},
		"the role of links":        {func(k *Key) { k.Role = model.RoleLink }, "is for tokens"},
		"the role of metrics":      {func(k *Key) { k.Role = model.RoleMetrics }, "is for tokens"},
		"a short access key":       {func(k *Key) { k.Access = "ab" }, "access_key"},
		"a long access key":        {func(k *Key) { k.Access = strings.Repeat("a", maxKeyBytes+1) }, "access_key"},
		"a short secret":           {func(k *Key) { k.Secret = strings.Repeat("s", minSecretKey-1) }, "secret_key"},
		"a long secret":            {func(k *Key) { k.Secret = strings.Repeat("s", maxKeyBytes+1) }, "secret_key"},
		"a long name":              {func(k *Key) { k.Name = strings.Repeat("n", maxNameBytes+1) }, "name: "},
		"a name with a quote":      {func(k *Key) { k.Name = `a"` }, "name: "},
		"a name with an escape":    {func(k *Key) { k.Name = `a\` }, "name: "},
		"a name that is not ASCII": {func(k *Key) { k.Name = "é" }, "name: "},
	} {
		k := validKey("a")
		c.edit(&k)
		assertOutcome(t, c.want, errors.Join(k.Check()...), name)
	}
}

func TestAccessKeysAndTokens_HaveOnlyTheCharactersOfBase64URL(t *testing.T) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	for r := range rune(256) {
		assert.Equal(t, strings.ContainsRune(alphabet, r), isKeyText(string(r), 1), "%q", r)
		assert.Equal(t, strings.ContainsRune(alphabet, r), !notInSecret(r), "%q", r)
	}
}

func TestHashOfAndParseHash_RejectAMissingPrefixAndTrailingText(t *testing.T) {
	_, err := HashOf(strings.Repeat("a", secretDigits))
	assert.Error(t, err)
	_, err = ParseHash(Hash{}.String() + "z")
	assert.Error(t, err)
}

func TestNewTable_RejectsRepeatedValuesButDoesNotCountMissingOnesAsRepeated(t *testing.T) {
	problems := func(entries []Entry, keys ...Key) error {
		_, all := NewTable(entries, keys...)
		return errors.Join(all...)
	}
	assert.ErrorContains(t, problems(nil, validKey("a"), validKey("a")), "the name is given twice")
	assert.ErrorContains(t, problems(nil, validKey("a"), validKey("a")), "the same access_key")
	assert.NotRegexp(t, "twice|same hash", problems([]Entry{{}, {}}, validKey("")).Error())
}

func TestHasEntryOf_FindsThePrincipalOfATokenOrAKeyInItsTenant(t *testing.T) {
	token := validKey("a").hashed().Entry
	table, problems := NewTable([]Entry{token}, validKey("b"))
	require.Empty(t, problems)
	assert.True(t, table.HasEntryOf("acme", "a"))
	assert.True(t, table.HasEntryOf("acme", "b"))
	assert.False(t, table.HasEntryOf("acme", "c"))
	assert.False(t, table.HasEntryOf("other", "a"))
	assert.True(t, table.HasKey("KEY-b"))
	assert.Nil(t, table.KeyRow("KEY-b"), "a file has no rows")
}

func TestEntry_ExpiresOnlyAtItsExpiry(t *testing.T) {
	now := time.Unix(1e9, 0)
	assert.True(t, (&Entry{Expires: now}).Expired(now))
	assert.False(t, (&Entry{Expires: now.Add(time.Second)}).Expired(now))
	assert.False(t, (&Entry{}).Expired(now))
}

func TestEntry_WarnsThatATenantHasNoMetrics(t *testing.T) {
	assert.Contains(t, (&Entry{Tenant: "acme", Role: model.RoleMetrics}).Warning(), "allows nothing")
}

func TestChangesBetween_NoticesAnotherPrincipal(t *testing.T) {
	before := validKey("a").hashed().Entry
	after := before
	after.PrincipalName = "team"
	assert.Len(t, ChangesBetween(tableOf(t, before), tableOf(t, after)).Changed, 1)
}

func TestForLog_ShortensALongTextInTheMiddle(t *testing.T) {
	assert.Equal(t, "ab…gh", ForLog("abcdefgh", 4))
}
