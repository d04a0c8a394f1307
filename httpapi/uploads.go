package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/multipart"
	"tiercel/messages"
)

const (
	// uploadMark begins the names of these uploads. Those of S3 and of links have other names.
	uploadMark = "up"
	// metaTarget is the entry of a record that has the path of the file.
	metaTarget = model.MetaTarget
	// metaSHA256 is the entry of a part that has its verified digest.
	metaSHA256 = model.MetaHidden + "sha256"
	// uploadsPerPage is small because the parts of each listed upload are summed up.
	uploadsPerPage = 50
)

// An upload id is the name and the version of the record. The same Idempotency-Key gives the same name again after an
// upload has ended, but never the same id.
var uploadID = regexp.MustCompile(`^(` + uploadMark + `[0-9a-f]{32})-[0-9]{1,20}$`)

// upload is a resumable upload. Its record has the tier, type and metadata of the file.
type upload struct {
	multipart.Parts
	record *messages.FileRow
}

func (c *call) uploadNamed(tenant, name string, record *messages.FileRow) *upload {
	return &upload{multipart.Parts{Store: c.s.gw, Tenant: tenant, Upload: name}, record}
}

func (u *upload) id() string         { return u.Upload + "-" + strconv.FormatUint(u.record.GetVersion(), 10) }
func (u *upload) recordPath() string { return model.UploadsDir + u.Upload }

// parts returns the parts that have arrived, without those that an earlier upload of the same name has left.
func (u *upload) parts(ctx context.Context) (own []*messages.ListedFile, err error) {
	all, _, err := u.List(ctx, 0, model.MaxComposeParts)
	for _, part := range all {
		if part.Row.Version > u.record.Version {
			own = append(own, part)
		}
	}
	return own, err
}

func (u *upload) describe(ctx context.Context) (api.Upload, error) {
	a := api.Upload{
		UploadID: u.id(), Path: u.record.Meta[metaTarget], Tier: int(u.record.Tier),
		StartedAt: timestamp(u.record.ModifiedUnixMs),
	}
	parts, err := u.parts(ctx)
	for _, part := range parts {
		a.SizeBytes += int64(part.Row.SizeBytes)
		a.Parts = append(a.Parts, describePart(part.Path, part.Row))
	}
	return a, err
}

func describePart(at string, row *messages.FileRow) api.UploadPart {
	number, _ := strconv.Atoi(path.Base(at)) // only putPart names these files
	return api.UploadPart{
		Number: number, SizeBytes: int64(row.SizeBytes), ChecksumCRC32C: string(appendChecksum(nil, row.Crc32C)),
		SHA256: row.Meta[metaSHA256],
	}
}

func errNoUpload() error {
	return model.Errorf(model.CodeNotFound, "find upload",
		"there is no such upload: it was completed or aborted, or it has expired; POST /uploads begins a new one")
}

// requestedUpload returns the id in the path of the request.
func (c *call) requestedUpload() string {
	id, _, _ := strings.Cut(string(c.path[len(basePath+"/uploads/"):]), "/")
	return id
}

