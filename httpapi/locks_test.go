package httpapi

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// The fake has no versions, so 404 means that a request has reached the catalog.

func TestLock_OnlyAnAdminBypassesGovernanceAndIsAudited(t *testing.T) {
	audited := make(chan Action, 10)
	w := guarded(t, Config{Audit: func(a Action) { audited <- a }})
	for method, url := range map[string]string{
		"DELETE": fileURL + "/a?version=1&bypass_governance=true", "PUT": storageURL + "/lock?bypass_governance=true",
	} {
		const body = `{"path":"/a","retention_mode":"none"}`
		const as = "Authorization: Bearer acme-"
		wantError(t, w.do(method, url, strings.NewReader(body), as+"rw"), 403, "permission_denied")
		wantError(t, w.do(method, url, strings.NewReader(body), as+"admin"), 404, "not_found")
		if assert.Len(t, audited, 2) {
			assert.Equal(t, "permission_denied", (<-audited).Outcome)
			assert.Contains(t, (<-audited).Subject, "bypass_governance=true")
		}
	}
}

func TestLock_AnUnclearRequestChangesNothing(t *testing.T) {
	w := inMemory(t, Config{})
	for _, fields := range []string{
		`"version":1`, `"legal_hold":"on"`, `"retention_mode":"GOVERNANCE"`, `"retention_mode":"governance"`,
		`"retention_mode":"compliance","retain_until":"2001-01-01T00:00:00Z"`,
		`"legal_hold":true,"retain_until":"2999-01-01T00:00:00Z"`,
	} {
		body := strings.NewReader(`{"path":"/a",` + fields + `}`)
		wantError(t, w.do("PUT", storageURL+"/lock", body), 400, "invalid_argument")
	}
	for _, fields := range []string{
		`"object_lock":false`, `"object_lock":true,"default_retention_seconds":5`,
		`"default_retention_mode":"governance","default_retention_seconds":5`,
	} {
		body := strings.NewReader(`{"prefix":"/","state":"enabled",` + fields + `}`)
		wantError(t, w.do("PUT", storageURL+"/versioning", body), 400, "invalid_argument")
	}
}
