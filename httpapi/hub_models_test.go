package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const hubModels = "http://tiercel/hub/api/models"

// repoStore has further repositories, without files.
type repoStore struct {
	*hubStore
	current []*messages.Release // by directory
}

// withRepos returns a world with a model at hubRepo, and n others of which the later ones are newer.
func withRepos(t *testing.T, n int, grants ...string) (*world, *repoStore) {
	w := withGrants(t, grants...)
	s := &repoStore{hubStore: &hubStore{fakeGateway: w.gw}}
	w.server.env.Gateway = s
	s.publish(w, "v1", map[string]string{
		"README.md": "---\nlicense: secret\n---\n", "a": "",
		"config.json": `{"model_type":"bert","architectures":["BertForMaskedLM"]}`,
	})
	for i := range int64(n) {
		dir := fmt.Sprintf("/models/a/M%05d/", i)
		s.current = append(s.current, &messages.Release{Directory: dir, CreatedUnixMs: i})
	}
	s.current = append(s.current, s.all[0], &messages.Release{Directory: hubRepo + "nested/"})
	for strings.Contains(string(w.do("GET", hubModels+"/o/n", nil, asJob).body), "metadataIncomplete") {
		t.Log("the machine has stalled")
	}
	return w, s
}

func (s *repoStore) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	req := q.GetCurrentReleases()
	if req == nil {
		return s.hubStore.Query(ctx, q)
	}
	page := &messages.ReleasesPage{}
	for _, r := range s.current {
		if len(page.Releases) == 500 {
			page.Next = page.Releases[499].Directory
			break
		}
		if r.Directory > req.After && strings.HasPrefix(r.Directory, req.Prefix) {
			page.Releases = append(page.Releases, r)
		}
	}
	return &messages.QueryReply{Releases: page}, nil
}

func listedModels(w *world, query string) (ids []string) {
	for url := hubModels + "?" + query; url != ""; {
		r := w.do("GET", url, nil, asJob)
		var page []struct{ ID string }
		require.NoError(w.t, json.Unmarshal(r.body, &page), "%s", r.body)
		require.LessOrEqual(w.t, len(page), model.MaxListLimit)
		for _, repo := range page {
			ids = append(ids, repo.ID)
		}
		url, _, _ = strings.Cut(strings.TrimPrefix(r.header.Get("Link"), "<"), ">")
	}
	return ids
}

func TestHubModels_AreSearchedAndSortedAcrossPages(t *testing.T) {
	w, _ := withRepos(t, 2100, "/")
	all := listedModels(w, "author=a")
	assert.Len(t, all, 2100)
	assert.IsIncreasing(t, all)
	slices.Reverse(all)
	for query, want := range map[string][]string{
		"sort=lastModified":                      append(all, "o/n"),
		"sort=lastModified&limit=3&search=m0209": all[:10],
		"search=a/+2099":                         {"a/M02099"},
		"pipeline_tag=fill-mask":                 {"o/n"},
		"filter=bert&filter=license:secret":      {"o/n"},
		"filter=bert&filter=other":               nil,
	} {
		assert.Equal(t, want, listedModels(w, query), query)
	}
	for _, query := range []string{"apps=vllm", "limit=0", "author=..", "sort=size", "cursor=x"} {
		assert.Equal(t, 400, w.do("GET", hubModels+"?"+query, nil, asJob).status, query)
	}
}

func TestHubModels_ARequestScansABoundedNumber(t *testing.T) {
	w, _ := withRepos(t, 50_001, "/")
	assert.Equal(t, "[]\n", string(w.do("GET", hubModels+"?search=o/n", nil, asJob).body))
	assert.Equal(t, []string{"o/n"}, listedModels(w, "search=o/n"))
	assert.Equal(t, 413, w.do("GET", hubModels+"?search=o/n&sort=lastModified", nil, asJob).status)
}

