package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

func TestAudit_TellsWhoAskedForWhatAndWhatCameOfIt(t *testing.T) {
	var received []Action
	w := guarded(t, Config{Audit: func(a Action) { received = append(received, a) }})
	api := "http://tiercel" + request.BasePath
	send := func(method, path, body, token string) reply {
		var from io.Reader
		if body != "" {
			from = bytes.NewReader([]byte(body))
		}
		headers := []string{"X-Request-Id: r-1"}
		if token != "" {
			headers = append(headers, "Authorization: Bearer "+token)
		}
		return w.do(method, api+path, from, headers...)
	}
	require.Equal(t, 202, send("POST", "/cluster/scrub", `{"bandwidth_limit_bytes_per_second":5}`, "all-admin").status)
	require.Equal(t, 200, send("POST", "/cluster/workers/n-2/drain?dry_run=true", "", "all-admin").status)
	require.Equal(t, 400, send("POST", "/cluster/master/promote", `{"who":"x"}`, "all-admin").status)
	require.Equal(t, 403, send("POST", "/cluster/scrub", "", "all-rw").status)
	require.Equal(t, 403, send("DELETE", "/cluster/workers/n-2", "", "acme-admin").status)
	// What is no management, and what nobody known asked for.
	require.Equal(t, 401, send("POST", "/cluster/scrub", "", "").status)
	require.Equal(t, 401, send("POST", "/cluster/scrub", "", "forged").status)
	require.Equal(t, 200, send("GET", "/cluster/jobs", "", "all-admin").status)
	require.Equal(t, 201, send("PUT", "/files/a", "x", "acme-rw").status)

	type line struct {
		who, tenant, method, route, subject, body, outcome string
		status                                             int
	}
	var got []line
	for _, a := range received {
		assert.Equal(t, "r-1", a.RequestID)
		assert.False(t, a.At.IsZero())
		assert.NotEmpty(t, a.Remote)
		got = append(got, line{
			a.Name + " " + a.Role, a.Tenant, a.Method, a.Route, a.Subject, a.Body, a.Outcome, a.Status,
		})
	}
	assert.Equal(t, []line{
		{"all-admin admin", "", "POST", request.BasePath + "/cluster/scrub", request.BasePath + "/cluster/scrub",
			`{"bandwidth_limit_bytes_per_second":5}`, Done, 202},
		{"all-admin admin", "", "POST", request.BasePath + "/cluster/workers/{id}/drain",
			request.BasePath + "/cluster/workers/n-2/drain?dry_run=true", "", Done, 200},
		{"all-admin admin", "", "POST", request.BasePath + "/cluster/master/promote",
			request.BasePath + "/cluster/master/promote",
			`{"who":"x"}`, "invalid_argument", 400},
		{"all-rw read-write", "", "POST", request.BasePath + "/cluster/scrub", request.BasePath + "/cluster/scrub", "",
			"permission_denied", 403},
		{"acme-admin admin", "acme", "DELETE", request.BasePath + "/cluster/workers/{id}",
			request.BasePath + "/cluster/workers/n-2",
			"", "permission_denied", 403},
	}, got)
}

func TestAudit_EveryRouteThatChangesSomethingIsInItDoneAndRefused(t *testing.T) {
	received := make(chan Action, 100) // a stream tells at its end
	w := guarded(t, Config{Audit: func(a Action) { received <- a }})
	w.gw.license, w.gw.backup.content = &messages.LicenseInfo{Level: "free"}, []byte("snapshot")
	managed := 0
	for _, rt := range w.server.routes {
		key := rt.Method + " " + request.PlainPattern(rt.Pattern)
		url := "http://tiercel" + strings.NewReplacer("{path}", "a", "{id}",
			"1").Replace(request.PlainPattern(rt.Pattern))
		for _, who := range []string{"all-admin", "all-ro"} {
			w.do(rt.Method, url, nil, "Authorization: Bearer "+who)
			byRoute := allowed[key] == "A" && !strings.HasSuffix(key, "/backup-calls") // its handler audits the changes
			if (!byRoute && rt.Audit == "") || rt.Needs.Open {
				continue
			}
			managed++
			select {
			case a := <-received:
				assert.Equal(t, who, a.Name, key)
				assert.Equal(t, request.PlainPattern(rt.Pattern), a.Route)
				assert.Equal(t, who == "all-ro" && !strings.Contains(allowed[key], "R"),
					a.Outcome == "permission_denied", key)
			case <-time.After(longEnough):
				assert.Fail(t, "not in the audit log", "%s by %s", key, who)
			}
		}
	}
	assert.Empty(t, received, "nothing else is")
	assert.Greater(t, managed, 20)
}

// What is not known of a query may be anything; of what is known, only the beginning is repeated.
func TestAudit_OfAQueryOnlyWhatIsKnownIsRepeated(t *testing.T) {
	var received []Action
	w := guarded(t, Config{Audit: func(a Action) { received = append(received, a) }})
	w.do("DELETE", storageURL+"/cluster/workers/n-2?force=true&password=hunter2&hunter3", nil,
		"Authorization: Bearer all-admin")
	require.Len(t, received, 1)
	assert.Equal(t, request.BasePath+"/cluster/workers/n-2?force=true&…&…", received[0].Subject)
}

func TestAudit_WithoutAuthenticationAnybodyIsNamed(t *testing.T) {
	var received []Action
	w := inMemory(t, Config{Audit: func(a Action) { received = append(received, a) }})
	require.Equal(t, 202, w.do("POST", "http://tiercel"+request.BasePath+"/cluster/scrub", nil).status)
	require.Len(t, received, 1)
	assert.Equal(t, "anybody", received[0].Name)
}

