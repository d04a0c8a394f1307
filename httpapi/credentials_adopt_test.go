package httpapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// adoptingStore can open what it has sealed, and has a key in its token file.
type adoptingStore struct{ credentialStore }

func (*adoptingStore) Seal(_ context.Context, _ string, plain []byte) ([]byte, error) {
	sealed := slices.Clone(plain)
	slices.Reverse(sealed)
	return sealed, nil
}

func (s *adoptingStore) Open(purpose string, sealed []byte) ([]byte, error) {
	return s.Seal(context.Background(), purpose, sealed)
}

func (*adoptingStore) File() *access.Table {
	file, _ := access.NewTable(nil, access.Key{
		Entry: access.Entry{Name: "root", Role: model.RoleAdmin, Cluster: true}, Access: "in-file",
		Secret: "0123456789abcdef",
	})
	return file
}

func TestAdoption_IsRepeatableAndAnyDifferenceIsAConflict(t *testing.T) {
	store := &adoptingStore{}
	w := guarded(t, Config{Access: store})
	const first = `all-admin POST /keys {"name":"app","role":"read-only","access_key":"a.b@c","secret_key":"8 chars!"}`
	assert.NotContains(t, string(w.manage(t, 201, first)), "chars")
	stored := fmt.Sprint(store.rows)
	for _, c := range []struct {
		status         int
		old, new, says string
	}{
		{200, "", "", `"unchanged":true`},
		{200, `"role":"read-only"`, `"principal":"app"`, `"unchanged":true`},
		{409, "chars!", "chars?", "another secret key"},
		{409, "read-only", "read-write", "other rights"},
		{409, `"app"`, `"other"`, "already"},
		{409, `"app"`, `"app","tenant":"acme"`, "of tenant default"},
		{409, `"app"`, `"app","principal":"p"`, "another principal"},
		{409, `"app"`, `"app","expires_in_seconds":60`, "another expiry"},
		{409, "a.b@c", "another", "is taken"},
		{409, "a.b@c", "in-file", "token file"},
		{403, "all-admin", "acme-admin", "admin of the cluster"},
		{400, "a.b@c", "tiercel-dev", "reserved"},
		{400, "a.b@c", "a/b", "letters, digits"},
		{400, "a.b@c", "ab", "3 to 128"},
		{400, "8 chars!", "7 chars", "8 to 128"},
		{400, "8 chars!", strings.Repeat("x", 129), "8 to 128"},
		{400, "8 chars!", `two\nlines`, "one line"},
		{400, `,"secret_key":"8 chars!"`, "", "both"},
		{400, "/keys", "/tokens", "access_key"},
	} {
		assert.Contains(t, string(w.manage(t, c.status, strings.Replace(first, c.old, c.new, 1))), c.says, c.new)
		require.Equal(t, stored, fmt.Sprint(store.rows), c.new)
	}
	assert.Contains(t, string(w.manage(t, 200, "all-admin GET /keys")), `"adopted":true`)

	key := store.rows[len(store.rows)-1]
	assert.Empty(t, access.BadField(key))
	_, err := upgrade.Fit(upgrade.Added, &messages.ChangeAccess{Put: store.rows}, model.Version02-1)
	assert.ErrorContains(t, err, "finalize", "an older voter rejects such an access key")
	key.Suspended = true
	assert.Contains(t, string(w.manage(t, 409, first)), "suspended")
	key.Suspended, key.ExpiresUnixMs = false, 1
	assert.Contains(t, string(w.manage(t, 409, first)), "expired")
}

func TestAdoption_ARepeatDoesNotExtendTheKey(t *testing.T) {
	store := &adoptingStore{}
	w := guarded(t, Config{Access: store})
	const line = `all-admin POST /keys {"name":"a","role":"admin","access_key":"app","secret_key":"12345678"%s}`
	w.manage(t, 201, fmt.Sprintf(line, `,"expires_in_seconds":3600`))
	stored := fmt.Sprint(store.rows)
	w.manage(t, 200, fmt.Sprintf(line, `,"expires_in_seconds":3600`))
	w.manage(t, 409, fmt.Sprintf(line, `,"expires_in_seconds":60`))
	w.manage(t, 409, fmt.Sprintf(line, ""))
	assert.Equal(t, stored, fmt.Sprint(store.rows))
}

func TestAdoption_NoPartOfTheSecretIsInTheAuditLogOrAResponse(t *testing.T) {
	var records []Action
	record := func(a Action) { records = append(records, a) }
	w := guarded(t, Config{Access: &adoptingStore{}, Audit: record, Refused: record})
	const start = `all-admin POST /keys {"name":"app","role":"read-only",`
	var said string
	for rest, status := range map[string]int{
		`"access_key":"app","secret_key":"p@ss \" hunter2"}`: 201,
		`"access_key":"app","secretKey":"p@ss hunter2"}`:     400,
		`"access_key":"app","secret_key":["hunter2"]}`:       400,
		`"access_key":"app","secret_key":"p@ss hunter2`:      400,
		`"access_key":"p@ss hunter2","secret_key":"app"}`:    400,
	} {
		said += string(w.manage(t, status, start+rest))
	}
	said += string(w.manage(t, 400, `all-admin POST /personal/keys {"name":"app","secretKey":"p@ss hunter2"}`))
	said += fmt.Sprintf("%+v", records)
	assert.NotContains(t, said, "hunter2")
	assert.Contains(t, said, "adopted the access key app")
	assert.Contains(t, said, `{"name":"app","role":"read-only"}`)
}
