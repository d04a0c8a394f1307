package multipart

import (
	"cmp"
	"context"
	"maps"
	"path"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// MetaUpload is the system attribute of a file that has the ID of its Completion.
	MetaUpload = model.MetaHidden + "upload"
	// MetaTier and MetaAsked are system attributes of a record that is not stored in the tier of its file.
	MetaTier  = model.MetaHidden + "tier"
	MetaAsked = model.MetaHidden + "asked"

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
	// adds the protocol's attributes and conditions to file, which has those of the record.
	Choose func(file *messages.FileAttributes, stored Parts) (Parts, error)
	// ID is stored with the file, so that a repeated completion finds it. "" if the protocol has no need of that.
	ID string
	// Verify returns an error unless a file with the ID is the one that this request describes.
	Verify func(file *messages.ListedFile) error
}

// Complete makes a file of the parts, without copying them, and returns its row without extents. The same log command
// removes the record, so of a completion and an abort only one succeeds. A repeat returns the same file again.
func (u *Upload) Complete(ctx context.Context, c Completion) (*messages.FileRow, error) {
	row, err := u.tryComplete(ctx, c)
	for try := 1; try < completeTries && reason(err) == reasonChanged; try++ {
		row, err = u.tryComplete(ctx, c)
	}
	if err == nil || c.ID == "" {
		return row, err
	}
	// Another request may have completed the upload, before this one or meanwhile.
	page, unknown := u.list(ctx,
		&messages.List{Prefix: c.Path, OnePath: true, Of: messages.List_VERSIONS, Limit: completedAmong})
	var oldest *messages.ListedFile // later versions are copies of it
	for _, f := range page.GetFiles() {
		if f.Path == c.Path && f.Row.Meta[MetaUpload] == c.ID {
			oldest = f
		}
	}
	if oldest == nil {
		return nil, cmp.Or(unknown, err)
	}
	return oldest.Row, c.Verify(oldest)
}

func (u *Upload) tryComplete(ctx context.Context, c Completion) (*messages.FileRow, error) {
	if err := u.Find(ctx); err != nil {
		return nil, err
	}
	stored, _, err := u.Parts(ctx, "", AllParts)
	if err != nil {
		return nil, err
	}
	tier, asked := Tiers(u.Record)
	file := &messages.FileAttributes{
		Path: c.Path, Tier: uint32(tier), TierAsked: uint32(asked), ContentType: u.Record.ContentType,
		Meta: map[string]string{MetaUpload: c.ID}, Public: u.Record.Public,
	}
	maps.Copy(file.Meta, u.Record.Meta)
	for _, name := range []string{model.MetaTarget, model.MetaBucket, model.MetaKey, MetaTier, MetaAsked} {
		delete(file.Meta, name)
	}
	chosen, err := c.Choose(file, stored)
	if err != nil {
		return nil, err
	}
	file.Conditions = cmp.Or(file.Conditions, &messages.Conditions{})
	file.Conditions.Source, file.Conditions.SourceVersion = u.recordPath(), u.Record.Version
	row, err := u.Join(ctx, file, chosen)
	if err == nil {
		u.cleanUp(ctx)
	}
	return row, err
}

// Join replaces parts by one file, which may be a larger part. If a part has lost its content, Join deletes it, so that
// a client which resumes sends it again, and returns an error that LostPart reads.
func (u *Upload) Join(ctx context.Context, file *messages.FileAttributes, parts Parts) (*messages.FileRow, error) {
	file.Tenant = u.Tenant
	file.SizeBytes, file.Crc32C = parts.Sum()
	command := &messages.ComposeFile{File: file, Directory: model.PartsDir + u.Name}
	for _, part := range parts {
		command.Parts = append(command.Parts,
			&messages.ComposePart{Name: path.Base(part.Path), Version: part.Row.Version})
	}
	result, err := u.Store.Compose(ctx, command)
	if reason(err) == "upload_lost" {
		lost := messages.FromError(err).Details["volume"]
		for i, part := range parts {
			if name := path.Base(part.Path); strings.HasSuffix(lost, part.Path) {
				return nil, cmp.Or[error](u.Remove(ctx, parts[i:i+1]), model.Errorf(model.CodeConflict,
					"complete upload", "the part %s was lost, and must be sent again", name).With(detailLost, name))
			}
		}
	}
	if err != nil {
		return nil, err
	}
	row := &messages.FileRow{Version: result.Version, Versioned: result.Versioned}
	row.ModifiedUnixMs = result.ModifiedUnixMs
	row.SetAttributes(file)
	return row, nil
}

// LostPart returns the number of the part that made a completion fail because its content is lost, or 0.
func LostPart(err error) int32 {
	number, _ := strconv.ParseInt(messages.FromError(err).GetDetails()[detailLost], 10, 32) // 0 without one
	return int32(number)
}

// Tiers returns the tier of a record's future file, and the one that its client has asked for.
func Tiers(record *messages.FileRow) (tier, asked model.Tier) {
	tier, named := model.ParseTier(record.Meta[MetaTier])
	if !named {
		return model.Tier(record.Tier), model.Tier(record.TierAsked)
	}
	asked, _ = model.ParseTier(record.Meta[MetaAsked]) // unset for "0"
	return tier, asked
}

// Sum returns the size and the checksum of the concatenated parts.
func (parts Parts) Sum() (size uint64, crc uint32) {
	for _, f := range parts {
		size, crc = size+f.Row.SizeBytes, model.JoinChecksums(crc, f.Row.Crc32C, f.Row.SizeBytes)
	}
	return size, crc
}

// reason returns the catalog's name for a refusal, or "".
func reason(err error) string { return messages.FromError(err).GetDetails()[model.DetailReason] }
