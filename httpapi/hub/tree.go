package hub

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// A page of a recursive listing ends after the file at which it reaches maxPageBytes. It may exceed that by the
// directories of this file, of which there can be 500.
const (
	maxPageBytes = 256 << 10
	entryBytes   = 100 // without its path
)

// parallelPaths is how many paths of a paths-info request are looked up at the same time.
const parallelPaths = 128

// entry is a file or a directory. Its path is relative to the repository.
type entry struct {
	Type string    `json:"type"`
	Path string    `json:"path"`
	Size uint64    `json:"size"`
	OID  string    `json:"oid"`
	LFS  *lfsEntry `json:"lfs,omitempty"`
	// LastCommit is the listed release, because a file has no history. HfFileSystem.modified fails without it.
	LastCommit *lastCommit `json:"lastCommit,omitempty"`
}

type lastCommit struct {
	ID    string `json:"id"`
	Title string `json:"title"`
	Date  string `json:"date"`
}

// lfsEntry is the protocol's only place for a SHA-256, so a file of any size has one.
type lfsEntry struct {
	SHA256      string `json:"oid"`
	Size        uint64 `json:"size"`
	PointerSize int    `json:"pointerSize"` // of the pointer file that Git would hold
}

func newLFSEntry(sum string, size uint64) *lfsEntry {
	const pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:\nsize \n"
	return &lfsEntry{sum, size, len(pointer) + len(sum) + len(strconv.FormatUint(size, 10))}
}

func fileEntry(path string, row *messages.FileRow) entry {
	sum := oidOf(row)
	e := entry{Type: "file", Path: path, Size: row.GetSizeBytes(), OID: fmt.Sprintf("%.40s", sum)}
	// sum is a SHA-256, except for a mirrored file that the upstream keeps in Git. That has no LFS entry.
	if sum != e.OID { // a SHA-256 is cut to the length of Git's hash; clients verify lfs.oid
		e.LFS = newLFSEntry(sum, e.Size)
	}
	return e
}

func directoryEntry(r *messages.Release, path string) entry {
	return entry{Type: "directory", Path: path, OID: releases.CommitID(r)}
}

// sendEntries completes and sends entries. Only a caller who may read a file gets its checksums, or an id that is
// derived from them; for others its id is that of the commit.
func (c call) sendEntries(r *messages.Release, entries []entry, expand bool) error {
	last := &lastCommit{releases.CommitID(r), releases.Label(r), createdAt(r)}
	for i, e := range entries {
		if expand {
			entries[i].LastCommit = last
		}
		if e.Type == "file" && !c.May(access.Read, access.File, c.directory()+e.Path) {
			entries[i].LFS = nil
			entries[i].OID = last.ID
		}
	}
	return c.AnswerValue(entries)
}

func (c call) recursive() bool { return c.flag("recursive") }

// treeListing returns the listing for the requested page of a directory.
func (c call) treeListing(r *messages.Release) (*messages.List, error) {
	req := &messages.List{Prefix: model.AsDirectory(r.Directory + c.path), Delimiter: "/", Limit: model.MaxListLimit}
	if c.recursive() {
		req.Delimiter = ""
	}
	if cursor := string(c.HTTP.QueryArgs().Peek("cursor")); cursor != "" {
		var err error
		if req.After, err = parse.DecodeCursor(cursor, r.Id, req.Prefix, req.Delimiter); err != nil {
			return nil, err
		}
	}
	return req, nil
}

// sendTree answers with one page of a directory. The link to the next page names the release by its id.
func (c call) sendTree(r *messages.Release) error {
	expand := c.flag("expand")
	req, err := c.treeListing(r)
	if err != nil {
		return err
	}
	page, err := c.releases.ListFiles(c.Context(), r, req)
	if err != nil {
		return err
	}
	entries, last := pageEntries(r, req, page)
	// A directory exists only through its files, so an empty listing means that there is none.
	if len(entries) == 0 && req.After == "" && last == "" {
		return c.noEntry(r)
	}
	if last != "" {
		next := url.Values{"cursor": {parse.EncodeCursor(r.Id, req.Prefix, req.Delimiter, last)}}
		if c.recursive() {
			next.Set("recursive", "true")
		}
		if expand {
			next.Set("expand", "true")
		}
		link := c.Origin() + c.apiURL() + "tree/" + r.Id + "/" + escape(c.path) + "?" + next.Encode()
		c.HTTP.Response.Header.Set("Link", "<"+link+`>; rel="next"`)
	}
	if err = c.sendEntries(r, entries, expand); err == nil {
		c.setCacheControl(r)
	}
	return err
}

