package hub

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/hub/card"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

// maxTerms limits the words and the tags of a search.
const maxTerms = 32

// search is the query of a listing of repositories.
type search struct {
	query       url.Values
	root        string   // "/models/" or "/datasets/"
	prefix      string   // root, or the directory of an organization
	words       []string // in lower case; a name must contain all
	newestFirst bool
	limit       int
	after       string // the position at which the previous page ended
}

var searchParameters = parameters{
	"search": isText, "filter": isText, "pipeline_tag": isText, "cursor": isText,
	"full": isBool, "config": isBool, "cardData": isBool, "gated": isFalse, "direction": oneOf("-1"),
	// No downloads or likes are counted, so these sort by name.
	"sort":   oneOf("lastModified", "createdAt", "id", "downloads", "likes", "trendingScore"),
	"author": func(name string) bool { return !strings.Contains(name, "/") && model.CheckPath("/models/"+name) == nil },
	"limit":  func(n string) bool { return isCount(n) && strings.Trim(n, "0") != "" },
	"expand": func(field string) bool { return isInfoField(field) && field != "siblings" },
}

// parseSearch reads a query that has only searchParameters.
func parseSearch(kind, raw string) (s search, err error) {
	if s.query, err = url.ParseQuery(raw); err != nil {
		return s, parse.BadQuery("the query is malformed")
	}
	s.root = "/" + kind + "/"
	s.prefix = "/" + kind + "/"
	s.limit = model.MaxListLimit
	s.words = strings.Fields(strings.ToLower(strings.Join(s.query["search"], " ")))
	// Both sort by the time of the current release.
	s.newestFirst = oneOf("lastModified", "createdAt")(s.query.Get("sort"))
	if s.query.Has("author") {
		s.prefix += s.query.Get("author") + "/"
	}
	if n, err := strconv.Atoi(s.query.Get("limit")); err == nil {
		s.limit = min(n, s.limit)
	}
	if len(s.words)+len(s.query["filter"]) > maxTerms {
		return s, parse.BadQuery("a search can have at most %d words and tags", maxTerms)
	}
	if cursor := s.query.Get("cursor"); cursor != "" {
		s.after, err = parse.DecodeCursor(cursor, "", s.prefix, s.query.Get("sort"))
		// A client can forge a cursor, and the position goes into a protobuf string, which must be UTF-8.
		s.after = strings.ToValidUTF8(s.after, "")
	}
	return s, err
}

// position returns the key by which a repository is sorted.
// For newestFirst it begins with the inverted time, so that ascending keys put the newest first.
func (s search) position(r *messages.Release) string {
	if s.newestFirst {
		return fmt.Sprintf("%016x%s", math.MaxInt64-r.CreatedUnixMs, r.Directory)
	}
	return r.Directory
}

func (s search) repoOf(r *messages.Release) string {
	return strings.TrimSuffix(r.Directory[len(s.root):], "/")
}

// matchesName reports whether the directory of a release is a repository whose name has all words.
func (s search) matchesName(r *messages.Release) bool {
	name := strings.ToLower(s.repoOf(r))
	// A repository is "name" or "org/name". Deeper directories with releases cannot be addressed through the hub.
	return r.Directory != s.prefix && strings.Count(name, "/") < 2 &&
		!slices.ContainsFunc(s.words, func(word string) bool { return !strings.Contains(name, word) })
}

func (s search) matches(m card.Metadata) bool {
	task := s.query.Get("pipeline_tag")
	return (task == "" || task == m.Task) &&
		!slices.ContainsFunc(s.query["filter"], func(tag string) bool { return !slices.Contains(m.Tags, tag) })
}

// wants reports whether the client has asked for a large field.
func (s search) wants(field string) bool {
	return s.query.Has("full") || s.query.Has(field) || slices.Contains(s.query["expand"], field)
}
