package s3

import (
	"fmt"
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
			records := s.takeRecords("bypass")
			if assert.Equal(t, bypassed, len(records) == 1, "%s: audited", line) && bypassed {
				a := records[0]
				subject := fmt.Sprintf("/pail/shut/a?version=%d&bypass_governance=true", s.store.change.VersionId)
				assert.Equal(t, []string{key, "default", subject}, []string{a.Name, a.Affected, a.Subject})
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

		for _, action := range []string{bypassGovernance, "BYPASSgovernanceRetention"} {
			s.want(forbidden, "writer", "PUT /pail?policy", policyText(says(allow, "writer", action, "/*")))
		}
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

// newLockedSite returns a site whose bucket has object lock with a default retention of two years.
func newLockedSite(t *testing.T) *site {
	s := newSite(t)
	s.want("", "writer", "PUT /pail?versioning",
		"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	s.want("", "writer", "PUT /pail?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled"+
		"</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Years>2</Years></DefaultRetention></Rule>"+
		"</ObjectLockConfiguration>")
	return s
}

func TestLock_ADefaultRetentionInYearsHas365DaysEach(t *testing.T) {
	s := newLockedSite(t)
	assert.EqualValues(t, 2*365*24*3600, s.store.versioning[0].Lock.Seconds)
	assert.Contains(t, s.want("", "reader", "GET /pail?object-lock", ""), "<Years>2<")
}

func TestLock_IsSetByAnUploadAndByACopyOntoItself(t *testing.T) {
	s := newLockedSite(t)
	assertLocked := func(path string) {
		t.Helper()
		file := s.store.composed.File
		row := &messages.FileRow{Lock: file.Lock}
		assert.Equal(t, path, file.Path)
		assert.Equal(t, retention{"COMPLIANCE", "2999-01-01T00:00:00.000Z"}, retentionOf(row), path)
		assert.Equal(t, "ON", holdOf(row), path)
	}
	line, etags := s.uploadParts([]string{"a"}, withMode, withDate, withHold)
	s.want("", "writer", line, completionXML(partXML(1, etags[0])))
	assertLocked("/pail/a")
	s.want("", "writer", "PUT /pail/open/a", "", withMode, withDate, withHold,
		"X-Amz-Copy-Source: pail/open/a", "X-Amz-Metadata-Directive: REPLACE")
	assertLocked("/pail/open/a")
}

func TestLock_AChangeNamesItsVersion(t *testing.T) {
	s := newLockedSite(t)
	row := s.store.rows["default/pail/open/a"]
	row.Version, row.Versioned = 16, true
	for _, query := range []string{"legal-hold", "legal-hold&versionId=16"} {
		s.want("", "writer", "PUT /pail/open/a?"+query, "<LegalHold><Status>OFF</Status></LegalHold>")
		assert.EqualValues(t, 16, s.store.change.VersionId, query)
	}
}
