package multipart

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// MetaUpload is the system attribute of a file that has the ID of its Completion.
	MetaUpload = model.MetaHidden + "upload"

	// completeTries bounds the tries of a completion while late repeats replace its parts.
	completeTries = 5
	// completedAmong is how many of a path's newest versions a repeated completion looks at.
	completedAmong = 100

	reasonChanged = "source_changed"
	detailLost    = "lost_part"
)

// ErrReplaced is returned by Completion.Choose if a part was replaced while it was read. The completion starts again.
var ErrReplaced error = model.Errorf(model.CodeConflict, "complete upload", "a part was replaced; complete again").
	With(model.DetailReason, reasonChanged)

// Completion is what a protocol contributes to Complete.
type Completion struct {
	Path string
	// Choose returns the parts that form the file, in order, or an error if they are not what the client describes. It
	// adds the protocol's attributes and conditions to file, which has those of the upload.
	Choose func(file *messages.FileAttributes, stored Parts) (Parts, error)
	// ID is stored with the file, so that a repeated completion finds it. "" if the protocol has no need of that.
	ID string
	// Verify returns an error unless a file with the ID is the one that this request describes.
	Verify func(file *messages.ListedFile) error
}

// Complete makes a file of the parts, without copying them, and returns its row without extents. The same log command
// ends the upload, so of a completion and an abort only one succeeds. A repeat returns the same file again.
func (u *Upload) Complete(ctx context.Context, c Completion) (*messages.FileRow, error) {
	row, err := u.tryComplete(ctx, c)
	for try := 1; try < completeTries && model.ReasonOf(err) == reasonChanged; try++ {
		row, err = u.tryComplete(ctx, c)
	}
	if err == nil || c.ID == "" {
		return row, err
	}
	// Another request may have completed the upload, before this one or meanwhile.
	page, unknown := u.Store.List(ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Tenant: u.Tenant,
		Prefix: c.Path, OnePath: true, Of: messages.List_VERSIONS, Limit: completedAmong,
	})
	// The listing has the newest version first, so the last match is the oldest.
	var oldest *messages.ListedFile // later versions are copies of it
	for _, f := range page.GetFiles() {
		if f.Path == c.Path && f.Row.Meta[MetaUpload] == c.ID {
			oldest = f
		}
	}
	if oldest == nil {
		return nil, cmp.Or(unknown, err)
	}
	if err := c.Verify(oldest); err != nil {
		return nil, err
	}
	return oldest.Row, nil
}

func (u *Upload) tryComplete(ctx context.Context, c Completion) (*messages.FileRow, error) {
	stored, err := u.findWithParts(ctx)
	if err != nil {
		return nil, err
	}
	file := FileOf(u.Row)
	file.Path = c.Path
	file.Meta = map[string]string{MetaUpload: c.ID}
	maps.Copy(file.Meta, u.Row.File.Meta)
	chosen, err := c.Choose(file, stored)
	if err != nil {
		return nil, err
	}
	return u.Join(ctx, file, chosen)
}

// Join replaces parts by one file, which may be a larger part. If parts have lost their content or lack the file's
// encryption, Join deletes them, so that a client which resumes sends them again. LostPart reads that error.
func (u *Upload) Join(ctx context.Context, file *messages.FileAttributes, parts Parts) (*messages.FileRow, error) {
	file.Tenant = u.Tenant
	file.Encryption = parts.encryption()
	file.SizeBytes, file.Crc32C = parts.Sum()
	const outdated = "was stored under an earlier encryption rule"
	differs := func(p *messages.ListedFile) bool { return !p.Row.Encryption.Satisfies(file.Encryption) }
	if err := u.discard(ctx, parts, outdated, differs); err != nil {
		return nil, err
	}
	result, err := u.compose(ctx, &messages.ComposeFile{File: file, Upload: u.Ref(""), Parts: parts.Named()})
	switch model.ReasonOf(err) {
	// The catalog has recorded the content of a part as lost, and names that part in the error.
	case "upload_lost":
		lost := func(p *messages.ListedFile) bool { return p.Path == messages.FromError(err).Details["part"] }
		err = cmp.Or(u.discard(ctx, parts, "was lost", lost), err)
	// The path's rule now requires encryption, which the parts were stored without.
	case model.ReasonEncryptionRequired:
		plain := func(p *messages.ListedFile) bool { return p.Row.Encryption == nil }
		err = cmp.Or(u.discard(ctx, parts, outdated, plain), err)
	}
	if err != nil {
		return nil, orNoUpload(err)
	}
	return rowOf(file, result), nil
}

// encryption returns that of the newest part. Parts differ only if their upload began without encryption, and its rule
// has changed since.
func (parts Parts) encryption() *messages.Encryption {
	var newest *messages.FileRow
	for _, p := range parts {
		if p.Row.Version >= newest.GetVersion() {
			newest = p.Row
		}
	}
	return newest.GetEncryption()
}

// discard deletes the bad parts, and returns an error that names the first. It returns nil if no part is bad.
func (u *Upload) discard(ctx context.Context, parts Parts, why string, bad func(*messages.ListedFile) bool) error {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p *messages.ListedFile) bool { return !bad(p) })
	if len(parts) == 0 {
		return nil
	}
	if err := u.Remove(ctx, parts); err != nil {
		return err
	}
	return model.Errorf(model.CodeConflict, "complete upload",
		"the part %s %s, and must be sent again", parts[0].Path, why).With(detailLost, parts[0].Path)
}

// compose logs a ComposeFile, after the steps that assemble parts with many extents. It returns ErrReplaced if another
// request makes the assembly start again.
func (u *Upload) compose(ctx context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	result, err := u.Store.Compose(ctx, m)
	if model.ReasonOf(err) != model.ReasonNotAssembled {
		return result, err
	}
	// Each step returns the identity of the assembly in Version, and sets Id while further steps are needed.
	for assembly, more := uint64(0), true; more; assembly, more = result.Version, result.Id != 0 {
		result, err = u.change(ctx,
			&messages.ChangeMultipart{Action: messages.ChangeMultipart_ASSEMBLE, File: m.File, Parts: m.Parts})
		if err != nil {
			return nil, err
		}
		if assembly != 0 && result.Version != assembly {
			return nil, ErrReplaced
		}
	}
	if result, err = u.Store.Compose(ctx, m); model.ReasonOf(err) == model.ReasonNotAssembled {
		return nil, ErrReplaced
	}
	return result, err
}

// LostPart returns the number of the part that made a completion fail and must be sent again, or 0.
func LostPart(err error) int32 {
	number, _ := strconv.ParseInt(messages.FromError(err).GetDetails()[detailLost], 10, 32) // 0 without one
	return int32(number)
}

// Sum returns the size and the checksum of the concatenated parts.
func (parts Parts) Sum() (size uint64, crc uint32) {
	for _, f := range parts {
		size += f.Row.SizeBytes
		crc = model.JoinChecksums(crc, f.Row.Crc32C, f.Row.SizeBytes)
	}
	return size, crc
}