func TestAudit_EveryMutatingRouteIsClassified(t *testing.T) {
	stale := maps.Clone(auditKinds)
	for _, rt := range New(Config{}, nil).routes {
		_, classified := auditKind(rt.Method, rt.Pattern, rt.Needs)
		assert.True(t, classified, "add %s %s to auditKinds", rt.Method, rt.Pattern)
		delete(stale, rt.Method+" "+strings.TrimPrefix(rt.Pattern, request.BasePath))
	}
	assert.Empty(t, stale)
}

func TestAudit_NamesTheAffectedTenantAndSeesThroughPadding(t *testing.T) {
	w, received := withAuditTrail(t)
	const admin = "Authorization: Bearer all-admin"
	padded := strings.Repeat(" ", 60_000) + `{"prefix":"/\u006d/"}`
	w.do("PUT", storageURL+"/encoding", bodyOf(padded), admin, "X-Tenant-ID: acme")
	w.do("PUT", storageURL+"/encoding?dry_run=true", bodyOf(padded), "Authorization: Bearer all-rw")
	w.do("POST", storageURL+"/quotas", bodyOf(`{"tenant":"acme"}`), admin)
	w.do("PUT", storageURL+"/license", bodyOf(`{}`), admin, "X-Tenant-ID: acme")
	w.do("PUT", storageURL+"/encoding", nil, "Authorization: Bearer umbrella", "X-Tenant-ID: acme")
	w.do("GET", "http://tiercel/nowhere?bypass_governance=true", nil, admin)
	var got []string
	for _, a := range received.done {
		got = append(got, a.Kind+" "+a.Affected+" "+a.Body)
	}
	assert.Equal(t, []string{
		`change acme {"prefix":"/m/"}`, `routine default {"prefix":"/m/"}`, `change acme {"tenant":"acme"}`,
		"change  {}", "change umbrella ",
	}, got)
}

// Whatever somebody sends by mistake where no token belongs, the log has none.
func TestAudit_NoTokenIsWrittenDownWhereverItWasSent(t *testing.T) {
	secret := model.TokenPrefix + strings.Repeat("s-_9", 10) + "abc"
	const admin = "Authorization: Bearer all-admin"
	for name, c := range map[string]struct{ path, body, header, want string }{
		"a value of the query":  {"/cluster/scrub?token=" + secret, "", "", "/cluster/scrub?…"},
		"a name of the query":   {"/cluster/scrub?" + secret, "", "", "/cluster/scrub?…"},
		"a known parameter":     {"/cluster/workers/n-1/drain?dry_run=" + secret, "", "", "/drain?dry_run=tiercel_…"},
		"a segment of the path": {"/cluster/jobs/" + secret + "/pause", "", "", "/cluster/jobs/tiercel_…/pause"},
		"percent-encoded": {"/cluster/jobs/tiercel%5f" + strings.TrimPrefix(secret, "tiercel_") + "/pause", "",
			"", "/cluster/jobs/tiercel_…/pause"},
		"a body":                {"/cluster/scrub", `{"token":"` + secret + `"}`, "", "/cluster/scrub"},
		"the id of the request": {"/cluster/scrub", "", "X-Request-Id: " + secret, "/cluster/scrub"},
		"what is known is there": {"/cluster/workers/n-1/drain?dry_run=true", "", "",
			"/cluster/workers/n-1/drain?dry_run=true"},
	} {
		var received []Action
		w := guarded(t, Config{Audit: func(a Action) { received = append(received, a) }})
		headers := []string{admin}
		if c.header != "" {
			headers = append(headers, c.header)
		}
		w.do("POST", storageURL+c.path, bodyOf(c.body), headers...)
		require.Len(t, received, 1, name)
		line, err := json.Marshal(received[0])
		require.NoError(t, err)
		assert.NotContains(t, string(line), secret[len("tiercel_"):], name)
		assert.Contains(t, received[0].Subject, c.want, name)
	}
}

func TestAudit_ATenantsAdminSearchesOnlyItsTenant(t *testing.T) {
	var searched []string
	w := guarded(t, Config{SearchAudit: func(_ context.Context, q api.AuditQuery) (api.AuditPage, error) {
		searched = append(searched, q.Tenant)
		return api.AuditPage{}, nil
	}})
	for _, who := range []string{"acme-admin", "all-admin"} {
		for _, query := range []string{"", "?tenant=umbrella"} {
			w.do("GET", storageURL+"/audit"+query, nil, "Authorization: Bearer "+who)
		}
	}
	assert.Equal(t, []string{"acme", "", "umbrella"}, searched)
}

func TestAudit_RecordsIndirectReadsOfAWatchedPath(t *testing.T) {
	records := make(chan Action, 10)
	w := guarded(t,
		Config{Audit: func(a Action) { records <- a }, Watched: func(tenant, path string, _ bool) model.Actions {
			return map[string]model.Actions{"acme/a": model.ActionRead}[tenant+path]
		}})
	const paths = `{"paths":["/b","/a"]}`
	for route, body := range map[string]string{"/copy": `{"from":"/a","to":"/b"}`, "/batch/read": paths,
		"/batch/stat": paths} {
		w.do("POST", storageURL+route, bodyOf(body), "Authorization: Bearer acme-rw", "Content-Type: application/json")
		require.Len(t, records, 1, route)
		a := <-records
		assert.Equal(t, "data acme-rw read /a", strings.Join([]string{a.Kind, a.Name, a.Access, a.Subject}, " "))
	}
}
