package s3

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	withMode, withDate = fieldLockMode + ": COMPLIANCE", fieldLockUntil + ": 2999-01-01T00:00:00Z"
	withHold           = fieldLegalHold + ": ON"
)

func TestLock_ABypassNeedsHeaderAndPermissionAndIsAudited(t *testing.T) {
	const header = "x-amz-bypass-governance-retention: true"
	for line, body := range map[string]string{
		"DELETE /pail/shut/a?versionId=1": "", "PUT /pail/shut/a?retention": "<Retention/>",
		"POST /pail?delete": strings.Replace(oneKey, "%s", "<VersionId>1</VersionId>", 1),
	} {
		s := newSite(t)
		bypasses := func(key string, headers ...string) bool {
			s.want("", key, line, body, headers...)
			bypassed := s.store.change.BypassGovernance
			if assert.Equal(t, bypassed, len(s.audited) == 1, "%s: audited", line) && bypassed {
				a := <-s.audited
				assert.Equal(t, []string{key, "default", "/pail/shut/a"}, []string{a.Who.Name, a.Tenant, a.Path})
				assert.Equal(t, s.store.change.VersionId, a.Version)
			}
			return bypassed
		}
		assert.False(t, bypasses("admin"), line)
		assert.True(t, bypasses("admin", header), line)
		assert.False(t, bypasses("writer", header), "%s: a writer bypasses", line)
		s.setPolicy(says(allow, "writer", bypassGovernance, "/open/*"), says(deny, "admin", bypassGovernance, "/*"))
		assert.False(t, bypasses("writer", header), line)
		assert.False(t, bypasses("admin", header), line)
		s.setPolicy(says(allow, "writer", bypassGovernance, "/shut/*"))
		assert.True(t, bypasses("writer", header), line)

		s.want(forbidden, "writer", "PUT /pail?policy", policyText(says(allow, "writer", bypassGovernance, "/*")))
		all := policyText(says(allow, "*", "*", "/*"))
		s.want("", "admin", "PUT /pail?policy", all)
		s.want("", "writer", "PUT /pail?policy", all)
		assert.False(t, bypasses("writer", header), "%s: a writer has allowed itself to bypass", line)
	}
}

func TestLock_NoPolicyOpensItToRequestsWithoutAKey(t *testing.T) {
	s := newSite(t)
	s.setPolicy(says(allow, "*", "*", "/*"))
	s.want(forbidden, "", "PUT /pail/b", "", withMode, withDate)
	s.want(forbidden, "", "PUT /pail/b", "", withHold)
	s.want(forbidden, "", "PUT /pail/shut/a?retention", "<Retention/>")
	s.want(forbidden, "", "PUT /pail/shut/a?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
	s.want("", "", "DELETE /pail/shut/a?versionId=1", "", "x-amz-bypass-governance-retention: true")
	assert.False(t, s.store.change.BypassGovernance)
}

func TestLock_AWriteNeedsTheActionsOfItsLock(t *testing.T) {
	for action, headers := range map[string][]string{putRetention: {withMode, withDate}, putLegalHold: {withHold}} {
		s := newSite(t)
		s.setPolicy(says(allow, "*", putObject, "/*"), says(deny, "writer", action, "/*"))
		s.want(forbidden, "", "PUT /pail/b", "", headers...)
		s.want(forbidden, "writer", "PUT /pail/b", "", headers...)
		s.want(forbidden, "writer", "POST /pail/b?uploads", "", headers...)
		s.want(forbidden, "writer", "PUT /pail/b", "", append(headers, "X-Amz-Copy-Source: pail/open/a")...)
		fields := map[string]string{"key": "b"}
		for _, header := range headers {
			name, value, _ := strings.Cut(header, ": ")
			fields[name] = value
		}
		body, header := signedForm(fields)
		s.want(forbidden, "", "POST /pail", body, header)
		s.want("InvalidRequest", "admin", "PUT /pail/b", "", headers...) // the bucket has no object lock
	}
}

func TestLock_IsShownOnlyToCallersWhoMayReadIt(t *testing.T) {
	s := newSite(t)
	s.store.rows["default/pail/open/a"].Lock = &messages.ObjectLock{
		Mode: uint32(model.Governance), UntilUnixMs: 1000, LegalHold: new(true),
	}
	s.setPolicy(says(allow, "*", getObject, "/*"))
	for key, want := range map[string]string{"reader": "GOVERNANCE1970-01-01T00:00:01.000ZON", "": ""} {
		h := &s.answers("", s.request(key, "HEAD /pail/open/a", "")).Header
		got := string(h.Peek(fieldLockMode)) + string(h.Peek(fieldLockUntil)) + string(h.Peek(fieldLegalHold))
		assert.Equal(t, want, got)
	}
}
