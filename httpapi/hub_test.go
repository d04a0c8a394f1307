package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

const (
	hubRepo         = "/models/o/n/"
	hubFiles        = "http://tiercel/hub/o/n/resolve/"
	hubAPI          = "http://tiercel/hub/api/models/o/n/"
	hubTransformers = "User-Agent: unknown/None; hf_hub/1.32.0; transformers/5.17.0; session_id/1"
)

// hubStore is a gateway in which the default tenant has releases of hubRepo. The newest is current.
type hubStore struct {
	*fakeGateway
	state    sync.Mutex
	all      []*messages.Release // newest first
	leased   []string
	onLease  func() // called once, before a lease is taken
	sequence uint64
}

func withHub(t *testing.T, cfg Config) (*world, *hubStore) {
	w := inMemory(t, cfg)
	s := &hubStore{fakeGateway: w.gw}
	w.server.env.Gateway = s
	return w, s
}

func (s *hubStore) publish(w *world, name string, files map[string]string) (id string) {
	s.state.Lock()
	defer s.state.Unlock()
	s.sequence++
	r := &messages.Release{Directory: hubRepo, Name: name, Id: fmt.Sprintf("%040x", s.sequence), Order: s.sequence}
	r.Key = r.Id
	for path, content := range files {
		sum := sha256.Sum256([]byte(content))
		_, err := w.gw.store(&model.PutRequest{
			Tenant: model.DefaultTenant, Path: releases.StoredPath(r, hubRepo+path),
			Digests: model.Digests{SHA256: sum[:]},
		}, []byte(content))
		require.NoError(w.t, err)
	}
	s.all = slices.Insert(s.all, 0, r)
	return r.Id
}

// drop removes a release, as if its leases had expired.
func (s *hubStore) drop(id string) {
	s.state.Lock()
	defer s.state.Unlock()
	s.all = slices.DeleteFunc(s.all, func(r *messages.Release) bool { return r.Id == id })
}

func (s *hubStore) release(tenant, dir, ref string) (*messages.Release, error) {
	s.state.Lock()
	defer s.state.Unlock()
	for _, r := range s.all {
		if tenant == model.DefaultTenant && dir == hubRepo && slices.Contains([]string{"latest", r.Id, r.Name}, ref) {
			return r, nil
		}
	}
	return nil, model.Errorf(model.CodeNotFound, "find", "none").With(model.DetailReason, model.ReasonNoRelease)
}

func (s *hubStore) ChangeRelease(_ context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	s.state.Lock()
	before := s.onLease
	s.onLease, s.leased = nil, append(s.leased, m.Name)
	s.state.Unlock()
	if before != nil {
		before()
	}
	r, err := s.release(m.Tenant, m.Directory, m.Name)
	return &messages.CommandResult{Id: m.Lease, Release: r}, err
}

func (s *hubStore) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	if m := q.GetRelease(); m != nil {
		r, err := s.release(q.Tenant, m.Directory, m.Ref)
		return &messages.QueryReply{Release: r}, err
	}
	if m := q.GetReleases(); m != nil {
		if r, err := s.release(q.Tenant, m.Directory, "latest"); err == nil {
			return &messages.QueryReply{Releases: &messages.ReleasesPage{Releases: []*messages.Release{r}}}, nil
		}
	}
	return s.fakeGateway.Query(ctx, q)
}

func (s *hubStore) List(ctx context.Context, req *messages.List) (*messages.ListReply, error) {
	if req.Of == messages.List_FILES {
		return s.fakeGateway.List(ctx, req)
	}
	r, err := s.release(req.Tenant, req.ReleaseDirectory, req.Release)
	if err != nil {
		return nil, err
	}
	root := releases.StoredPath(r, hubRepo)
	stored := func(path string) string { return root + strings.TrimPrefix(path, hubRepo) }
	user := func(path string) string { return strings.Replace(path, root, hubRepo, 1) }
	page, err := s.fakeGateway.List(ctx, &messages.List{
		Tenant: req.Tenant, Prefix: stored(req.Prefix), After: stored(req.After), Delimiter: req.Delimiter,
		Limit: min(req.Limit-1, 1) + 1, // at most two entries, also for limit 0
	})
	for _, f := range page.Files {
		f.Path = user(f.Path)
	}
	for i, prefix := range page.Prefixes {
		page.Prefixes[i] = user(prefix)
	}
	page.Next = user(page.Next)
	return page, err
}

