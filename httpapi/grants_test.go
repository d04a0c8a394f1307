package httpapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

const asJob = "Authorization: Bearer job"

// withGrants returns a world in which the token "job" may read and write some prefixes.
func withGrants(t *testing.T, prefixes ...string) *world {
	who := &model.Principal{Name: "job", Tenant: model.DefaultTenant}
	for _, prefix := range prefixes {
		who.Grants = append(who.Grants, model.Grant{Prefix: prefix, Actions: model.ActionRead | model.ActionWrite})
	}
	other := *who
	other.Name = "other"
	return inMemory(t, Config{Tokens: fixtures.Bearers{"job": who, "other": &other}})
}

func TestGrants_AListingIsAsIfOnlyTheReadableFilesExisted(t *testing.T) {
	all, readable := withGrants(t, "/a/b", "/a/b/c/", "/a/b-c/", "/a/f", "/empty/", "/z/y/"), withGrants(t, "/")
	for _, path := range []string{"/a/b", "/a/b/1", "/a/b/c/2", "/a/b/d", "/a/b-c/3", "/z/y/4"} {
		all.stored(path, nil)
		readable.stored(path, nil)
	}
	for _, path := range []string{"/a/a", "/a/b!", "/a/b-c", "/a/bc/1", "/a/f2", "/m/1", "/z/y", "/z/z"} {
		all.stored(path, nil)
	}
	list := func(w *world, query string) (names []string) {
		for cursor, more := "", true; more; more = cursor != "" {
			var page api.Listing
			r := w.get(query+"&cursor="+cursor, asJob)
			require.Equal(t, 200, r.status, "%s", r.body)
			require.NoError(t, json.Unmarshal(r.body, &page))
			for _, f := range page.Files {
				names = append(names, f.Path)
			}
			names, cursor = append(names, page.Prefixes...), page.NextCursor
		}
		return names
	}
	for _, prefix := range []string{"", "/", "/a", "/a/", "/a/b", "/a/b/", "/a/f", "/z/"} {
		for i := range 8 {
			query := fmt.Sprintf("?prefix=%s&limit=%d&delimiter=%s", prefix, 1+i/2, "/"[:i%2])
			assert.Equal(t, list(readable, query), list(all, query), query)
		}
	}
	wantError(t, all.get("?prefix=/m/", asJob), 403, "permission_denied")
	wantError(t, all.get("/z/y", asJob), 404, "not_found")
	assert.Contains(t, string(all.do("GET", storageURL+"/versions?path=/z/y", nil, asJob).body), `"versions":[]`)
	forged := parse.EncodeCursor(model.DefaultTenant, "/a/f", "versions", strings.Repeat("\x01", 16)+"/a/f2")
	wantError(t, all.do("GET", storageURL+"/versions?path=/a/f&cursor="+forged, nil, asJob), 400, "invalid_argument")
}

func TestGrants_ABatchReadDecidesEachPath(t *testing.T) {
	w := withGrants(t, "/a/")
	w.stored("/a/1", []byte("x"))
	w.stored("/b/1", []byte("x"))
	r := w.do("POST", storageURL+"/batch/read", strings.NewReader(`{"paths":["/b/1","/a/1"]}`), asJob)
	assert.Equal(t, []entryOf{{"b/1", "", "permission_denied"}, {"a/1", "x", ""}}, readTar(t, r.body))
}

func TestGrants_AWriterLooksFilesUpAndFindsNone(t *testing.T) {
	s := newGrantedServer()
	s.who.Grants = []model.Grant{{Prefix: modelDir, Actions: model.ActionWrite}}
	_, response := s.gets(t, `POST /batch/stat {"paths":["$F"]}`)
	assert.Contains(t, response, `{"files":[]}`)
}

func TestGrants_EachPrincipalHasItsOwnIdempotencyKeys(t *testing.T) {
	w := withGrants(t, "/a/")
	for _, token := range []string{"job", "job", "other"} {
		w.put("/a/1", nil, "Authorization: Bearer "+token, "Idempotency-Key: k")
	}
	assert.Equal(t, w.gw.puts[0].IdempotencyKey, w.gw.puts[1].IdempotencyKey)
	assert.NotEqual(t, w.gw.puts[0].IdempotencyKey, w.gw.puts[2].IdempotencyKey)
	w.put("/a/1", nil, asJob, "Idempotency-Key: another")
	owner := func(put int) string { return strings.Fields(w.gw.puts[put].IdempotencyKey)[0] }
	assert.Equal(t, owner(0), owner(3))
	assert.NotEqual(t, owner(0), owner(2))
}

func TestGrants_NoResponseNamesAnotherDirectory(t *testing.T) {
	s := newGrantedServer()
	s.who.Grants = []model.Grant{{Prefix: otherDir, Actions: model.ActionRead}}
	for status, serve := range map[string]func(*request.Call) error{
		"500": func(c *request.Call) error { return c.AnswerValue(modelFile) }, // it forgets to authorize
		"429": func(*request.Call) error {
			return model.Errorf(model.CodeOverloaded, "publish", "%s is busy", modelDir).
				With(model.DetailReason, "directory_busy").With("directory", modelDir)
		},
	} {
		s.routeOf("GET", []byte(request.BasePath+"/files")).Serve = serve
		got, response := s.gets(t, "GET /files")
		assert.False(t, got, response)
		assert.Contains(t, response, "HTTP/1.1 "+status)
	}
}

func TestGrants_TheRoleMetricsReadsNothingElse(t *testing.T) {
	var open []string
	for _, rt := range newGrantedServer().routes {
		if !rt.Needs.Open && rt.Needs.Check(&model.Principal{Role: model.RoleMetrics}) == nil {
			open = append(open, rt.Pattern)
		}
	}
	assert.Equal(t, []string{request.BasePath + "/whoami", "/metrics"}, open)
}

func TestWhoami_ExplainsADecision(t *testing.T) {
	w := withGrants(t, "/a/")
	for query, want := range map[string]api.Decision{
		"can=write&path=/a/1":      {Allowed: true, Reason: `"job" has a grant of read,write on /a/`},
		"can=read,delete&path=/a/": {Reason: `"job" has no grant of delete on /a/`},
		"can=read":                 {Reason: `"job" has no grant of read on /`},
	} {
		var who api.Identity
		require.NoError(t, json.Unmarshal(w.do("GET", storageURL+"/whoami?"+query, nil, asJob).body, &who))
		assert.Equal(t, &want, who.Decision)
	}
}

func TestGrants_TheDigestOfAReleaseNeedsRead(t *testing.T) {
	s := newGrantedServer()
	s.gw.release = &messages.Release{Directory: modelDir, Digest: "sum"}
	for actions, want := range map[model.Actions]string{model.ActionPublish: "", model.FileActions: "sum"} {
		s.who.Grants = []model.Grant{{Prefix: modelDir, Actions: actions}}
		for _, op := range []string{` {$R}`, `/activate {$R}`, `/keep {$R,"keep":true}`} {
			_, response := s.gets(t, "POST /releases"+op)
			assert.Contains(t, response, `"digest":"`+want+`"`, op)
		}
	}
}