// findUpload returns the upload that the request names, or not_found.
func (c *call) findUpload() (*upload, error) {
	tenant, err := readTenant(c.h.tenant)
	if err != nil {
		return nil, err
	}
	id := uploadID.FindStringSubmatch(c.requestedUpload())
	if id == nil {
		return nil, badTarget("%q is not an upload id; GET /uploads lists them", clip(c.requestedUpload()))
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	u := c.uploadNamed(tenant, id[1], nil)
	if u.record, err = u.Record(ctx); err != nil {
		return nil, err
	}
	if u.record == nil || u.id() != id[0] {
		return nil, errNoUpload()
	}
	return u, nil
}

// beginUpload answers POST /uploads: 201 with a new upload, or 200 with the one that has the same path and key.
func (c *call) beginUpload() error {
	req, err := c.readBegin()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	name := sha256.Sum256([]byte(req.Path + "\x00" + cmp.Or(req.IdempotencyKey, rand.Text())))
	u, status := c.uploadNamed(req.Tenant, uploadMark+hex.EncodeToString(name[:16]), nil), fasthttp.StatusOK
	for u.record, err = u.Record(ctx); err == nil && u.record == nil; {
		if u.record, err = c.storeRecord(ctx, *req, u.recordPath()); err == nil {
			status = fasthttp.StatusCreated
		} else if model.CodeOf(err) == model.CodePreconditionFailed { // another request was faster
			u.record, err = u.Record(ctx)
		}
	}
	if err != nil {
		return err
	}
	r := u.record
	if r.TierAsked != uint32(req.Tier) || r.ContentType != req.ContentType || !maps.Equal(r.Meta, req.Meta) {
		return model.Errorf(model.CodeConflict, "begin upload", "the upload %s has this path and Idempotency-Key, but "+
			"another tier, type or metadata; abort it, or take another key", u.id()).With("upload_id", u.id())
	}
	a, err := u.describe(ctx)
	if err != nil {
		return err
	}
	return c.answerValueAs(status, a)
}

// readBegin returns the path of the file, and the attributes of the record.
func (c *call) readBegin() (req *model.PutRequest, err error) {
	req = &model.PutRequest{Path: c.params["path"]}
	if err := cmp.Or(model.CheckPath(req.Path), checkWritable(req.Path)); err != nil {
		return nil, badQuery("the parameter \"path\": %s", messageOf(err))
	}
	if req.Tenant, err = readTenant(c.h.tenant); err != nil {
		return nil, err
	}
	size, err := c.bodySize()
	switch err = cmp.Or(err, c.readAttributes(req)); {
	case err != nil:
		return nil, err
	case size != 0:
		return nil, badHeader("this request has no body; send the content with PUT /uploads/{id}?part=1")
	case c.h.conditional() || req.Checksum != nil || len(c.digests) > 0:
		return nil, badHeader("conditions and checksums of the file belong to POST /uploads/{id}/complete")
	}
	// The file gets MetaUpload in place of metaTarget. It must fit then, too.
	const longestID = 64
	meta, total := map[string]string{metaTarget: req.Path}, len(metaTarget)+max(len(req.Path), longestID)
	for name, value := range req.Meta {
		meta[name], total = value, total+len(name)+len(value)
	}
	if req.Meta = meta; len(meta) > model.MaxMetaEntries || total > model.MaxMetaBytes {
		return nil, badHeader("an upload may have %d metadata entries, with %d bytes together with its path",
			model.MaxMetaEntries-1, model.MaxMetaBytes)
	}
	return req, nil
}

// conditional reports whether the request has a precondition of a write.
func (h *headers) conditional() bool {
	return h.ifMatch != nil || h.ifNoneMatch != nil || h.ifUnmodifiedSince != nil
}

// storeRecord stores the record in the tier that the file will have. A tier that cannot be written is refused now.
func (c *call) storeRecord(ctx context.Context, req model.PutRequest, at string) (*messages.FileRow, error) {
	if req.Tier == model.TierUnset {
		status, err := c.s.gw.Cluster(ctx)
		if err != nil {
			return nil, err
		}
		req.Placed, _ = c.s.gw.TierOf(status.GetCluster().GetTiers(), req.Path)
	}
	req.Path, req.IdempotencyKey, req.MustNotExist, req.Body = at, "", true, strings.NewReader("")
	reply, err := c.s.gw.Put(ctx, &req)
	return reply.GetRow(), putError(reply, err)
}

// showUpload answers GET /uploads/{id}.
func (c *call) showUpload() error {
	u, err := c.findUpload()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	a, err := u.describe(ctx)
	if err != nil {
		return err
	}
	return c.answerValue(a)
}

// listUploads answers GET /uploads.
func (c *call) listUploads() (err error) {
	req := &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Prefix: model.UploadsDir + uploadMark, Limit: uploadsPerPage,
	}
	req.Tenant, err = readTenant(c.h.tenant)
	if err == nil && c.params["cursor"] != "" {
		req.After, err = decodeCursor(c.params["cursor"], req.Tenant, req.Prefix, "")
	}
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	page, err := c.s.gw.List(ctx, req)
	if err != nil {
		return err
	}
	list := api.UploadList{Uploads: make([]api.Upload, len(page.Files))}
	for i, f := range page.Files {
		if list.Uploads[i], err = c.uploadNamed(req.Tenant, path.Base(f.Path), f.Row).describe(ctx); err != nil {
			return err
		}
		list.Uploads[i].Parts = nil
	}
	if page.Next != "" {
		list.NextCursor = encodeCursor(req.Tenant, req.Prefix, "", page.Next)
	}
	return c.answerValue(list)
}

// abortUpload answers DELETE /uploads/{id}: 204.
func (c *call) abortUpload() error {
	u, err := c.findUpload()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	_, err = c.s.gw.Delete(ctx, u.Tenant, u.recordPath(), &messages.Conditions{Versions: []uint64{u.record.Version}})
	if code := model.CodeOf(err); code == model.CodeNotFound || code == model.CodePreconditionFailed {
		return errNoUpload()
	}
	if err != nil {
		return err
	}
	c.removeParts(ctx, u)
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}

func (c *call) removeParts(ctx context.Context, u *upload) {
	if err := u.Remove(ctx); err != nil {
		c.s.cfg.Logger.Warn("parts of an upload that has ended could not be removed; they will expire",
			"upload", u.id(), "error", err)
	}
}
