package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/multipart"
	"tiercel/internal/credit"
	"tiercel/messages"
)

const (
	opComplete = "complete upload"
	// completeTries bounds the tries of a completion while late repeats replace its parts.
	completeTries = 5
	// completedAmong is how many of a path's newest versions a repeated completion looks at.
	completedAmong = 100
)

// completion is a POST /uploads/{id}/complete: what the client says of the whole file.
type completion struct {
	*call
	tenant, target string
	size           uint64
	crc            *uint32 // nil: not given
	sha256         []byte  // empty: not given
	cond           writeConditions
}

// completeUpload makes a file of the parts, without copying them, and answers with its receipt. A repeat gets the
// receipt again.
func (c *call) completeUpload() error {
	m, err := c.readCompletion()
	if err != nil {
		return err
	}
	timeout := c.s.cfg.RequestTimeout
	if len(m.sha256) > 0 {
		timeout = c.putTime(int64(m.size))
	}
	ctx, cancel := c.context(timeout)
	defer cancel()
	row, err := m.compose(ctx)
	for try := 1; try < completeTries && (reasonOf(err) == "source_changed" || errors.Is(err, errVersionGone)); try++ {
		row, err = m.compose(ctx)
	}
	if err != nil { // another request may have completed the upload, before this one or meanwhile
		var unknown error
		if row, unknown = m.completed(ctx); row == nil || unknown != nil {
			return cmp.Or(unknown, err)
		}
	}
	return c.answerReceipt(m.target, m.locate(ctx, row))
}

// locate adds the replicas of the file, if they can be found. The file is stored in any case.
func (m *completion) locate(ctx context.Context, row *messages.FileRow) *messages.PutReply {
	stat, err := statVersion(ctx, m.s.gw, m.tenant, m.target, row.VersionID(), true)
	switch {
	case err == nil && stat.Row.Version == row.Version:
		return &messages.PutReply{
			Row: stat.Row, Volumes: stat.Volumes, ReplicationFactor: stat.ReplicationFactor,
			CopiesWanted: stat.CopiesWanted, EpochGeneration: stat.EpochGeneration, EpochTerm: stat.EpochTerm,
		}
	case err == nil && !stat.Unchecked || model.CodeOf(err) == model.CodeNotFound:
		return &messages.PutReply{Row: row, Placement: "replaced"}
	}
	return &messages.PutReply{Row: row, Placement: "unknown"}
}

func (c *call) readCompletion() (*completion, error) {
	if c.h.checksum != nil || c.h.tier != nil || len(c.h.meta) > 0 {
		return nil, badHeader("checksums of the file belong in the body; tier and metadata belong to POST /uploads")
	}
	obj, err := c.readObject("path", "size_bytes", "checksum_crc32c", "sha256")
	if err != nil {
		return nil, err
	}
	m := &completion{call: c}
	if m.tenant, err = readTenant(c.h.tenant); err != nil {
		return nil, err
	}
	if m.target, err = obj.path("path", model.CheckPath); err != nil {
		return nil, err
	}
	if m.size, err = obj.count("size_bytes"); err != nil || obj["size_bytes"] == nil {
		return nil, badJSON("the field \"size_bytes\" must be the size of the whole file")
	}
	if obj["checksum_crc32c"] != nil {
		text, _ := obj["checksum_crc32c"].(string)
		sum, err := parseChecksum([]byte(text))
		if m.crc = &sum; err != nil {
			return nil, badJSON("the field \"checksum_crc32c\" must be the base64 of 4 bytes")
		}
	}
	if obj["sha256"] != nil {
		text, _ := obj["sha256"].(string)
		if m.sha256, err = hex.DecodeString(text); err != nil || len(m.sha256) != sha256.Size {
			return nil, badJSON("the field \"sha256\" must have 64 hexadecimal digits, as sha256sum prints them")
		}
	}
	m.cond, err = readWriteConditions(&c.h, true)
	return m, err
}

// compose makes the file. The same log command removes the record, so of a completion and an abort only one succeeds.
func (m *completion) compose(ctx context.Context) (*messages.FileRow, error) {
	u, err := m.findUpload()
	if err != nil {
		return nil, err
	}
	if begun := u.record.Meta[metaTarget]; begun != m.target {
		return nil, model.Errorf(model.CodeConflict, opComplete, "the upload was begun for the path %s", begun)
	}
	parts, err := m.chooseParts(ctx, u)
	if err != nil {
		return nil, err
	}
	file := &messages.FileAttributes{
		Tenant: m.tenant, Path: m.target, SizeBytes: m.size, Tier: u.record.Tier, TierAsked: u.record.TierAsked,
		ContentType: u.record.ContentType, Meta: maps.Clone(u.record.Meta),
	}
	delete(file.Meta, metaTarget)
	file.Meta[multipart.MetaUpload] = u.id()
	if file.Crc32C, err = m.verify(ctx, parts); err != nil {
		return nil, err
	}
	if err := m.cond.resolveDate(ctx, m.s.gw, m.tenant, m.target); err != nil {
		return nil, err
	}
	file.Conditions = cmp.Or(m.cond.message(), &messages.Conditions{})
	file.Conditions.Source, file.Conditions.SourceVersion = u.recordPath(), u.record.Version
	command := &messages.ComposeFile{File: file, Directory: model.PartsDir + u.Upload}
	for i, part := range parts {
		name := multipart.PartName(int32(i + 1))
		command.Parts = append(command.Parts, &messages.ComposePart{Name: name, Version: part.Row.Version})
	}
	result, err := m.s.gw.Compose(ctx, command)
	if reasonOf(err) == "upload_lost" {
		return nil, m.dropLost(ctx, parts, err)
	}
	if err != nil {
		return nil, err
	}
	m.removeParts(ctx, u)
	return &messages.FileRow{
		Version: result.Version, Versioned: result.Versioned, ModifiedUnixMs: result.ModifiedUnixMs,
		SizeBytes: file.SizeBytes, Crc32C: file.Crc32C, Tier: file.Tier, TierAsked: file.TierAsked,
	}, nil
}

