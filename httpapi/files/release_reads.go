package files

import (
	"strings"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// NameRelease sets the response headers that name the release that is read.
func NameRelease(c *request.Call, r *messages.Release) {
	c.HTTP.Response.Header.Set(api.HeaderRelease, r.Name)
	c.HTTP.Response.Header.Set(api.HeaderReleaseID, r.Id)
}

// allowCaching makes a response cacheable if ref is the id of its release, unless it has its own Cache-Control.
func allowCaching(c *request.Call, r *messages.Release, ref string) {
	h := &c.HTTP.Response.Header
	// The response to an authenticated caller is private, so that a shared cache does not serve it to others.
	value := releases.CacheControl(r, ref, c.Who != &model.Anonymous)
	if value != "" && h.Peek("Cache-Control") == nil {
		h.Set("Cache-Control", value)
	}
}

// resolveAddress answers GET /releases?address=true with the release at whose address a path is, or with none.
func resolveAddress(c *request.Call, name string) error {
	path := model.AsDirectory(name)
	out := api.ReleaseList{Releases: []api.Release{}}
	service := Releases(c)
	readsPlain := c.May(access.Inspect, access.Somewhere, path)
	a, err := service.AddressOf(c.Context(), path)
	if err != nil {
		return err
	}
	// A caller who may read neither the path nor the release learns nothing. One who may read only the path is refused
	// below, because a plain file there must not pass for the release.
	if a == nil || (!readsPlain && !c.May(access.Inspect, access.Somewhere, a.Directory)) {
		return c.AnswerValue(out)
	}
	// A name such as llm@main can never serve a release, so a single plain file of that name stays readable.
	if a.Unusable() && a.Prefix() == name+"/" && c.May(access.Inspect, access.Somewhere, name) {
		if isFile, err := isOnlyAFile(c, name); err != nil {
			return err
		} else if isFile {
			return c.AnswerValue(out)
		}
	}
	if err := authorizeReader(c, a.Directory); err != nil {
		return err
	}
	// HoldAddress leases the release for the download that follows, or returns why the address has none.
	if err := c.Env.Leases.HoldAddress(c.Context(), service, a); err != nil {
		return err
	}
	out.Releases = append(out.Releases, describeToReader(c, a.Release))
	return c.AnswerValue(out)
}

// isOnlyAFile reports whether a path has a plain file, and none below it that a client would fetch with it.
func isOnlyAFile(c *request.Call, path string) (bool, error) {
	first := func(prefix string) ([]*messages.ListedFile, error) {
		page, err := parse.ListVisible(c.Context(), c.Env.Gateway,
			&messages.List{Tenant: c.Tenant(), Prefix: prefix, Limit: 1})
		return page.GetFiles(), err
	}
	if at, err := first(path); err != nil || len(at) == 0 || at[0].Path != path {
		return false, err
	}
	below, err := first(path + "/")
	return len(below) == 0, err
}

// sendReleased answers with a file of a release. ref is a name, an id or model.LatestRelease.
func sendReleased(c *request.Call, read fileRead, ref string) error {
	return Releases(c).Read(c.Context(), read.path, ref, func(r *messages.Release, stored string) error {
		read.refDate = r.RefDate
		err := sendStored(c, read, stored)
		if err == nil {
			NameRelease(c, r)
		}
		// A receipt shows where the copies are now, which changes although the release does not.
		if err == nil && !read.receipt {
			allowCaching(c, r, ref)
		}
		return err
	})
}

// listReleased answers GET /files?release=. The cursor holds the release's id, so all pages show the same release.
func listReleased(c *request.Call, ref string) error {
	req, err := firstPage(c)
	if err != nil {
		return err
	}
	scope := "release " + ref + " " + req.Delimiter
	dir := req.Prefix
	if dir == "" {
		return parse.BadQuery("a release is listed with its directory as the prefix, such as prefix=/models/llm/")
	}
	if model.CheckStoredPrefix(model.AsDirectory(dir)) == nil { // the prefix may name a directory without its slash
		dir = model.AsDirectory(dir)
	}
	pinned := ref
	if cursor := c.Params["cursor"]; cursor != "" {
		place, err := parse.DecodeCursor(cursor, req.Tenant, req.Prefix, scope)
		if err != nil {
			return err
		}
		var found bool
		if pinned, req.After, found = strings.Cut(place, " "); !found || !utf8.ValidString(req.After) {
			return parse.BadQuery("the cursor is not one of this listing")
		}
	}
	if err := c.Authorize(access.List, access.Tree, dir); err != nil {
		return err
	}
	ctx := c.Context()
	service := Releases(c)
	r, err := service.Resolve(ctx, dir, pinned)
	if err != nil {
		return err
	}
	// The cursor has chosen the release. A response for an id may be cached, so it must be of that very release.
	if model.IsReleaseID(ref) && ref != r.Id && ref != r.Name {
		return parse.BadQuery("the cursor belongs to a listing of the release %s", releases.Label(r))
	}
	// The prefix "/m/llm/a" also lists /m/llm/ab, but only "/m/llm/a/" has been authorized. That is enough only if it
	// is the release's own directory, outside of which the release has no files.
	if dir != r.Directory && dir != req.Prefix { // the listing includes names that only begin with the prefix
		if err := c.Authorize(access.List, access.Tree, req.Prefix); err != nil {
			return err
		}
	}
	page, err := service.ListFiles(ctx, r, req)
	if err != nil {
		return err
	}
	cursor := ""
	if page.Next != "" {
		cursor = parse.EncodeCursor(req.Tenant, req.Prefix, scope, r.Id+" "+page.Next)
	}
	c.Scratch = appendList(c.Scratch[:0], page, cursor, r)
	c.AnswerJSON(fasthttp.StatusOK)
	NameRelease(c, r)
	allowCaching(c, r, ref)
	return nil
}

// authorizeReader returns an error unless the caller may learn the names and ids of a directory's releases. That needs
// a grant to read some of its files, and no Deny of reading the directory as a whole.
func authorizeReader(c *request.Call, dir string) error {
	if deniedByPolicy(c, access.Describe, access.File, dir) {
		return c.Authorize(access.Describe, access.File, dir)
	}
	return c.Authorize(access.Inspect, access.Somewhere, dir)
}

// mayReadAll reports whether the caller may list and read all files of a directory. Only then may it see what describes
// them together, such as the digest and the message of a release.
func mayReadAll(c *request.Call, dir string) bool { return c.May(access.Describe, access.Tree, dir) }

// deniedByPolicy reports whether an operation fails for another reason than a missing grant.
func deniedByPolicy(c *request.Call, op *access.Operation, scope access.Scope, path string) bool {
	_, d, _ := c.Decide(op, scope, path) // after an error, the caller's next decision fails, too
	return d.Explicit
}
