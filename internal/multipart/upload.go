package multipart

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// ErrNoUpload means that an upload was completed or aborted, has expired, or never existed.
var ErrNoUpload error = model.Errorf(model.CodeNotFound, "find upload",
	"there is no such upload: it was completed or aborted, or it has expired; begin a new one")

// Store is the cluster. *edge.Client implements it, and describes the methods.
type Store interface {
	Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error)
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
	Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error)
}

// Upload is one upload, for the duration of a request.
type Upload struct {
	Store        Store
	Log          *slog.Logger
	Tenant, Name string
	// Owns reports whether a record is that of the upload which the request means. nil accepts every record.
	Owns func(record *messages.FileRow) bool
	// OnlyNewParts hides the parts that an earlier upload of the same name has left.
	OnlyNewParts bool
	// Go runs f concurrently. nil starts a goroutine.
	Go func(f func()) (wait func())
	// Record is set by Begin and Find. It has the attributes of the future file.
	Record *messages.FileRow
}

// PartName returns the file name of a numbered part. Names sort as their numbers do.
func PartName(number int32) string { return fmt.Sprintf("%05d", number) }

// PartPath returns the path of the part with a name.
func (u *Upload) PartPath(name string) string { return model.PartsDir + u.Name + "/" + name }

func (u *Upload) recordPath() string { return model.UploadsDir + u.Name }

func (u *Upload) put(ctx context.Context, req *model.PutRequest) (*messages.FileRow, error) {
	req.Tenant = u.Tenant
	reply, err := u.Store.Put(ctx, req)
	return reply.GetRow(), cmp.Or(err, reply.GetError().Err("put"), reply.GetResult().Err("put"))
}

// Begin finds the upload, or else stores its record with the attributes of req. It reports whether the upload is new.
func (u *Upload) Begin(ctx context.Context, req model.PutRequest) (created bool, err error) {
	req.Path, req.MustNotExist, req.Body, req.IdempotencyKey = u.recordPath(), true, strings.NewReader(""), ""
	for {
		if u.Record, err = u.record(ctx); err != nil || u.Record != nil {
			return false, err
		}
		if u.Record, err = u.put(ctx, &req); model.CodeOf(err) != model.CodePreconditionFailed {
			return err == nil, err
		}
	}
}

// Find reads the record as a quorum sees it, or returns ErrNoUpload.
func (u *Upload) Find(ctx context.Context) (err error) {
	if u.Record, err = u.record(ctx); err == nil && (u.Record == nil || u.Owns != nil && !u.Owns(u.Record)) {
		return ErrNoUpload
	}
	return err
}

// record returns nil if no upload has the name.
func (u *Upload) record(ctx context.Context) (*messages.FileRow, error) {
	page, err := u.list(ctx, &messages.List{Prefix: u.recordPath(), Limit: 1})
	if files := page.GetFiles(); len(files) > 0 && files[0].Path == u.recordPath() {
		return files[0].Row, err
	}
	return nil, err
}

func (u *Upload) list(ctx context.Context, req *messages.List) (*messages.ListReply, error) {
	req.Header, req.Tenant = &messages.Header{CheckedOnly: true}, u.Tenant
	return u.Store.List(ctx, req)
}

// PutPart stores the content of req as a part, in place of an earlier one of its name. It returns ErrNoUpload, and
// stores nothing, if the upload has ended since Find.
func (u *Upload) PutPart(ctx context.Context, name string, req *model.PutRequest) (*messages.FileRow, error) {
	req.Path, req.Source, req.SourceVersion = u.PartPath(name), u.recordPath(), u.Record.Version
	req.Placed, req.Tier = Tiers(u.Record)
	row, err := u.put(ctx, req)
	if reason(err) == reasonChanged { // the record, or the file from which the part is copied
		if gone := u.Find(ctx); gone != nil {
			return nil, gone
		}
	}
	return row, err
}

// Parts are files in the directory of an upload.
type Parts []*messages.ListedFile

// AllParts is more than any upload has.
const AllParts = 1 << 30

// Parts returns up to most parts whose name is greater than after, and reports whether there are more.
func (u *Upload) Parts(ctx context.Context, after string, most int) (parts Parts, more bool, _ error) {
	if after != "" {
		after = u.PartPath(after)
	}
	for more = true; more && len(parts) < most; more = after != "" {
		page, err := u.list(ctx, &messages.List{
			Prefix: u.PartPath(""), After: after, Limit: uint32(min(most-len(parts), model.MaxListLimit)),
		})
		if err != nil {
			return nil, false, err
		}
		for _, part := range page.Files {
			if !u.OnlyNewParts || part.Row.Version > u.Record.Version {
				parts = append(parts, part)
			}
		}
		after = page.Next
	}
	return parts, more, nil
}

// Abort ends the upload that Find has found. It returns ErrNoUpload if the upload has ended since.
func (u *Upload) Abort(ctx context.Context) error {
	err := u.delete(ctx, u.recordPath(), u.Record)
	if isGone(err) {
		return ErrNoUpload
	}
	if err == nil {
		u.cleanUp(ctx)
	}
	return err
}

// cleanUp deletes what is left of an upload that has ended. Another upload may take the same name at any moment, and
// keeps its parts.
func (u *Upload) cleanUp(ctx context.Context) {
	var next *messages.FileRow
	left, _, err := u.Parts(ctx, "", AllParts)
	if err == nil {
		next, err = u.record(ctx) // after the listing: an upload that begins later has no part in it
	}
	if next.GetVersion() == u.Record.Version { // the catalog had a newer file of a link
		left, next = append(left, &messages.ListedFile{Path: u.recordPath(), Row: next}), nil
	}
	if err == nil {
		err = u.Remove(context.WithoutCancel(ctx), slices.DeleteFunc(left, func(part *messages.ListedFile) bool {
			return next != nil && part.Row.Version > next.Version
		}))
	}
	if err != nil {
		u.Log.Warn("parts of an upload that has ended could not be removed; they will expire",
			"upload", u.Name, "error", err)
	}
}

const deletesAtOnce = 32

// Remove deletes parts, except those that were stored again since they were listed.
func (u *Upload) Remove(ctx context.Context, parts Parts) error {
	for some := range slices.Chunk(parts, deletesAtOnce) {
		errs, waits := make([]error, len(some)), make([]func(), len(some))
		for i, part := range some {
			waits[i] = u.start(func() { errs[i] = u.delete(ctx, part.Path, part.Row) })
		}
		for _, wait := range waits {
			wait()
		}
		if i := slices.IndexFunc(errs, func(err error) bool { return err != nil && !isGone(err) }); i >= 0 {
			return errs[i]
		}
	}
	return nil
}

func (u *Upload) start(f func()) (wait func()) {
	if u.Go != nil {
		return u.Go(f)
	}
	var done sync.WaitGroup
	done.Go(f)
	return done.Wait
}

func (u *Upload) delete(ctx context.Context, path string, row *messages.FileRow) error {
	_, err := u.Store.Delete(ctx, u.Tenant, path, &messages.Conditions{Versions: []uint64{row.Version}})
	return err
}

func isGone(err error) bool {
	return model.CodeOf(err) == model.CodeNotFound || model.CodeOf(err) == model.CodePreconditionFailed
}
