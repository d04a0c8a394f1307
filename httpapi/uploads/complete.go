package uploads

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/download"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

const opComplete = "complete upload"

// completion is a POST /uploads/{id}/complete: what the client says of the whole file.
type completion struct {
	*request.Call
	tenant, target string
	size           uint64
	crc            *uint32 // nil: not given
	sha256         []byte  // empty: not given
	cond           files.WriteConditions
}

// Complete makes a file of the parts, without copying them, and answers with its receipt. A repeat gets the
// receipt again.
func Complete(c *request.Call) error {
	m, err := readCompletion(c)
	if err != nil {
		return err
	}
	if err := c.Authorize(access.Write, access.File, m.target); err != nil {
		return err
	}
	timeout := c.Env.Config.RequestTimeout
	// Verifying a SHA-256 reads the whole file, so allow as much time as for writing it.
	if len(m.sha256) > 0 {
		timeout = files.PutTime(c, int64(m.size))
	}
	ctx := c.Within(timeout)
	u, id, err := requestedUpload(c)
	if err != nil {
		return err
	}
	row, err := u.Complete(ctx, multipart.Completion{
		Path: m.target, ID: id,
		Choose: func(file *messages.FileAttributes, stored multipart.Parts) (multipart.Parts, error) {
			return m.choose(ctx, u, file, stored)
		},
		// Verify is for a repeat: the upload has ended, and the file at the path has its id. That file must match this
		// request, too.
		Verify: func(file *messages.ListedFile) error { return m.verify(ctx, nil, multipart.Parts{file}) },
	})
	if lost := multipart.LostPart(err); lost != 0 {
		return errPartMissing(int(lost), "was lost with its worker")
	}
	if err != nil {
		return err
	}
	receipt := m.locate(ctx, row)
	receipt.Answer(c, http.StatusOK)
	return nil
}

// locate returns the receipt of the file, with its replicas if they can be found. The file is stored in any case, so a
// failed lookup is no error. The placement is "replaced" if the version is gone, and "unknown" if the lookup has failed
// or comes from a catalog that may be behind.
func (m *completion) locate(ctx context.Context, row *messages.FileRow) files.Receipt {
	stat, err := files.StatVersion(ctx, m.Env.Gateway, m.tenant, m.target, row.VersionID(), true)
	switch {
	case err == nil && stat.Row.Version == row.Version:
		return files.CurrentReceipt(m.Call, ctx, m.target, stat)
	case (err == nil && !stat.Unchecked) || model.CodeOf(err) == model.CodeNotFound:
		return files.ReceiptOf(m.target, &messages.PutReply{Row: row, Placement: "replaced"})
	}
	return files.ReceiptOf(m.target, &messages.PutReply{Row: row, Placement: "unknown"})
}

func readCompletion(c *request.Call) (*completion, error) {
	if c.Headers.Checksum != nil || c.Headers.Tier != nil || len(c.Headers.Meta) > 0 {
		return nil,
			parse.BadHeader("checksums of the file belong in the body; tier and metadata belong to POST /uploads")
	}
	f := c.ReadObject("path", "size_bytes", "checksum_crc32c", "sha256")
	m := &completion{Call: c, tenant: c.Tenant(), target: f.Path("path", model.CheckPath)}
	var sized bool
	m.size, sized = f.Object.Count("size_bytes")
	f.Require(sized, `the field "size_bytes" must be the size of the whole file`)
	if f.Has("checksum_crc32c") {
		text, _ := f.Object["checksum_crc32c"].(string)
		sum, err := parse.Checksum([]byte(text))
		f.Require(err == nil, `the field "checksum_crc32c" must be the base64 of 4 bytes`)
		m.crc = &sum
	}
	var err error
	if f.Has("sha256") {
		text, _ := f.Object["sha256"].(string)
		m.sha256, err = hex.DecodeString(text)
		f.Require(err == nil && len(m.sha256) == sha256.Size,
			`the field "sha256" must have 64 hexadecimal digits, as sha256sum prints them`)
	}
	m.cond, err = files.ReadWriteConditions(&c.Headers, true)
	return m, cmp.Or(f.Err, err)
}

