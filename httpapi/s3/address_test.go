package s3

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// oneRelease adds the release v1 of /pail/shut/ to a store.
type oneRelease struct {
	*rowStore
	release         *messages.Release
	lookups, leases int
}

func (s *oneRelease) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	req := q.GetRelease()
	if req == nil {
		return s.rowStore.Query(ctx, q)
	}
	s.lookups++
	missing := model.Errorf(model.CodeNotFound, "list", "none").With(model.DetailReason, model.ReasonNoRelease)
	if req.Ref == "ended" {
		return nil, missing.With(model.DetailGone, "true")
	}
	if req.Directory != s.release.Directory || (req.Ref != "v1" && req.Ref != s.release.Id) {
		return nil, missing
	}
	return &messages.QueryReply{Release: s.release}, nil
}

func (s *oneRelease) ChangeRelease(context.Context, *messages.ChangeRelease) (*messages.CommandResult, error) {
	s.leases++
	return &messages.CommandResult{}, nil
}

func releasedSite(t *testing.T) (*site, *oneRelease) {
	s, r := newSite(t), &messages.Release{Directory: "/pail/shut/", Name: "v1", Id: strings.Repeat("a", 40)}
	store := &oneRelease{rowStore: s.store, release: r}
	store.rows[model.DefaultTenant+releases.StoredPath(r, "/pail/shut/a")] = &messages.FileRow{Version: 1}
	s.server.Store, s.server.Leases = store, releases.NewLeases(env.Live{})
	return s, store
}

func TestAddress_PoliciesSeeTheRealKey(t *testing.T) {
	const source = "x-amz-copy-source: pail/shut%40v1/a"
	prefix := `"Condition":{"StringLike":{"s3:prefix":"shut/*"}}`
	copied := `"Condition":{"StringLike":{"s3:x-amz-copy-source":"pail/shut/*"}}`
	for _, c := range [][]string{
		{says(deny, "*", "GetObject", "/shut/*"), "GET /pail/shut@v1/a"},
		{says(deny, "*", "GetObject", "/shut/*"), "PUT /pail/b", source},
		{says(deny, "*", "GetObjectVersion", "/shut/*"), "GET /pail/shut@v1/a"},
		{says(deny, "*", "GetObjectVersion", "/shut/*"), "PUT /pail/b", source},
		{says(deny, "*", "PutObject", "/*", copied), "PUT /pail/b", source},
		{says(deny, "*", "ListBucket", "", prefix), "GET /pail?prefix=shut@v1/"},
		{says(deny, "*", "ListBucket", "", prefix), "GET /pail?prefix=shut@v1"},
	} {
		s, _ := releasedSite(t)
		s.want("", "writer", c[1], "", c[2:]...)
		s.setPolicy(c[0])
		s.want("AccessDenied", "writer", c[1], "", c[2:]...)
	}
}

func TestAddress_AccessToTheAddressGivesNoneToTheRelease(t *testing.T) {
	s, store := releasedSite(t)
	for key, prefix := range map[string]string{"real": "/pail/shut/", "literal": "/pail/shut@v1/"} {
		s.keys[key] = model.Principal{Grants: []model.Grant{{Prefix: prefix, Actions: model.ActionRead}}}
	}
	s.setPolicy(says(allow, "*", "GetObjectVersion", "/shut@*"))
	for _, key := range []string{"literal", ""} {
		s.want("AccessDenied", key, "GET /pail/shut@v1/a", "")
		s.want("AccessDenied", key, "GET /pail?prefix=shut@v1/", "")
	}
	assert.Zero(t, store.leases)
	s.want("", "real", "GET /pail/shut@v1/a", "")
	s.want("", "real", "GET /pail?prefix=shut@v1/", "")
	s.want("", "", s.presigned("real", "GET /pail/shut@v1/a"), "")
	assert.Equal(t, 1, store.leases)
}

