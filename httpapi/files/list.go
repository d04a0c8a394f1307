package files

import (
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// List answers GET /files: one page in byte order.
func List(c *request.Call) error {
	if ref, given := c.Params["release"]; given {
		return listReleased(c, ref)
	}
	req, err := readList(c)
	if err != nil {
		return err
	}
	reply, err := listReadable(c, access.List, req)
	if err != nil {
		return err
	}
	cursor := ""
	if reply.Next != "" {
		cursor = parse.EncodeCursor(req.Tenant, req.Prefix, req.Delimiter, reply.Next)
	}
	c.Scratch = appendList(c.Scratch[:0], reply, cursor, nil)
	c.AnswerJSON(fasthttp.StatusOK)
	return nil
}

// listReadable authorizes a listing, and returns one page. If the caller may read only some parts below the prefix, it
// lists those. A listing of the versions at one moment is never partial: it needs a grant on the whole prefix.
func listReadable(c *request.Call, op *access.Operation, req *messages.List) (*messages.ListReply, error) {
	// Such a listing shows only the top level, whose directories are the buckets. Inspect needs the same grant as a
	// listing, but a policy that denies s3:ListBucket does not deny it.
	if req.Delimiter != "" && strings.Count(req.Prefix, "/") < 2 {
		op = access.Inspect // it looks into no bucket
	}
	scope := access.Tree
	var parts []string
	switch {
	case req.OnePath:
		scope = access.File
	case req.Of != messages.List_MOMENT && !c.May(access.Inspect, scope, req.Prefix): // a moment is never partial
		parts = access.Readable(c.Who, req.Prefix)
	}
	// There are no parts if the caller may read all of the prefix, or none of it. Authorize tells which.
	if len(parts) == 0 {
		// For one path, Authorize returns not_found if the caller's grants are only below it.
		switch err := c.Authorize(op, scope, req.Prefix); {
		case model.CodeOf(err) == model.CodeNotFound: // the name of a directory, which has no versions
			return &messages.ListReply{}, nil
		case err != nil:
			return nil, err
		}
		return listPage(c, req)
	}
	for _, part := range parts {
		if err := c.Authorize(op, access.ScopeOf(part), part); err != nil {
			return nil, err
		}
	}
	return access.ListWithin(func(sub *messages.List) (*messages.ListReply, error) { return listPage(c, sub) },
		req, parts)
}

// listPage returns one page of any listing.
func listPage(c *request.Call, req *messages.List) (*messages.ListReply, error) {
	reply, err := parse.ListVisible(c.Context(), c.Env.Gateway, req)
	if err != nil {
		return nil, err
	}
	c.SetConsistencyHeader(reply.Unchecked)
	return reply, nil
}

// readList returns the request for the page of files that the query asks for.
func readList(c *request.Call) (*messages.List, error) {
	req, err := firstPage(c)
	if err == nil && c.Params["cursor"] != "" {
		req.After, err = parse.DecodeCursor(c.Params["cursor"], req.Tenant, req.Prefix, req.Delimiter)
	}
	return req, err
}

// firstPage returns the request for the first page of any listing.
func firstPage(c *request.Call) (req *messages.List, err error) {
	req = &messages.List{Tenant: c.Tenant(), Prefix: c.Params["prefix"], Delimiter: c.Params["delimiter"]}
	if err := model.CheckStoredPrefix(req.Prefix); err != nil {
		return nil, err
	}
	if err := parse.CheckDelimiter(req.Delimiter); err != nil {
		return nil, err
	}
	req.Limit, err = c.Limit(model.MaxListLimit, model.MaxListLimit)
	return req, err
}

// appendList appends a page in the form of docs/api.md: files, prefixes, next_cursor
// (empty at the end), and the release unless it is nil.
func appendList(dst []byte, reply *messages.ListReply, cursor string, release *messages.Release) []byte {
	const entryBytes = 150 // without its path
	size := entryBytes * len(reply.Files)
	for _, f := range reply.Files {
		size += len(f.Path)
	}
	dst = append(slices.Grow(dst, size), `{"files":[`...)
	for i, f := range reply.Files {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"path":`...)
		dst = render.AppendJSONString(dst, f.Path)
		dst = append(dst, `,"size_bytes":`...)
		dst = render.AppendJSONUint(dst, f.Row.GetSizeBytes())
		dst = append(dst, `,"tier":`...)
		dst = render.AppendJSONUint(dst, uint64(f.Row.GetTier()))
		dst = append(dst, `,"version":`...)
		dst = render.AppendJSONUint(dst, f.Row.GetVersion())
		dst = append(dst, `,"etag":`...)
		dst = appendETagJSON(dst, f.Row)
		dst = append(dst, `,"modified_at":`...)
		dst = render.AppendJSONTime(dst, f.Row.GetModifiedUnixMs())
		dst = append(dst, '}')
	}
	dst = append(dst, `],"prefixes":[`...)
	for i, p := range reply.Prefixes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = render.AppendJSONString(dst, p)
	}
	dst = render.AppendJSONString(append(dst, `],"next_cursor":`...), cursor)
	if release != nil {
		dst = render.AppendJSONString(append(dst, `,"release":`...), release.Name)
		dst = render.AppendJSONString(append(dst, `,"release_id":`...), release.Id)
	}
	return append(dst, "}\n"...)
}

// visible reports whether the caller may know of a rule or a directory: it concerns files that the caller may read.
func visible(c *request.Call, prefix string) bool {
	return c.May(access.Inspect, access.Somewhere, prefix)
}
