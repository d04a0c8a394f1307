package hub

import (
	"bytes"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// A page of a recursive listing ends after the file at which it reaches maxPageBytes. It may exceed that by the
// directories of this file, of which there can be 500.
const (
	maxPageBytes = 256 << 10
	entryBytes   = 100 // without its path
)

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

// sendTree answers with one page of a directory. The link to the next page names the release by its id.
func (c call) sendTree(r *messages.Release) error {
	query := c.HTTP.QueryArgs()
	recursive := c.recursive()
	expand := c.flag("expand")
	req := &messages.List{Prefix: model.AsDirectory(r.Directory + c.path), Delimiter: "/", Limit: model.MaxListLimit}
	if recursive {
		req.Delimiter = ""
	}
	if cursor := string(query.Peek("cursor")); cursor != "" {
		var err error
		if req.After, err = parse.DecodeCursor(cursor, r.Id, req.Prefix, req.Delimiter); err != nil {
			return err
		}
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
		if recursive {
			next.Set("recursive", "true")
		}
		if expand {
			next.Set("expand", "true")
		}
		link := c.origin() + c.apiURL() + "tree/" + r.Id + "/" + escape(c.path) + "?" + next.Encode()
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

// origin returns the scheme and host by which the client reached the node. Clients need an absolute link.
func (c call) origin() string {
	if c.Env.Config.TLS != nil || string(c.HTTP.Request.Header.Peek("X-Forwarded-Proto")) == "https" {
		return "https://" + string(c.HTTP.Host())
	}
	return "http://" + string(c.HTTP.Host())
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
	entries := []entry{}
	for _, path := range paths {
		if path = strings.Trim(path, "/"); model.CheckPath(r.Directory+path) != nil {
			continue
		}
		file, err := c.firstFile(r, r.Directory+path)
		if err != nil {
			return err
		}
		if file.GetPath() == r.Directory+path {
			entries = append(entries, fileEntry(path, file.Row))
			continue
		}
		if file, err = c.firstFile(r, r.Directory+path+"/"); err != nil {
			return err
		}
		if file != nil {
			entries = append(entries, directoryEntry(r, path))
		}
	}
	return c.sendEntries(r, entries, true)
}
