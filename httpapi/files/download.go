package files

import (
	"mime"
	"net/url"
	"path"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
)

// Download answers POST /download with a file as an attachment. A browser streams the answer to a form to its disk,
// whatever its size, and the token is in no URL.
func Download(c *request.Call) error {
	if err := sendAttachment(c, c.Params["path"]); err != nil {
		return err
	}
	c.HTTP.Response.Header.DelBytes(headerAcceptRanges) // a browser cannot resume a POST
	return nil
}

// Share answers POST /share-links.
func Share(c *request.Call) error {
	f := c.ReadObject("path", "expires_in_seconds")
	file := f.Text("path")
	lasts := request.Lifetime(f)
	if f.Err != nil {
		return f.Err
	}
	if err := model.CheckStoredPath(file); err != nil {
		return err
	}
	if err := parse.CheckReadable(file); err != nil {
		return err
	}
	if err := c.Authorize(access.Read, access.File, file); err != nil {
		return err
	}
	// A link is signed only for a file that exists.
	if _, err := StatVersion(c.Context(), c.Env.Gateway, c.Tenant(), file, 0, false); err != nil {
		return err
	}
	signature, expires, err := c.SignShareLink(file, lasts)
	if err != nil {
		return err
	}
	c.HTTP.Response.Header.Set("Cache-Control", "no-store")
	return c.AnswerValueAs(fasthttp.StatusCreated, api.ShareLink{
		URL: request.BasePath + "/shared/" + url.PathEscape(path.Base(file)) + "?" + request.SignatureParameter + "=" +
			signature,
		ExpiresAt: render.Timestamp(expires.UnixMilli()),
	})
}

// SendShared answers GET and HEAD /shared/{name}. The name only lets programs choose that of the local file.
func SendShared(c *request.Call) error {
	// Mail and chat programs add parameters to links. None may select another version, or the locations of the file.
	c.Query = nil
	return sendAttachment(c, c.Shared.Path)
}

// sendAttachment answers with a file in a form that a browser saves, and never shows or runs.
func sendAttachment(c *request.Call, file string) error {
	if err := model.CheckStoredPath(file); err != nil {
		return err
	}
	if err := parse.CheckReadable(file); err != nil {
		return err
	}
	if err := sendFile(c, file); err != nil {
		return err
	}
	h := &c.HTTP.Response.Header
	h.SetContentType("application/octet-stream")
	name := path.Base(file)
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	h.SetBytesK(HeaderPolicy, "sandbox allow-downloads")
	h.Set("Cache-Control", "no-store")
	h.Del("Content-Encoding") // the browser must save the stored bytes
	return nil
}