func TestHub_AFileHasItsReleaseAndAnETagOfItsContent(t *testing.T) {
	w, s := withHub(t, Config{})
	first := s.publish(w, "v1", map[string]string{"same": "0123", "a b": "old"})
	second := s.publish(w, "v2", map[string]string{"same": "0123", "a b": "new"})
	etag := func(id, path string) string { return w.do("HEAD", hubFiles+id+"/"+path, nil).header.Get("ETag") }
	sum := fmt.Sprintf(`"%x"`, sha256.Sum256([]byte("0123")))
	assert.Equal(t, sum, etag(first, "same"))
	assert.Equal(t, sum, w.do("HEAD", hubFiles+"main/same", nil).header.Get("X-Linked-Etag"))
	assert.Contains(t, string(w.do("GET", hubAPI+"tree/main", nil).body),
		`"lfs":{"oid":`+sum+`,"size":4,"pointerSize":126}`)
	assert.Equal(t, etag(first, "same"), etag(second, "same"))
	assert.NotEqual(t, etag(first, "a%20b"), etag(second, "a%20b"))

	r := w.do("HEAD", hubFiles+"main/a%20b", nil)
	assert.Equal(t, 307, r.status, "the GET after a HEAD must not resolve main again")
	assert.Equal(t, "/hub/o/n/resolve/"+second+"/a%20b", r.header.Get("Location"))

	r = w.do("GET", hubFiles+"v1/a%20b", nil)
	assert.Equal(t, "old", string(r.body))
	assert.Equal(t, first, r.header.Get("X-Repo-Commit"))
	assert.Equal(t, "sandbox", r.header.Get("Content-Security-Policy"))

	same := etag(first, "same")
	r = w.do("GET", hubFiles+"main/same", nil, "Range: bytes=2-", "If-Range: "+same, "If-Match: "+same)
	assert.Equal(t, "23", string(r.body))
	assert.Equal(t, 304, w.do("GET", hubFiles+"main/same", nil, "If-None-Match: "+same).status)
	assert.Equal(t, 412, w.do("GET", hubFiles+"main/a%20b", nil, "If-Match: "+same).status)
	assert.Equal(t, []string{first, second}, s.leased)
}

func TestHub_HeadWithholdsASizeThatTheClientWouldReject(t *testing.T) {
	w, s := withHub(t, Config{})
	id := s.publish(w, "v1", map[string]string{"f": "a"})
	file, err := w.gw.find(model.DefaultTenant, releases.StoredPath(s.all[0], hubRepo+"f"))
	require.NoError(t, err)
	for _, c := range []struct {
		size        uint64
		agent, want string
	}{
		{50e9, "unknown/None; hf_hub/1.32.0", "50000000000"},
		{50e9 + 1, "unknown/None; hf_hub/1.31.0; python/3.12", "withheld"},
		{50e9 + 1, "transformers/5.17.0; hf_hub/2.0.0.dev0", "withheld"},
		{50e9 + 1, "unknown/None; hf_hub/1.30.2", "50000000001"},
		{50e9 + 1, "unknown/None; hf_hub/0.36.0", "50000000001"},
		{50e9 + 1, "curl/8.14", "50000000001"},
	} {
		file.row.SizeBytes = c.size
		redirect := w.do("HEAD", hubFiles+"main/f", nil, "User-Agent: "+c.agent)
		assert.Equal(t, c.want, redirect.header.Get("X-Linked-Size"), c.agent)
		r := w.do("HEAD", hubFiles+id+"/f", nil, "User-Agent: "+c.agent)
		assert.Equal(t, c.want, r.header.Get("X-Linked-Size"), c.agent)
		assert.Equal(t, c.want == "withheld", r.header.Get("Vary") == "User-Agent", c.agent)
		assert.Equal(t, fmt.Sprint(c.size), r.header.Get("Content-Length"), c.agent)
	}
}