func TestHubModels_ShowOnlyWhatTheCallerMayRead(t *testing.T) {
	w, _ := withRepos(t, 20, "/models/a/M0001", "/models/a/M00002", "/models/a/M00003/sub/", "/models/o/")
	assert.Equal(t, []string{"a/M00002", "o/n"}, listedModels(w, "limit=1"))
	assert.Empty(t, listedModels(w, "author=b"))
	info := func() string { return string(w.do("GET", hubModels+"/o/n?blobs=True", nil, asJob).body) }
	assert.Contains(t, info(), `"cardData":{"license":"secret"}`)
	assert.Equal(t, 3, strings.Count(info(), `"lfs":{"sha256"`))

	deny := func(action, resource string) {
		p, err := policy.Parse(fmt.Appendf(nil, `{"Statement":{"Effect":"Deny","Principal":"*","Action":%q,`+
			`"Resource":%q}}`, action, policy.ARNPrefix+resource), "models")
		require.NoError(t, err)
		w.server.env.Config.Policies = &tripwire{policies: map[string]*policy.Policy{"models": p}}
	}
	cardEntry := func() string {
		return regexp.MustCompile(`\{[^{]*"README.md".*?\}`).FindString(
			string(w.do("GET", hubModels+"/o/n/tree/main", nil, asJob).body))
	}
	contentID := regexp.MustCompile(`"oid":"\w{40}"`).FindString(cardEntry())
	require.NotEmpty(t, contentID)
	deny("s3:GetObject", hubRepo[1:]+"README.md")
	assert.Contains(t, cardEntry(), "README.md")
	assert.NotContains(t, cardEntry(), contentID, "it would confirm a guess of the content")
	assert.NotContains(t, info(), "secret")
	assert.Contains(t, info(), "fill-mask")
	assert.Equal(t, 2, strings.Count(info(), `"lfs":{"sha256"`))
	assert.Empty(t, listedModels(w, "filter=license:secret"))
	deny("s3:ListBucket", "models")
	assert.Empty(t, listedModels(w, ""))
}

func TestHubModels_AnUnreadableCardDoesNotFailTheDescription(t *testing.T) {
	w, s := withHub(t, Config{})
	id := s.publish(w, "v1", map[string]string{"README.md": "text"})
	w.gw.onRead = func(*messages.Extent, uint64, uint64) error { return model.Errorf(model.CodeCorrupt, "", "lost") }
	body := string(w.do("GET", hubModels+"/o/n", nil).body)
	assert.Contains(t, body, id)
	assert.Contains(t, body, `"metadataIncomplete":true`)
}

func TestHubModels_CommitsAndRefsHaveMessagesTagsAndUpstreamIds(t *testing.T) {
	w, s := withHub(t, Config{})
	upstream := strings.Repeat("ab", 20)
	s.publish(w, upstream, nil)
	s.all[0].Message, s.all[0].Author, s.all[0].Tags = "Title\n\nBody", "ann", []string{"best"}
	assert.JSONEq(t, `[{"id":"`+upstream+`","title":"Title","message":"Body","authors":[{"user":"ann"}],
		"date":"1970-01-01T00:00:00.000Z"}]`, string(w.do("GET", hubAPI+"commits/main", nil).body))
	assert.Contains(t, string(w.do("GET", hubAPI+"refs", nil).body),
		`"tags":[{"name":"best","ref":"refs/tags/best","targetCommit":"`+upstream+`"}]`)
}

func TestHubModels_OnlyPagesRedirectABrowserWithoutAToken(t *testing.T) {
	w := withGrants(t, "/")
	for path, want := range map[string]string{
		"o/n":                     "../../#/models?repo=o%2Fn",
		"_/n":                     "../../#/models?repo=n",
		"n/commit/abc":            "../../../#/models?repo=n&revision=abc",
		"datasets/o/n/tree/main/": "../../../../../../#/models?kind=datasets&repo=o%2Fn&revision=main",
		"o/n/blob/v1/a%20b/f":     "../../../../../../#/models?file=a+b%2Ff&repo=o%2Fn&revision=v1",
		"%0d%0aa&b":               "../#/models?repo=%0D%0Aa%26b",
		"o/n/resolve/main/f":      "",
		"n/resolve/tree/f":        "",
		"api/models":              "",
	} {
		r := w.do("GET", "http://tiercel/hub/"+path, nil, "Accept: text/html,*/*")
		assert.Equal(t, want, r.header.Get("Location"), path)
		assert.Equal(t, want == "", r.status == 401, path)
		assert.Equal(t, 401, w.do("GET", "http://tiercel/hub/"+path, nil).status, path)
	}
}

func TestHubModels_GitGetsAdviceWithoutAToken(t *testing.T) {
	w := withGrants(t, "/")
	for path, want := range map[string]string{
		"o/n":              "hf download o/n --local-dir",
		"o/n-1.5.git":      "tiercel get /models/o/n-1.5/ ",
		"_/n.git":          "tiercel get /models/n/ ",
		"datasets/o/n.git": "hf upload o/n DIR --repo-type dataset",
		"datasets/n":       "tiercel get /datasets/n/ ",
		"o/$(id)":          "hf download ORG/NAME ",
		"o/n/tree/main":    "hf download ORG/NAME ",
	} {
		r := w.do("GET", "http://tiercel/hub/"+path+"/info/refs?service=git-upload-pack", nil)
		assert.Equal(t, 403, r.status, path)
		assert.Contains(t, string(r.body), want, path)
	}
	assert.Equal(t, 401, w.do("GET", hubFiles+"main/info/refs", nil).status, "a file may have this name")
}
