package uploads

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

const (
	// uploadMark begins the names of these uploads. Those of S3 and of links have other names.
	uploadMark = "up"
	// cursorRoot makes a path of the name of an upload, as a cursor requires.
	cursorRoot     = "/uploads/"
	uploadsPerPage = 50
)

// An upload id is the name and the version of the record. The same Idempotency-Key gives the same name again after an
// upload has ended, but never the same id.
var uploadID = regexp.MustCompile(`^(` + uploadMark + `[0-9a-f]{32})-[0-9]{1,20}$`)

// uploadNamed returns a resumable upload. Its record has the tier, type and metadata of the file.
func uploadNamed(c *request.Call, name string) *multipart.Upload {
	return &multipart.Upload{Store: c.Env.Gateway, Tenant: c.Tenant(), Name: name}
}

func idOfUpload(name string, row *messages.MultipartRow) string {
	return name + "-" + strconv.FormatUint(row.File.Version, 10)
}

func summarize(name string, row *messages.MultipartRow) api.Upload {
	return api.Upload{
		UploadID: idOfUpload(name, row), Path: row.Path, Tier: int(row.File.Tier), SizeBytes: row.SizeBytes,
		StartedAt: render.Timestamp(row.File.ModifiedUnixMs),
	}
}

func describeUpload(ctx context.Context, u *multipart.Upload) (api.Upload, error) {
	a := summarize(u.Name, u.Row)
	parts, _, err := u.Parts(ctx, "", multipart.AllParts)
	a.SizeBytes = 0 // parts may have arrived since the row was read
	for _, part := range parts {
		a.SizeBytes += int64(part.Row.SizeBytes)
		a.Parts = append(a.Parts, describePart(part.Path, part.Row))
	}
	return a, err
}

func describePart(name string, row *messages.FileRow) api.UploadPart {
	number, _ := strconv.Atoi(name) // only PutPart names these parts
	return api.UploadPart{
		Number: number, SizeBytes: int64(row.SizeBytes), ChecksumCRC32C: string(parse.AppendFileChecksum(nil, row)),
		SHA256: hex.EncodeToString(row.Digests.GetSha256()),
	}
}

// requestedUpload returns the upload that the request names, and its id. It does not look it up.
func requestedUpload(c *request.Call) (u *multipart.Upload, id string, err error) {
	id, _, _ = strings.Cut(string(c.Path[len(request.BasePath+"/uploads/"):]), "/")
	match := uploadID.FindStringSubmatch(id)
	if match == nil {
		return nil, "", parse.BadTarget("%q is not an upload id; GET /uploads lists them", parse.Clip(id))
	}
	u = uploadNamed(c, match[1])
	// A later upload with the same name has another id, and must not be found under this one.
	u.Owns = func(record *messages.MultipartRow) bool { return idOfUpload(u.Name, record) == id }
	return u, id, nil
}

// findUpload returns the upload that the request names, if the caller may do op with its file.
func findUpload(c *request.Call, op *access.Operation) (*multipart.Upload, error) {
	u, _, err := requestedUpload(c)
	if err != nil {
		return nil, err
	}
	// Load the policies first. Authorize can then fail only with a denial, or with overloaded from the audit log.
	if err := c.DecideEach(); err != nil {
		return nil, err
	}
	if err := u.Find(c.Context()); err != nil {
		return nil, err
	}
	switch err := c.Authorize(op, access.File, u.Row.Path); {
	case model.CodeOf(err) == model.CodeOverloaded:
		return nil, err
	// The caller has given only an id, and must not learn the path from the denial.
	case err != nil: // that error names the path
		return nil, access.Denied(op.Actions, "%q may not %s the file of this upload", c.Who.Name, op.Actions)
	}
	return u, nil
}