// pageEntries returns the entries of a page, and the path after which the next page begins, or "". In a recursive
// listing, each directory precedes its first file.
func pageEntries(r *messages.Release, req *messages.List, page *messages.ListReply) (_ []entry, last string) {
	entries := []entry{}
	previous := req.After
	bytes := 0
	for _, f := range page.Files {
		// Prefixes are appended below, so a page that has any cannot be cut.
		if bytes >= maxPageBytes && len(page.Prefixes) == 0 {
			return entries, previous
		}
		bytes += entryBytes + len(f.Path)
		for i := len(req.Prefix); i < len(f.Path); i++ {
			if f.Path[i] == '/' && !strings.HasPrefix(previous, f.Path[:i+1]) {
				entries = append(entries, directoryEntry(r, f.Path[len(r.Directory):i]))
				bytes += entryBytes + i
			}
		}
		entries = append(entries, fileEntry(f.Path[len(r.Directory):], f.Row))
		previous = f.Path
	}
	for _, prefix := range page.Prefixes {
		entries = append(entries, directoryEntry(r, prefix[len(r.Directory):len(prefix)-1]))
	}
	return entries, page.Next
}

// readPaths returns the paths of a paths-info request, which is JSON or a form. Its entries are always expanded.
func (c call) readPaths() ([]string, error) {
	body, err := c.ReadJSON() // applies the limits of a small body
	if err != nil {
		return nil, err
	}
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")) {
		// Expand is unused, but decodeJSON rejects unknown fields. It also limits Paths to maxListed.
		var req struct {
			Paths  []string
			Expand bool
		}
		err := decodeJSON(body, &req)
		return req.Paths, err
	}
	form, err := url.ParseQuery(string(body))
	form.Del("expand")
	if err != nil || len(form) > 1 || len(form["paths"]) == 0 || len(form["paths"]) > maxListed {
		return nil, model.Errorf(model.CodeInvalidArgument, "read paths",
			"a form must have 1 to %d fields paths=PATH, and no others except expand", maxListed)
	}
	return form["paths"], nil
}

// sendPathsInfo answers with the entries of some paths. It leaves out those that do not exist.
func (c call) sendPathsInfo(r *messages.Release) error {
	paths, err := c.readPaths()
	if err != nil {
		return err
	}
	ctx := c.Context()
	// The turn bounds the requests that have many lookups in flight.
	done, err := credit.AwaitListingTurn(ctx, c.Tenant(), uint32(max(1, len(paths))))
	if err != nil {
		return err
	}
	defer done()
	entries := make([]entry, len(paths))
	err = env.All(ctx, c.Env.Config.Env, len(paths), parallelPaths, func(ctx context.Context, i int) (err error) {
		entries[i], err = c.entryAt(ctx, r, strings.Trim(paths[i], "/"))
		return err
	})
	if err != nil {
		return err
	}
	return c.sendEntries(r, slices.DeleteFunc(entries, func(e entry) bool { return e.Type == "" }), true)
}

// entryAt returns the file or the directory at a path of a release, or the zero entry. It is safe for concurrent use.
func (c call) entryAt(ctx context.Context, r *messages.Release, relative string) (entry, error) {
	path := r.Directory + relative
	if model.CheckPath(path) != nil {
		return entry{}, nil //nolint:nilerr // no file can have it
	}
	first, err := c.firstFile(ctx, r, path)
	if first.GetPath() == path {
		return fileEntry(relative, first.Row), nil
	}
	// A name such as "a.txt" sorts before the files of the directory "a", and hides them from the first lookup.
	if first != nil && first.Path < path+"/" {
		first, err = c.firstFile(ctx, r, path+"/")
	}
	if strings.HasPrefix(first.GetPath(), path+"/") {
		return directoryEntry(r, relative), nil
	}
	return entry{}, err
}