// chooseParts returns the parts 1, 2, 3 and so on, until they reach the size of the file.
func (m *completion) chooseParts(ctx context.Context, u *upload) ([]*messages.ListedFile, error) {
	parts, err := u.parts(ctx)
	if err != nil {
		return nil, err
	}
	for i, size := 0, uint64(0); ; i++ {
		if i == len(parts) || parts[i].Path != u.Path(int32(i+1)) {
			return nil, errPartMissing(i+1, "has not arrived")
		}
		if size += parts[i].Row.SizeBytes; size >= m.size {
			return parts[:i+1], nil
		}
	}
}

func errPartMissing(number int, why string) error {
	return model.Errorf(model.CodeConflict, opComplete, "part %d %s; send it, and complete again", number, why).
		With("missing_part", strconv.Itoa(number))
}

// dropLost deletes the part that the catalog has refused as lost, so that a client which resumes sends it again.
func (m *completion) dropLost(ctx context.Context, parts []*messages.ListedFile, refusal error) error {
	for i, part := range parts {
		if strings.HasSuffix(clientError(refusal).Details["volume"], part.Path) {
			_, err := m.s.gw.Delete(ctx, m.tenant, part.Path,
				&messages.Conditions{Versions: []uint64{part.Row.Version}})
			return cmp.Or(err, errPartMissing(i+1, "was lost with its worker"))
		}
	}
	return refusal
}

// completed returns the file that this upload has become, or nil.
func (m *completion) completed(ctx context.Context) (*messages.FileRow, error) {
	page, err := m.s.gw.List(ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Tenant: m.tenant, Prefix: m.target, OnePath: true,
		Of: messages.List_VERSIONS, Limit: completedAmong,
	})
	var made *messages.ListedFile
	for _, f := range page.GetFiles() {
		if id, composed := f.Row.Meta[multipart.MetaUpload]; composed && f.Path == m.target &&
			id == m.requestedUpload() {
			made = f // the oldest: later ones are copies of it
		}
	}
	if made != nil {
		_, err = m.verify(ctx, []*messages.ListedFile{made})
	}
	return made.GetRow(), err
}

// verify returns the crc32c of the pieces together, or a conflict if they are not the file that the client describes.
func (m *completion) verify(ctx context.Context, pieces []*messages.ListedFile) (crc uint32, err error) {
	differs := func(field string, found any) error {
		return model.Errorf(model.CodeConflict, opComplete, "the parts do not form this file: their %s is %v; "+
			"GET /uploads/{id} shows what has arrived", field, found)
	}
	size := uint64(0)
	for _, p := range pieces {
		crc, size = model.JoinChecksums(crc, p.Row.Crc32C, p.Row.SizeBytes), size+p.Row.SizeBytes
	}
	switch {
	case size != m.size:
		return 0, differs("size_bytes", size)
	case m.crc != nil && *m.crc != crc:
		return 0, differs("checksum_crc32c", string(appendChecksum(nil, crc)))
	case len(m.sha256) == 0:
		return crc, nil
	}
	sum, err := m.hash(ctx, pieces)
	if err == nil && !bytes.Equal(sum, m.sha256) {
		err = differs("sha256", hex.EncodeToString(sum))
	}
	return crc, err
}

// hash reads the pieces and returns their SHA-256.
func (m *completion) hash(ctx context.Context, pieces []*messages.ListedFile) (digest []byte, err error) {
	held := share{of: &m.s.batches, owner: m.tenant, part: credit.Shared}
	defer held.close()
	if err := held.take(alignBytes); err != nil {
		return nil, err
	}
	sum, buf := sha256.New(), make([]byte, alignBytes)
	for _, p := range pieces {
		src := &source{gw: m.s.gw, tenant: m.tenant, path: p.Path, row: p.Row}
		for at, size := int64(0), int64(p.Row.SizeBytes); at < size; at += int64(len(buf)) {
			if buf, err = src.read(ctx, at, size, alignBytes, buf[:0]); err != nil {
				return nil, err
			}
			sum.Write(buf)
		}
	}
	return sum.Sum(nil), nil
}