// choose returns the parts 1, 2, 3 and so on, until they reach the size of the file. An empty file needs part 1, too.
// Parts beyond that size are left out.
func (m *completion) choose(
	ctx context.Context, u *multipart.Upload, file *messages.FileAttributes, parts multipart.Parts,
) (multipart.Parts, error) {
	if u.Row.Path != m.target {
		return nil, model.Errorf(model.CodeConflict, opComplete, "the upload was begun for another path")
	}
	n := 0
	for size := uint64(0); n == 0 || size < m.size; n++ {
		if n == len(parts) || parts[n].Path != multipart.PartName(int32(n+1)) {
			return nil, errPartMissing(n+1, "has not arrived")
		}
		size += parts[n].Row.SizeBytes
	}
	if err := m.verify(ctx, u, parts[:n]); err != nil {
		return nil, err
	}
	// If-Unmodified-Since becomes a condition on the present version, which the catalog can check at the commit.
	err := m.cond.ResolveDate(ctx, m.Call, m.target)
	file.Conditions = m.cond.Message()
	file.Digests = messages.DigestsOf(m.digests(parts[:n]))
	return parts[:n], err
}

// digests returns the verified hashes of the file. It has PartsSHA256 only if each part has a SHA-256.
func (m *completion) digests(parts multipart.Parts) model.Digests {
	sum := sha256.New()
	for _, p := range parts {
		if len(p.Row.Digests.GetSha256()) == 0 {
			return model.Digests{SHA256: m.sha256}
		}
		sum.Write(p.Row.Digests.Sha256)
	}
	return model.Digests{SHA256: m.sha256, PartsSHA256: sum.Sum(nil)}
}

func errPartMissing(number int, why string) error {
	return model.Errorf(model.CodeConflict, opComplete, "part %d %s; send it, and complete again", number, why).
		With("missing_part", strconv.Itoa(number))
}

// verify returns a conflict if the pieces are not the file that the client describes. They are parts of u, or files
// if that is nil.
func (m *completion) verify(ctx context.Context, u *multipart.Upload, pieces multipart.Parts) error {
	differs := func(field string, found any) error {
		return model.Errorf(model.CodeConflict, opComplete, "the parts do not form this file: their %s is %v; "+
			"GET /uploads/{id} shows what has arrived", field, found)
	}
	switch size, crc := pieces.Sum(); {
	case size != m.size:
		return differs("size_bytes", size)
	case m.crc != nil && *m.crc != crc:
		return differs("checksum_crc32c", string(parse.AppendChecksum(nil, crc)))
	case len(m.sha256) == 0:
		return nil
	}
	sum, err := m.hash(ctx, u, pieces)
	// A part was sent again while it was read. With this error, Upload.Complete starts again with the new parts.
	if errors.Is(err, download.ErrVersionGone) {
		return multipart.ErrReplaced
	}
	if err == nil && !bytes.Equal(sum, m.sha256) {
		err = differs("sha256", hex.EncodeToString(sum))
	}
	return err
}

// hash reads the pieces and returns their SHA-256.
func (m *completion) hash(ctx context.Context, u *multipart.Upload, pieces multipart.Parts) (digest []byte, err error) {
	// This reserves memory for the buffer of CopyTo.
	held := request.Share{Of: m.Env.Batches, Owner: m.Owner(), Part: credit.Shared}
	defer held.Close()
	if err := held.Take(download.AlignBytes); err != nil {
		return nil, err
	}
	sum := sha256.New()
	for _, p := range pieces {
		src := &download.Source{Gateway: m.Env.Gateway, Tenant: m.tenant, Path: p.Path, Row: p.Row}
		if u != nil {
			src.Part = u.Ref(p.Path)
		}
		if err := src.CopyTo(ctx, sum); err != nil {
			return nil, err
		}
	}
	return sum.Sum(nil), nil
}