func TestAddress_OnlyAnIDIsCacheable(t *testing.T) {
	s, store := releasedSite(t)
	s.setPolicy(says(allow, "*", "GetObjectVersion", "/shut/*"))
	header := func(code, key, rest string) string {
		return string(s.answers(code, s.request(key, "GET /pail/shut@"+rest, "")).Header.Peek("Cache-Control"))
	}
	assert.Regexp(t, "^private, .*immutable", header("", "reader", store.release.Id+"/a"))
	assert.Regexp(t, "^public, ", header("", "", store.release.Id+"/a"))
	assert.Empty(t, header("", "reader", "v1/a"))
	assert.Empty(t, header("NoSuchKey", "reader", store.release.Id+"/b"))
}

func TestAddress_LookupsAreFewAndOnlyForDirectoriesWithAnAt(t *testing.T) {
	s, store := releasedSite(t)
	for _, key := range []string{"shut/b", "shut/icon@2x.png", "@scope/a"} {
		s.want("", "writer", "PUT /pail/"+key, "")
	}
	assert.Zero(t, store.lookups)
	s.want("", "writer", "PUT /pail/"+strings.Repeat("a@b/", 100)+"c", "")
	assert.Equal(t, 4, store.lookups)
}

func TestAddress_APolicyMustAllowVersions(t *testing.T) {
	for _, c := range []struct{ plain, versions, resource, request string }{
		{"GetObject", "GetObjectVersion", "/*", "GET /pail/shut@v1/a"},
		{"ListBucket", "ListBucketVersions", "", "GET /pail?prefix=shut@v1/"},
	} {
		s, _ := releasedSite(t)
		s.setPolicy(says(allow, "*", c.plain, c.resource))
		s.want("AccessDenied", "", c.request, "")
		s.setPolicy(says(allow, "*", c.versions, c.resource))
		s.want("", "", c.request, "")
	}
}

func TestEveryOperation_IgnoresPlainFilesAtAnEndedAddress(t *testing.T) {
	eachOperation(t, func(outer *site, op *operation) {
		lists := strings.HasPrefix(op.name, "ListObject")
		older := op.name == "AbortMultipartUpload" || op.name == "ListParts" // the upload may precede the release
		if (!lists && !strings.Contains(op.route, " object")) || older || op.action == "" {
			return
		}
		edits := []func(*http.Request){func(req *http.Request) { req.URL.Path = "/pail/shut@ended/a" }}
		if lists {
			edits[0] = func(req *http.Request) { req.URL.RawQuery += "&prefix=shut%40ended%2F" }
		}
		if op.access == copiesObject {
			edits = append(edits, func(req *http.Request) { req.Header.Set("X-Amz-Copy-Source", "pail/shut@ended/a") })
		}
		for _, edit := range edits {
			s, store := releasedSite(outer.t)
			store.rows[model.DefaultTenant+"/pail/shut@ended/a"] = &messages.FileRow{Version: 1}
			req, writes := s.requestFor(op, "", ""), store.writes
			edit(req)
			response, _ := s.send(s.signNow(req, "writer"))
			assert.Contains(s.t, []int{http.StatusNotFound, http.StatusMethodNotAllowed}, response.StatusCode())
			assert.Equal(s.t, writes, store.writes)
			assert.Positive(s.t, store.lookups)
		}
	})
}

func TestAddress_PoliciesSeeTheTagsOfThePlainFileWithTheSameContent(t *testing.T) {
	s, store := releasedSite(t)
	secret := `"Condition":{"StringEquals":{"s3:ExistingObjectTag/class":"secret"}}`
	s.setPolicy(says(deny, "*", "GetObjectVersion", "/*", secret))
	plain := &messages.FileRow{Version: 2, SharedCharge: 1, Meta: map[string]string{model.MetaTags: "class=secret"}}
	plain.SizeBytes = 1
	store.rows[model.DefaultTenant+"/pail/shut/a"] = plain
	s.want("", "writer", "GET /pail/shut@v1/a", "")
	store.rows[model.DefaultTenant+releases.StoredPath(store.release, "/pail/shut/a")].SharedCharge = 1
	s.want("AccessDenied", "writer", "GET /pail/shut@v1/a", "")
}