func TestHub_ErrorsHaveTheCodeOfTheClientsException(t *testing.T) {
	w, s := withHub(t, Config{})
	id := s.publish(w, "v1", map[string]string{"dir/a": "a"})
	w.stored("/models/plain/a", nil)
	for url, want := range map[string][3]string{
		hubFiles + "main/dir":                        {"EntryNotFound", id, `has no "dir"`},
		hubFiles + "main/%C3%A9":                     {"EntryNotFound", id, `\u00e9`},
		hubAPI + "tree/main/di":                      {"EntryNotFound", id, `has no "di"`},
		hubFiles + "v2/a":                            {"RevisionNotFound", "", "tiercel release ls /models/o/n"},
		hubAPI + "revision/refs%2Fpr%2F1":            {"RevisionNotFound", "", `or branch "refs/pr/1"`},
		"http://tiercel/hub/plain/resolve/main/a":    {"RevisionNotFound", "", "tiercel release publish /models/plain"},
		"http://tiercel/hub/api/datasets/o/n":        {"RepoNotFound", "", "no directory /datasets/o/n"},
		"http://tiercel/hub/api/models/o/other/refs": {"RepoNotFound", "", "no directory /models/o/other"},
	} {
		r := w.do("HEAD", url, nil)
		assert.Equal(t, 404, r.status, url)
		assert.Equal(t, want[0], r.header.Get("X-Error-Code"), url)
		assert.Equal(t, want[1], r.header.Get("X-Repo-Commit"), url)
		assert.Contains(t, r.header.Get("X-Error-Message"), want[2], url)
	}
}

func TestHub_ADeletedReleaseNeverLooksLikeAMissingFile(t *testing.T) {
	w, s := withHub(t, Config{})
	s.publish(w, "v1", map[string]string{"a": "1"})
	second := s.publish(w, "v2", map[string]string{"a": "2"})
	s.onLease = func() { s.drop(second) }
	assert.Equal(t, "1", string(w.do("GET", hubFiles+"main/a", nil).body), "main is resolved again")

	third := s.publish(w, "v3", map[string]string{"a": "3"})
	w.gw.onStat = func(string) error {
		s.drop(third)
		return model.Errorf(model.CodeNotFound, "stat", "no file")
	}
	assert.Equal(t, "RevisionNotFound", w.do("HEAD", hubFiles+"main/a", nil).header.Get("X-Error-Code"))
}

func TestHub_ACookieKeepsALoadAtOneRelease(t *testing.T) {
	w, s := withHub(t, Config{})
	jar, _ := cookiejar.New(nil)
	head := func(address string, headers ...string) http.Header {
		u, _ := url.Parse(address)
		for _, cookie := range jar.Cookies(u) {
			headers = append(headers, "Cookie: "+cookie.String())
		}
		h := w.do("HEAD", address, nil, headers...).header
		jar.SetCookies(u, (&http.Response{Header: h}).Cookies())
		return h
	}
	commit := func(address string) string { return head(address, hubTransformers).Get("X-Repo-Commit") }
	files := map[string]string{"config.json": "", "weights": ""}
	first := s.publish(w, "v1", files)
	assert.Equal(t, first, commit(hubFiles+"main/config.json"))
	second := s.publish(w, "v2", files)
	assert.Empty(t, commit(hubFiles+"main/adapter_config.json"), "the client must not cache that it is missing")
	for _, address := range []string{hubFiles + "main/weights", hubAPI + "revision/main"} {
		assert.Equal(t, second, head(address).Get("X-Repo-Commit"), "another library in the same process")
		assert.Equal(t, first, commit(address), address)
	}
	assert.Equal(t, second, commit(hubFiles+"v2/weights"))

	s.drop(first)
	for range 2 { // libraries ignore the errors of optional files
		assert.Equal(t, "RevisionNotFound", head(hubFiles+"main/weights", hubTransformers).Get("X-Error-Code"))
	}
	assert.Equal(t, second, commit(hubFiles+"main/config.json"), "the next load")
	assert.Equal(t, second, commit(hubFiles+"main/weights"))
}

func TestHub_OnlyResponsesForTheIDOfAReleaseAreCacheable(t *testing.T) {
	upstream := strings.Repeat("a", 40)
	for scope, cfg := range map[string]Config{"public": {}, "private": {Tokens: fixtures.Tokens}} {
		w, s := withHub(t, cfg)
		id := s.publish(w, upstream, map[string]string{"a": "a"})
		for address, want := range map[string]string{
			hubFiles + id + "/a": scope, hubAPI + "tree/" + id: scope,
			hubFiles + id + "/b": "no-store", hubFiles + "main/a": "no-store", hubFiles + upstream + "/a": "no-store",
		} {
			h := w.do("GET", address, nil, "Authorization: Bearer all-ro").header
			assert.Regexp(t, "^"+want, h.Get("Cache-Control"), address)
			assert.Equal(t, upstream, h.Get("X-Repo-Commit"), address)
		}
	}
}

