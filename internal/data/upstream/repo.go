package upstream

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/messages/decode"
)

const (
	maxResponseBytes = 16 << 20
	maxRefsBytes     = 512 << 10
	metadataAttempts = 3
	// A listing may have so many entries for each allowed file. That leaves room for directories.
	entriesPerFile = 4
	pageCost       = 20 // in entries, so that empty pages end
)

var nextLink = regexp.MustCompile(`<([^>]*)>\s*;\s*rel="?next\b`)

// getPage returns the body of a response, and the URL of the next page or "".
func (c Client) getPage(ctx context.Context, target string) (page []byte, next string, err error) {
	err = c.retry(ctx, metadataAttempts, func() error {
		resp, err := c.get(ctx, target, 0)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if page, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)); err != nil {
			return unavailable("the upstream's response was interrupted: %v", err)
		}
		if !json.Valid(page) {
			return invalid("it is not JSON of at most %d bytes; check the upstream's URL", maxResponseBytes)
		}
		if link := nextLink.FindStringSubmatch(strings.Join(resp.Header.Values("Link"), ",")); link != nil {
			next, err = c.nextPage(target, resp.Request.URL, link[1])
		}
		return err
	})
	return page, next, err
}

// nextPage returns the URL of the page after target, always below the upstream's URL. A proxy may pass on the link of
// the hub behind it. Only the query of such a link is used.
func (c Client) nextPage(target string, base *url.URL, link string) (string, error) {
	u, err := base.Parse(link)
	if err == nil && c.cfg.contains(u) {
		return u.String(), nil
	}
	listing, query, _ := strings.Cut(target, "?")
	if err != nil || !strings.HasSuffix(u.Path, strings.TrimPrefix(listing, c.cfg.URL.String())) {
		return "", invalid("the next page is not below the upstream's URL")
	}
	if u.RawQuery == query {
		return "", invalid("it repeats a page; use an upstream that passes query parameters on")
	}
	return listing + "?" + u.RawQuery, nil
}

// Resolve returns the commit of a branch, a tag or a commit id.
func (c Client) Resolve(ctx context.Context, repo mirroring.Repo, revision string) (string, error) {
	page, _, err := c.getPage(ctx, c.apiURL(repo)+"revision/"+url.PathEscape(revision)+"?expand=sha")
	if err != nil {
		return "", err
	}
	var info struct{ SHA string }
	// A Git commit has the form of a release id. A revision that is a full commit must resolve to itself.
	if decode.Large.JSON(page, &info) != nil || !model.IsReleaseID(info.SHA) ||
		(model.IsReleaseID(revision) && info.SHA != revision) {
		return "", invalid("%.50q is not the commit of the revision", info.SHA)
	}
	return info.SHA, nil
}

// Refs are the branches and the tags of a repository.
type Refs struct{ Branches, Tags []Ref }

// Ref is a branch or a tag.
type Ref struct{ Name, TargetCommit string }

// Refs returns the refs that a mirror can serve, except for main.
func (c Client) Refs(ctx context.Context, repo mirroring.Repo) (refs Refs, _ error) {
	page, _, err := c.getPage(ctx, c.apiURL(repo)+"refs")
	if err != nil {
		return refs, err
	}
	if len(page) > maxRefsBytes || decode.Small.JSON(page, &refs) != nil {
		return Refs{}, invalid("it is not a list of refs of at most %d bytes", maxRefsBytes)
	}
	unusable := func(r Ref) bool {
		// The mirror stores both kinds of refs as tags, so a branch, too, must have a name that a tag can have.
		return !model.IsReleaseID(r.TargetCommit) || !mirroring.IsTag(r.Name, r.TargetCommit)
	}
	return Refs{slices.DeleteFunc(refs.Branches, unusable), slices.DeleteFunc(refs.Tags, unusable)}, nil
}

func (c Client) apiURL(repo mirroring.Repo) string {
	return c.cfg.URL.String() + "/api" + repo.Directory()
}

type entry struct {
	Type, Path, OID string
	Size            int64
	LFS             *struct{ OID string }
}

func (e entry) file(repo mirroring.Repo) (File, error) {
	f := File{Path: e.Path, Size: e.Size, Sum: e.OID}
	algorithm := GitSHA1
	// The entry's own OID is then the hash of the LFS pointer, and not that of the content.
	if e.LFS != nil {
		f.Sum = e.LFS.OID
		algorithm = SHA256
	}
	switch {
	case strings.HasPrefix(f.Sum, "*"):
		return f, denied("the upstream hides the hashes of this gated repository; set --hub-token")
	case e.Type != "file":
		return f, invalid("%.200q is not a file", f.Path)
	// The hash has the wrong form for this kind of file. Without it, check rejects the file.
	case f.Algorithm() != algorithm:
		f.Sum = ""
	}
	return f, f.check(repo)
}

