package upstreamtest

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // Git's hash
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Hub is a hub and its CDN. Files named *.bin are in LFS.
type Hub struct {
	URL, CDNHost string

	mu        sync.Mutex
	revisions map[string]map[string]string // commits by repository and revision
	commits   map[string]map[string]string // object ids by commit and path
	objects   map[string]string
	requests  []string
	handlers  map[string]http.HandlerFunc
}

// InMemory returns a hub that clients reach only by using it as their transport.
func InMemory() *Hub {
	return &Hub{
		URL: "http://hub.test", CDNHost: "cdn.test",
		revisions: map[string]map[string]string{}, commits: map[string]map[string]string{},
		objects: map[string]string{}, handlers: map[string]http.HandlerFunc{},
	}
}

// RoundTrip implements http.RoundTripper.
func (h *Hub) RoundTrip(req *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, req.Clone(req.Context()))
	resp := recorder.Result()
	resp.Request = req
	return resp, nil
}

// New starts a hub that ends with the test.
func New(t *testing.T) *Hub {
	h := InMemory()
	hub := httptest.NewServer(h)
	cdn := httptest.NewServer(h)
	t.Cleanup(hub.Close)
	t.Cleanup(cdn.Close)
	h.URL = hub.URL
	h.CDNHost = cdn.Listener.Addr().String()
	return h
}

// ObjectID returns the hash that a hub states for a file. The URL of the content contains it.
func ObjectID(path, content string) string {
	if strings.HasSuffix(path, ".bin") {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(content)))
	}
	return fmt.Sprintf("%x", sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(content), content)))
}

// Commit moves a revision of [datasets/]ORG/NAME to a new commit, and returns its id.
func (h *Hub) Commit(repo, revision string, files map[string]string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	commit := ObjectID("", strconv.Itoa(len(h.commits)))
	h.commits[commit] = map[string]string{}
	for path, content := range files {
		id := ObjectID(path, content)
		h.commits[commit][path] = id
		h.objects[id] = content
	}
	if h.revisions[repo] == nil {
		h.revisions[repo] = map[string]string{}
	}
	h.revisions[repo][revision] = commit
	h.revisions[repo][commit] = commit
	return commit
}

// Rewrite gives a commit the files of another one, as no honest hub does.
func (h *Hub) Rewrite(commit, other string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.commits[commit] = h.commits[other]
}

// Handle replaces the responses for the paths that contain a text. nil restores them.
func (h *Hub) Handle(text string, handler http.HandlerFunc) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handlers[text] = handler
}

// Requests returns the lines "PATH [RANGE] [AUTHORIZATION]" that contain a text.
func (h *Hub) Requests(text string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.requests), func(line string) bool { return !strings.Contains(line, text) })
}

// ServeHTTP implements http.Handler.
func (h *Hub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	h.requests = append(h.requests, fmt.Sprintf("%s %s %s", r.URL.Path, r.Header["Range"], r.Header["Authorization"]))
	handler := h.serveRepo
	if _, id, ok := strings.Cut(r.URL.Path, "/objects/"); ok {
		content := strings.NewReader(h.objects[id])
		handler = func(w http.ResponseWriter, r *http.Request) { http.ServeContent(w, r, "", time.Time{}, content) }
	}
	for text, other := range h.handlers {
		if other != nil && strings.Contains(r.URL.Path, text) {
			handler = other
		}
	}
	h.mu.Unlock()
	handler(w, r)
}

// target matches the URLs of a repository. Its groups are the repository, the resource, the revision and the path.
var target = regexp.MustCompile(`^(?:/api/models|/api)?/(.+?)/(revision|tree|resolve|refs)(?:/([^/]+)/?(.*))?$`)

func (h *Hub) serveRepo(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	match := target.FindStringSubmatch(r.URL.Path)
	// Like the public hub, it answers an unknown repository with 401.
	if match == nil || h.revisions[match[1]] == nil {
		w.Header().Set("X-Error-Code", "RepoNotFound")
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	resource := match[2]
	commit := h.revisions[match[1]][match[3]]
	path := match[4]
	switch id := cmp.Or(h.commits[commit][path], "missing"); {
	case resource == "refs":
		var tags []map[string]string
		for _, name := range slices.Sorted(maps.Keys(h.revisions[match[1]])) {
			tags = append(tags, map[string]string{"name": name, "targetCommit": h.revisions[match[1]][name]})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"tags": tags})
	case commit == "":
		w.Header().Set("X-Error-Code", "RevisionNotFound")
		w.WriteHeader(http.StatusNotFound)
	case resource == "revision":
		_ = json.NewEncoder(w).Encode(map[string]string{"sha": commit})
	case resource == "tree":
		h.servePage(w, r, h.commits[commit])
	// What remains is a download. A SHA-256 marks an LFS file, which is on the CDN. Any other stays on this host, and
	// an unknown path gets an empty object.
	case len(id) == 2*sha256.Size:
		http.Redirect(w, r, "http://"+h.CDNHost+"/objects/"+id+"?Signature=signed", http.StatusFound)
	default:
		http.Redirect(w, r, "/api/resolve-cache/objects/"+id, http.StatusTemporaryRedirect)
	}
}

// servePage lists one file.
func (h *Hub) servePage(w http.ResponseWriter, r *http.Request, files map[string]string) {
	n, _ := strconv.Atoi(r.FormValue("cursor"))
	if n+1 < len(files) {
		w.Header().Set("Link", fmt.Sprintf(`<%s%s?cursor=%d>; rel="next"`, h.URL, r.URL.Path, n+1))
	}
	path := slices.Sorted(maps.Keys(files))[n]
	id := files[path]
	page := []map[string]any{{"type": "file", "path": path, "size": len(h.objects[id]), "oid": id}}
	if len(id) == 2*sha256.Size {
		page[0]["oid"] = ObjectID("", "pointer to "+id)
		page[0]["lfs"] = map[string]any{"oid": id}
	}
	if dir, _, nested := strings.Cut(path, "/"); nested {
		page = append(page, map[string]any{"type": "directory", "path": dir})
	}
	_ = json.NewEncoder(w).Encode(page)
}
