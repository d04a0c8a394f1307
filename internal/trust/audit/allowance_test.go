package audit

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/api"
)

func TestAllowance_PersonalCredentialsShareThatOfTheirCreator(t *testing.T) {
	signIn := api.AuditRecord{Tenant: "acme", Principal: "team", Name: "corp", CreatedBy: []string{"/root"}}
	key := signIn
	key.Name, key.CreatedBy = "personal:0123:laptop", []string{"/root", "corp:alice"}
	session := key
	session.Source, session.CreatedBy = "sts", []string{"/root", "corp:alice", "acme/team:" + key.Name}
	assert.Equal(t, accountOf(&signIn), accountOf(&key))
	assert.Equal(t, accountOf(&signIn), accountOf(&session))
}

func TestAllowance_SelfServiceCannotExhaustTheGroupOfAnAdmin(t *testing.T) {
	for _, route := range []string{"/api/v1/storage/personal/tokens", "/api/v1/storage/share-links"} {
		w := &allowance{bytes: 100, accounts: map[string]float64{}, groups: map[string]float64{}}
		load := func(principal, route string, bytes float64) float64 {
			account := accountOf(&api.AuditRecord{
				Tenant: "acme", Principal: principal, CreatedBy: []string{"/root"}, Route: route,
			})
			w.charge(account, bytes)
			return w.load(account)
		}
		for _, reader := range []string{"a", "b", "c"} {
			assert.GreaterOrEqual(t, load(reader, route, 100), 1.0)
		}
		assert.Zero(t, load("admin", "/api/v1/storage/tokens", 0))
		assert.Zero(t, load("a", "/api/v1/storage/releases", 0))
	}
}
