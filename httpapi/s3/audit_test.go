package s3

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// takeRecords empties the audit log, and returns the records with a text in their operation or subject.
func (s *site) takeRecords(text string) (out []api.AuditRecord) {
	for len(s.audited) > 0 {
		if a := <-s.audited; strings.Contains(a.Operation+a.Subject, text) {
			out = append(out, a)
		}
	}
	return out
}

func TestAudit_EveryMutatingOperationIsClassified(t *testing.T) {
	for _, op := range operations() {
		assert.NotEmpty(t, op.auditKind(), "add the action of %s to auditKinds", op.name)
	}
}

func TestAudit_RecordsWhatHasChanged(t *testing.T) {
	for _, c := range []struct{ line, body, header, want string }{
		{"DELETE /pail?publicAccessBlock", "", "a: b", "change DeletePublicAccessBlock"},
		{"PUT /pail/shut/a?retention", strings.Repeat("\n ", 9000) + "<Retention/>", "a: b",
			"change PutObjectRetention <Retention/>"},
		{"PUT /pail/new", "x", withHold, "routine PutObject " + fieldLegalHold + "=ON"},
		{"POST /pail/new?uploads", "", "x-amz-acl: public-read", "routine CreateMultipartUpload x-amz-acl=public-read"},
		{"PUT /pail/new", "x", "x-amz-acl: private", ""},
		{"GET /pail?acl", "", "x-amz-acl: public-read", ""},
	} {
		s, got := newSite(t), ""
		s.takeRecords("")
		s.send(s.signNow(s.request("", c.line, c.body, c.header), "admin"))
		for _, a := range s.takeRecords("") {
			require.Equal(t, "admin default", a.Name+" "+a.Affected)
			got += a.Kind + " " + a.Operation + " " + a.Body + a.Detail
		}
		assert.Equal(t, c.want, strings.TrimSpace(got), c.line)
	}
}

func TestAudit_EveryOperationOnAWatchedObjectIsRecorded(t *testing.T) {
	eachOperation(t, func(s *site, op *operation) {
		if !strings.Contains(op.route, " object") && op.access != eachKey && op.body != bodyForm {
			return
		}
		s.server.Watched = func(string, string, bool) model.Actions { return model.FileActions }
		s.isDenied(op, "admin", "", "")
		want, got := "/pail/shut/a", ""
		if op.access == copiesObject {
			want += "/pail/open/a"
		}
		for _, a := range s.takeRecords("") {
			if a.Kind == api.AuditData {
				got += a.Subject
			}
		}
		assert.Equal(s.t, want, got)
	})
}

func TestAudit_NoOperationUsesContentWithoutARecord(t *testing.T) {
	var users []string
	eachOperation(t, func(s *site, op *operation) {
		s.server.Watched = func(string, string, bool) model.Actions { return model.ActionRead }
		response, _ := s.send(s.signNow(s.requestFor(op, "", ""), "admin"))
		assert.NotContains(s.t, string(response.Body()), "InternalError", "it lacks a permit")
		var recorded []string
		for _, a := range s.takeRecords("") {
			if a.Kind == api.AuditData && a.Outcome == api.AuditAllowed {
				recorded = append(recorded, a.Subject)
			}
		}
		assert.Subset(s.t, recorded, s.store.used)
		if len(s.store.used) > 0 {
			users = append(users, op.name)
		}
	})
	assert.Subset(t, users, []string{"GetObject", "CopyObject"})
}

func TestAudit_AConditionOnContentIsARead(t *testing.T) {
	for _, line := range []string{"PUT /pail/shut/a", "DELETE /pail/shut/a"} {
		s := newSite(t)
		s.server.Watched = func(string, string, bool) model.Actions { return model.ActionRead }
		s.takeRecords("")
		s.send(s.signNow(s.request("", line, "", `If-Match: "a-guess"`), "admin"))
		records := s.takeRecords("/pail/shut/a")
		require.Len(t, records, 1, line)
		assert.Equal(t, "read", records[0].Access)
	}
}
