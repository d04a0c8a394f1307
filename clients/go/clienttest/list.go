package clienttest

import (
	"encoding/json"
	"net/http"
	"net/url"
	"sort"
	"strconv"
	"strings"

	"tiercel/cluster/model"
)

// list answers with a page of a listing.
func (s *Server) list(w http.ResponseWriter, r *http.Request, tenant string) {
	q := r.URL.Query()
	prefix := q.Get("prefix")
	delimiter := q.Get("delimiter")
	if err := model.CheckStoredPrefix(prefix); err != nil {
		fail(w, 400, "invalid_argument", err.Error())
		return
	}
	after, _ := url.QueryUnescape(strings.TrimPrefix(q.Get("cursor"), "c:"))
	s.Lock()
	defer s.Unlock()
	names := map[string]bool{} // true: a prefix
	for path := range s.Tenants[tenant] {
		if !strings.HasPrefix(path, prefix) {
			continue
		}
		// The fake treats any delimiter as "/".
		if i := strings.Index(path[len(prefix):], "/"); delimiter != "" && i >= 0 {
			names[path[:len(prefix)+i+1]] = true
		} else {
			names[path] = false
		}
	}
	var order []string
	for name := range names {
		if name > after {
			order = append(order, name)
		}
	}
	sort.Strings(order)
	files := []any{}
	prefixes := []string{}
	next := ""
	limit := s.PageLimit
	if asked, err := strconv.Atoi(q.Get("limit")); err == nil {
		limit = min(limit, asked)
	}
	if len(order) > limit {
		order = order[:limit]
		next = "c:" + url.QueryEscape(order[limit-1])
	}
	for _, name := range order {
		if names[name] {
			prefixes = append(prefixes, name)
			continue
		}
		f := s.Tenants[tenant][name]
		tier, _ := strconv.Atoi(f.Tier)
		files = append(files, map[string]any{"path": name, "size_bytes": len(f.Content), "tier": tier,
			"version": f.Version, "etag": f.ETag(), "modified_at": f.Modified})
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"files": files, "prefixes": prefixes, "next_cursor": next})
}
