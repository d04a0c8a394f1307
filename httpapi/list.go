package httpapi

import (
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// listFiles answers GET /files: one page in byte order.
func (c *call) listFiles() error {
	req, err := c.readList()
	if err != nil {
		return err
	}
	reply, err := c.listPage(req)
	if err != nil {
		return err
	}
	c.scratch = appendList(c.scratch[:0], req, reply)
	c.answerJSON(fasthttp.StatusOK)
	return nil
}

// listPage returns one page of any listing.
func (c *call) listPage(req *messages.List) (*messages.ListReply, error) {
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	reply, err := listVisible(ctx, c.s.gw, req)
	if err != nil {
		return nil, err
	}
	c.setConsistencyHeader(reply.Unchecked)
	return reply, nil
}

// readList returns the request for the page of files that the query asks for.
func (c *call) readList() (*messages.List, error) {
	req, err := c.firstPage()
	if err == nil && c.params["cursor"] != "" {
		req.After, err = decodeCursor(c.params["cursor"], req.Tenant, req.Prefix, req.Delimiter)
	}
	return req, err
}

// firstPage returns the request for the first page of any listing.
func (c *call) firstPage() (req *messages.List, err error) {
	req = &messages.List{Prefix: c.params["prefix"], Delimiter: c.params["delimiter"]}
	if req.Tenant, err = readTenant(c.h.tenant); err != nil {
		return nil, err
	}
	if err := model.CheckStoredPrefix(req.Prefix); err != nil {
		return nil, err
	}
	if err := checkDelimiter(req.Delimiter); err != nil {
		return nil, err
	}
	req.Limit, err = c.limit(model.MaxListLimit, model.MaxListLimit)
	return req, err
}

// appendList appends a page in the form of docs/api.md: files, prefixes, next_cursor
// (empty at the end).
func appendList(dst []byte, req *messages.List, reply *messages.ListReply) []byte {
	dst = append(dst, `{"files":[`...)
	for i, f := range reply.Files {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"path":`...)
		dst = appendJSONString(dst, f.Path)
		dst = append(dst, `,"size_bytes":`...)
		dst = appendJSONUint(dst, f.Row.GetSizeBytes())
		dst = append(dst, `,"tier":`...)
		dst = appendJSONUint(dst, uint64(f.Row.GetTier()))
		dst = append(dst, `,"version":`...)
		dst = appendJSONUint(dst, f.Row.GetVersion())
		dst = append(dst, `,"etag":`...)
		dst = appendETagJSON(dst, f.Row)
		dst = append(dst, `,"modified_at":`...)
		dst = appendJSONTime(dst, f.Row.GetModifiedUnixMs())
		dst = append(dst, '}')
	}
	dst = append(dst, `],"prefixes":[`...)
	for i, p := range reply.Prefixes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendJSONString(dst, p)
	}
	dst = append(dst, `],"next_cursor":"`...)
	if reply.Next != "" {
		dst = append(dst, encodeCursor(req.Tenant, req.Prefix, req.Delimiter, reply.Next)...)
	}
	return append(dst, "\"}\n"...)
}
