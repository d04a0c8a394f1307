package files

import (
	"cmp"
	"mime"
	"path"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
)

// Download answers POST /download with a file as an attachment. A browser streams the answer to a form to its disk,
// whatever its size, and the token is in no URL.
func Download(c *request.Call) error {
	if err := cmp.Or(model.CheckStoredPath(c.Params["path"]), parse.CheckReadable(c.Params["path"])); err != nil {
		return err
	}
	if err := sendFile(c, c.Params["path"]); err != nil {
		return err
	}
	h := &c.HTTP.Response.Header
	h.SetContentType("application/octet-stream")
	name := path.Base(c.Params["path"])
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	h.SetBytesK(HeaderPolicy, "sandbox allow-downloads")
	h.Set("Cache-Control", "no-store")
	h.Del("Content-Encoding") // the browser must save the stored bytes
	h.DelBytes(headerAcceptRanges)
	return nil
}