// Begin answers POST /uploads: 201 with a new upload, or 200 with the one that has the same path and key.
func Begin(c *request.Call) error {
	req, err := readBegin(c)
	if err != nil {
		return err
	}
	ctx := c.Context()
	// The same path and key give the same name, so a client can resume without having kept the id. Without a key, each
	// request begins a new upload. OwnKey gives separate keys to a principal that cannot write everywhere, so it cannot
	// find or occupy the uploads of others.
	name := sha256.Sum256([]byte(req.Path + "\x00" + cmp.Or(c.OwnKey(req.IdempotencyKey), rand.Text())))
	u := uploadNamed(c, uploadMark+hex.EncodeToString(name[:16]))
	// A completion copies no content, so the parts must already be stored in the tier of the file's path.
	if req.Tier == model.TierUnset {
		status, err := c.Env.Gateway.Cluster(ctx)
		if err != nil {
			return err
		}
		req.Placed, _ = c.Env.Gateway.TierOf(status.GetCluster().GetTiers(), req.Path)
	}
	created, err := u.Begin(ctx, multipart.Target{File: multipart.Attributes(req)})
	if err != nil {
		return err
	}
	// Begin may have found an earlier upload of this name, whose attributes would silently apply.
	if r := u.Row.File; r.TierAsked != uint32(req.Tier) || r.ContentType != req.ContentType ||
		!maps.Equal(r.Meta, req.Meta) {
		id := idOfUpload(u.Name, u.Row)
		return model.Errorf(model.CodeConflict, "begin upload", "the upload %s has this path and Idempotency-Key, but "+
			"another tier, type or metadata; abort it, or take another key", id).With("upload_id", id)
	}
	a, err := describeUpload(ctx, u)
	switch {
	case err != nil:
		return err
	case created:
		return c.AnswerValueAs(fasthttp.StatusCreated, a)
	}
	return c.AnswerValue(a)
}

// readBegin returns the path of the file, and the attributes of the record.
func readBegin(c *request.Call) (req *model.PutRequest, err error) {
	req = &model.PutRequest{Path: c.Params["path"]}
	err = model.CheckPath(req.Path)
	if err == nil {
		err = parse.CheckWritable(req.Path)
	}
	if err != nil {
		return nil, parse.BadQuery("the parameter \"path\": %s", parse.MessageOf(err))
	}
	if err := c.Authorize(access.Write, access.File, req.Path); err != nil {
		return nil, err
	}
	req.Tenant = c.Tenant()
	size, err := c.BodySize()
	if err == nil {
		err = files.ReadAttributes(c, req)
	}
	switch {
	case err != nil:
		return nil, err
	case size != 0:
		return nil, parse.BadHeader("this request has no body; send the content with PUT /uploads/{id}?part=1")
	case c.Headers.Conditional() || req.Checksum != nil || len(c.Digests) > 0:
		return nil, parse.BadHeader("conditions and checksums of the file belong to POST /uploads/{id}/complete")
	}
	// The completed file stores the id of its upload as the hidden attribute MetaUpload. Check now that the metadata
	// has room for it, so that the completion does not fail after all content was sent.
	const longestID = 64
	meta := model.DecodeMeta(req.Meta)
	meta.Set(multipart.MetaUpload, strings.Repeat("x", longestID))
	if _, err := parse.EncodeMeta(&meta); err != nil {
		return nil, parse.BadHeader("the id of an upload counts as metadata, and %s", parse.MessageOf(err))
	}
	return req, nil
}

// Show answers GET /uploads/{id}.
func Show(c *request.Call) error {
	u, err := findUpload(c, access.ListParts)
	if err != nil {
		return err
	}
	a, err := describeUpload(c.Context(), u)
	if err != nil {
		return err
	}
	return c.AnswerValue(a)
}

// List answers GET /uploads.
func List(c *request.Call) (err error) {
	req := &messages.UploadsQuery{NamePrefix: uploadMark, Limit: uploadsPerPage}
	if c.Params["cursor"] != "" {
		req.After, err = parse.DecodeCursor(c.Params["cursor"], c.Tenant(), cursorRoot, "")
		req.After = strings.TrimPrefix(req.After, cursorRoot)
	}
	if err != nil {
		return err
	}
	// No single right covers the list. Each upload is shown only if the caller may list its path, so a page can be
	// empty and still have a cursor.
	if err := c.DecideEach(); err != nil {
		return err
	}
	page, err := messages.Ask(c.Context(), c.Env.Gateway, c.Tenant(), req)
	if err != nil {
		return err
	}
	list := api.UploadList{Uploads: []api.Upload{}}
	for _, u := range page.Uploads {
		if c.May(access.ListUploads, access.File, u.Row.Path) {
			list.Uploads = append(list.Uploads, summarize(u.Ref.Name, u.Row))
		}
	}
	if page.Next != "" {
		list.NextCursor = parse.EncodeCursor(c.Tenant(), cursorRoot, "", cursorRoot+page.Next)
	}
	return c.AnswerValue(list)
}

// Abort answers DELETE /uploads/{id}: 204.
func Abort(c *request.Call) error {
	u, err := findUpload(c, access.AbortUpload)
	if err != nil {
		return err
	}
	return c.AnswerEmpty(u.Abort(c.Context()))
}