func hubEntries(t *testing.T, r reply) (paths []string) {
	var entries []struct{ Type, Path string }
	require.NoError(t, json.Unmarshal(r.body, &entries), "%s", r.body)
	for _, e := range entries {
		paths = append(paths, e.Path+map[string]string{"directory": "/"}[e.Type])
	}
	return paths
}

func TestHub_ThePagesOfATreeAreOfOneRelease(t *testing.T) {
	for query, want := range map[string][]string{
		"?recursive=True":  {"a", "d/", "d/1", "d/2", "d/e/", "d/e/3", "z"},
		"?recursive=False": {"a", "d/", "z"},
		"/d?recursive=1":   {"d/1", "d/2", "d/e/", "d/e/3"},
	} {
		w, s := withHub(t, Config{})
		s.publish(w, "v1", map[string]string{"a": "", "d/1": "", "d/2": "", "d/e/3": "", "z": ""})
		var got []string
		for url := hubAPI + "tree/main" + query; url != ""; {
			r := w.do("GET", url, nil)
			got = append(got, hubEntries(t, r)...)
			url, _, _ = strings.Cut(strings.TrimPrefix(r.header.Get("Link"), "<"), ">")
			s.publish(w, "later", map[string]string{"zz": ""})
		}
		assert.Equal(t, want, got, query)
	}
}

func TestHub_ExpandedEntriesHaveACommitOnEveryPage(t *testing.T) {
	w, s := withHub(t, Config{})
	s.publish(w, "v1", map[string]string{"a": "", "b": "", "c": "", "d": "", "e": ""})
	const commit = `"lastCommit":{"id":"[0-9a-f]{40}","title":"v1","date":"[^"]+Z"}`
	for url := hubAPI + "tree/main?expand=True"; url != ""; {
		r := w.do("GET", url, nil)
		assert.Regexp(t, commit, string(r.body))
		url, _, _ = strings.Cut(strings.TrimPrefix(r.header.Get("Link"), "<"), ">")
	}
	assert.Regexp(t, commit, string(w.do("POST", hubAPI+"paths-info/main", strings.NewReader("paths=a")).body))
	assert.NotRegexp(t, commit, string(w.do("GET", hubAPI+"tree/main", nil).body))
}

func TestHub_PathsInfoLeavesOutWhatIsMissing(t *testing.T) {
	w, s := withHub(t, Config{})
	s.publish(w, "v1", map[string]string{"a": "", "d.txt": "", "d/1": ""})
	post := func(form string) reply { return w.do("POST", hubAPI+"paths-info/main", strings.NewReader(form)) }
	assert.Equal(t, []string{"a", "d/"}, hubEntries(t, post("paths=a&paths=d&paths=d.&paths=..&paths=&expand=False")))
	assert.Equal(t, 400, post(strings.Repeat("paths=a&", 1001)).status)
}

func TestHub_TakesThePipelineAndRejectsWrites(t *testing.T) {
	w, s := withHub(t, Config{Tokens: fixtures.Tokens})
	s.publish(w, "v1", map[string]string{"a": "a"})
	for token, want := range map[string]int{"all-ro": 200, "unknown": 401, "acme-rw": 404} {
		assert.Equal(t, want, w.do("GET", hubFiles+"main/a", nil, "Authorization: Bearer "+token).status, token)
	}
	assert.Contains(t, w.do("HEAD", hubFiles+"main/a", nil).header.Get("X-Error-Message"), "HF_TOKEN")
	for _, method := range []string{"PUT", "PATCH", "DELETE"} {
		r := w.do(method, hubAPI+"commit/main", nil, "Authorization: Bearer all-admin")
		assert.Equal(t, 405, r.status, method)
		assert.Contains(t, string(r.body), `{"error":"Tiercel does not support`, method)
	}
	r := w.raw("PUT /hub/a/resolve/main/f HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer all-admin\r\n" +
		"Expect: 100-continue\r\nContent-Length: 9\r\n\r\n")
	assert.Equal(t, 405, r.status)
	metrics := w.do("GET", "http://tiercel/metrics", nil, "Authorization: Bearer all-ro")
	assert.Contains(t, string(metrics.body), `route="/hub/{path}"`)

	open, _ := withHub(t, Config{})
	assert.Equal(t, 403, open.do("GET", "http://evil.example/hub/o/n/resolve/main/a", nil).status)
}