func (f File) check(repo mirroring.Repo) error {
	switch {
	case !repo.ValidPath(f.Path):
		return invalid("%.200q cannot be a file of a release", f.Path)
	case f.Size < 0 || f.Size > model.MaxContentBytes:
		return invalid("%q has %d bytes", f.Path, f.Size)
	case f.Algorithm() == "":
		return invalid("%q has no valid hash", f.Path)
	}
	return nil
}

// MaxListedFiles limits the files of a mirrored commit.
const MaxListedFiles = 10_000

// Listing returns the stored form of the result of Files: a line of JSON for each file. A commit is bound to these
// bytes, so equal files must always give the same ones.
func Listing(files []File) (listing []byte) {
	for _, f := range files {
		line, _ := json.Marshal(f) // strings and numbers
		listing = append(append(listing, line...), '\n')
	}
	return listing
}

// ReadListing is the inverse of Listing. It checks the files again, because another cluster may have written them.
func ReadListing(listing io.Reader, repo mirroring.Repo, limit int) (files []File, _ error) {
	lines := bufio.NewScanner(listing)
	for previous := ""; lines.Scan(); {
		var f File
		// After a failed read, Scan still returns the partial last line. Report the failure, and not that line's
		// syntax.
		if err := lines.Err(); err != nil {
			return nil, err
		}
		if err := decode.Small.JSON(lines.Bytes(), &f); err != nil {
			return nil, err
		}
		if err := f.check(repo); err != nil {
			return nil, err
		} else if f.Path <= previous || len(files) == limit {
			return nil, invalid("the listing is too long, or not sorted")
		}
		files = append(files, f)
		previous = f.Path
	}
	return files, lines.Err()
}

// Files returns the files of a commit, sorted by path. It returns too_large if there are more than limit.
func (c Client) Files(ctx context.Context, repo mirroring.Repo, commit string, limit int) (files []File, err error) {
	tooMany := model.Errorf(model.CodeTooLarge, op, "the repository has more than %d files", limit)
	// Directories and empty pages do not count against limit, so the budget is what ends an endless listing.
	budget := entriesPerFile*limit + pageCost
	for next := c.apiURL(repo) + "tree/" + commit + "?recursive=true"; next != ""; budget -= pageCost {
		if budget < 0 {
			return nil, tooMany
		}
		var page []byte
		if page, next, err = c.getPage(ctx, next); err != nil {
			return nil, err
		}
		entries, err := decode.Large.JSONDecoder(page)
		if err != nil {
			return nil, invalid("%v", err)
		}
		if open, _ := entries.Token(); open != json.Delim('[') {
			return nil, invalid("the listing is not an array")
		}
		for ; entries.More(); budget-- {
			var e entry
			if err := entries.Decode(&e); err != nil {
				return nil, invalid("%.200v", err)
			}
			if e.Type == "directory" {
				continue
			}
			f, err := e.file(repo)
			if err != nil {
				return nil, err
			}
			if len(files) == limit {
				return nil, tooMany
			}
			files = append(files, f)
		}
	}
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	for i, f := range files {
		// A path is a duplicate, or both a file and a directory.
		if (i > 0 && files[i-1].Path == f.Path) || len(WithPrefix(files, f.Path+"/")) > 0 {
			return nil, invalid("%q is listed twice", f.Path)
		}
	}
	if len(files) == 0 {
		return nil, model.Errorf(model.CodeNotFound, op, "the upstream's commit has no files")
	}
	// A proxy that drops the query or the Link header returns a valid but partial listing. The commit would be bound to
	// it permanently, so the count is checked against a second source.
	if stated := c.countSiblings(ctx, repo, commit); len(files) < stated {
		return nil, invalid("it lists %d of %d files; use an upstream that passes query parameters and Link headers on",
			len(files), stated)
	}
	return files, nil
}

// countSiblings returns the number of files in the description of a commit, or 0 if that is not available.
func (c Client) countSiblings(ctx context.Context, repo mirroring.Repo, commit string) int {
	var info struct{ Siblings []struct{} }
	page, _, err := c.getPage(ctx, c.apiURL(repo)+"revision/"+commit+"?expand=siblings")
	if err != nil || decode.Large.JSON(page, &info) != nil {
		return 0
	}
	return len(info.Siblings)
}

// WithPrefix returns those of the sorted files whose path begins with prefix.
func WithPrefix(files []File, prefix string) []File {
	byPath := func(f File, path string) int { return strings.Compare(f.Path, path) }
	from, _ := slices.BinarySearchFunc(files, prefix, byPath)
	// UTF-8 has no byte 0xff, so this sorts after all paths with the prefix.
	to, _ := slices.BinarySearchFunc(files, prefix+"\xff", byPath)
	return files[from:to]
}

// Find returns the file at a path among sorted files, and reports whether there is one.
func Find(files []File, path string) (File, bool) {
	if found := WithPrefix(files, path); len(found) > 0 && found[0].Path == path {
		return found[0], true
	}
	return File{}, false
}
