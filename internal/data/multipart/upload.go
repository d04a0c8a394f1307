package multipart

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// ErrNoUpload means that an upload was completed or aborted, has expired, or never existed.
var ErrNoUpload error = model.Errorf(model.CodeNotFound, "find upload",
	"there is no such upload: it was completed or aborted, or it has expired; begin a new one")

// Store is the cluster. *edge.Client implements it, and describes the methods.
type Store interface {
	messages.Querier
	Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error)
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	ChangeMultipart(ctx context.Context, change *messages.ChangeMultipart) (*messages.CommandResult, error)
	Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error)
}

// Upload is one upload, for the duration of a request.
type Upload struct {
	Store        Store
	Tenant, Name string
	Bucket       string // owns an upload of S3
	// Owns reports whether a row is that of the upload which the request means. nil accepts every row.
	Owns func(row *messages.MultipartRow) bool
	// Row is set by Begin and Find. From then on, a later upload of the same name is not affected.
	Row *messages.MultipartRow
}

// PartName returns the name of a numbered part. Names sort as their numbers do.
func PartName(number int32) string { return fmt.Sprintf("%05d", number) }

// Ref names a part, or with "" the upload.
func (u *Upload) Ref(part string) *messages.MultipartRef {
	// The version of the upload's row is its id. Before Begin or Find that is 0, which means whichever upload has the
	// name.
	return &messages.MultipartRef{Bucket: u.Bucket, Name: u.Name, Id: u.Row.GetFile().GetVersion(), Part: part}
}

// orNoUpload returns err, with ErrNoUpload in place of the catalog's rejection.
func orNoUpload(err error) error {
	if model.ReasonOf(err) == model.ReasonNoMultipart {
		return ErrNoUpload
	}
	return err
}

func (u *Upload) change(ctx context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	m.Tenant = u.Tenant
	m.Upload = u.Ref("")
	result, err := u.Store.ChangeMultipart(ctx, m)
	return result, orNoUpload(err)
}

// Target describes the future file of an upload.
type Target struct {
	File        *messages.FileAttributes
	Key         string // of S3
	NeedsBucket bool   // the upload must not begin if the row of its bucket is gone
}

// Attributes returns the attributes that an upload keeps of a request.
func Attributes(req *model.PutRequest) *messages.FileAttributes {
	return &messages.FileAttributes{
		Path: req.Path, Tier: uint32(cmp.Or(req.Tier, req.Placed)), TierAsked: uint32(req.Tier),
		ContentType: req.ContentType, Meta: req.Meta, Public: req.Public,
		Encryption: messages.StoredEncryption(req.Encryption),
	}
}

// FileOf returns the attributes with which an upload began.
func FileOf(row *messages.MultipartRow) *messages.FileAttributes {
	f := row.File
	return &messages.FileAttributes{
		Path: row.Path, Tier: f.Tier, TierAsked: f.TierAsked, ContentType: f.ContentType, Meta: f.Meta,
		Public: f.Public, Encryption: f.Encryption,
	}
}

// Begin finds the upload, or else creates it. It reports whether the upload is new.
func (u *Upload) Begin(ctx context.Context, t Target) (created bool, err error) {
	for {
		if err := u.read(ctx); err != nil || u.Row != nil {
			return false, err
		}
		result, err := u.change(ctx, &messages.ChangeMultipart{
			Action: messages.ChangeMultipart_BEGIN, File: t.File, Key: t.Key, NeedsBucket: t.NeedsBucket,
		})
		if err == nil {
			u.Row = &messages.MultipartRow{File: rowOf(t.File, result), Path: t.File.Path, Key: t.Key}
		}
		// precondition_failed means that another request has just created the upload. The next round finds it.
		if model.CodeOf(err) != model.CodePreconditionFailed {
			return err == nil, err
		}
	}
}

func rowOf(file *messages.FileAttributes, r *messages.CommandResult) *messages.FileRow {
	row := &messages.FileRow{Version: r.Version, Versioned: r.Versioned, ModifiedUnixMs: r.ModifiedUnixMs}
	row.SetAttributes(file)
	return row
}

// Find reads the row as a quorum sees it, or returns ErrNoUpload.
func (u *Upload) Find(ctx context.Context) error {
	err := u.read(ctx)
	if err == nil && (u.Row == nil || (u.Owns != nil && !u.Owns(u.Row))) {
		return ErrNoUpload
	}
	return err
}

// read sets Row, to nil if no upload has the name.
func (u *Upload) read(ctx context.Context) error {
	u.Row = nil
	page, err := messages.Ask(ctx, u.Store, u.Tenant,
		&messages.UploadsQuery{Bucket: u.Bucket, NamePrefix: u.Name, Limit: 1})
	// The query matches by prefix. An exact match sorts first.
	if found := page.GetUploads(); len(found) > 0 && found[0].Ref.Name == u.Name {
		u.Row = found[0].Row
	}
	return err
}

// PutPart stores the content of req as a part, in place of an earlier one of its name. It returns ErrNoUpload, and
// stores nothing, if the upload has ended since Find.
func (u *Upload) PutPart(ctx context.Context, name string, req *model.PutRequest) (*messages.FileRow, error) {
	u.describePart(name, req)
	reply, err := u.Store.Put(ctx, req)
	if err == nil {
		err = reply.GetError().Err("put")
	}
	if err == nil {
		err = reply.GetResult().Err("put")
	}
	return reply.GetRow(), orNoUpload(err)
}

// describePart makes req the request for a part.
func (u *Upload) describePart(name string, req *model.PutRequest) {
	req.Tenant = u.Tenant
	req.Path = u.Ref(name).Label()
	req.Part = &model.Part{Bucket: u.Bucket, Upload: u.Name, UploadID: u.Row.File.Version, Name: name}
	// A completion copies nothing, so a part must already have the tier and the encoding of the future file. Tier is
	// the tier that the client asked for, if any, and Placed the one that was chosen when the upload began.
	req.Placed = model.Tier(u.Row.File.Tier)
	req.Tier = model.Tier(u.Row.File.TierAsked)
	req.FinalPath = u.Row.Path
	if req.Encryption.Mode == model.NotEncrypted {
		req.Encryption = u.Row.File.Encryption.Request()
	}
}

// SharePart is PutPart for content that a file has already. It copies nothing, and returns the part's version.
func (u *Upload) SharePart(ctx context.Context, part *messages.SharedPart) (version uint64, _ error) {
	result, err := u.change(ctx, &messages.ChangeMultipart{Action: messages.ChangeMultipart_SHARE_PART, Shared: part})
	return result.GetVersion(), err
}

// Parts are parts of an upload, with their names as paths.
type Parts []*messages.ListedFile

// Named returns the parts as a command names them.
func (parts Parts) Named() (named []*messages.ComposePart) {
	for _, part := range parts {
		named = append(named, &messages.ComposePart{Name: part.Path, Version: part.Row.Version})
	}
	return named
}

// AllParts is more than any upload has.
const AllParts = 1 << 30

// Parts returns up to most parts whose name is greater than after, and reports whether there are more.
func (u *Upload) Parts(ctx context.Context, after string, most int) (parts Parts, more bool, _ error) {
	for more = true; more && len(parts) < most; more = after != "" {
		page, err := messages.Ask(ctx, u.Store, u.Tenant, &messages.PartsQuery{
			Upload: u.Ref(""), After: after, Limit: uint32(min(most-len(parts), model.MaxListLimit)),
		})
		if err != nil {
			return nil, false, orNoUpload(err)
		}
		parts = append(parts, page.Parts...)
		after = page.Next
	}
	return parts, more, nil
}

// findWithParts is Find, and also returns all parts. Up to a page of parts takes only one lookup.
func (u *Upload) findWithParts(ctx context.Context) (Parts, error) {
	u.Row = nil
	first, err := messages.Ask(ctx, u.Store, u.Tenant,
		&messages.PartsQuery{Upload: u.Ref(""), Limit: model.MaxListLimit})
	switch {
	case err != nil:
		return nil, orNoUpload(err)
	case first.Upload == nil: // from a node of release 0.1; these parts could be those of an earlier upload
		if err := u.Find(ctx); err != nil {
			return nil, err
		}
		all, _, err := u.Parts(ctx, "", AllParts)
		return all, err
	case u.Owns != nil && !u.Owns(first.Upload):
		return nil, ErrNoUpload
	}
	u.Row = first.Upload
	if first.Next == "" {
		return first.Parts, nil
	}
	rest, _, err := u.Parts(ctx, first.Next, AllParts)
	return slices.Concat(first.Parts, rest), err
}

// Lease takes or renews a lease for a term, or with the term 0 releases it. It fails with model.ReasonLeaseHeld while
// another holder has the lease. A repeat is harmless.
func (u *Upload) Lease(ctx context.Context, name string, holder uint64, term time.Duration) error {
	lease := &messages.UploadLease{Name: name, Holder: holder, TermMs: uint64(term.Milliseconds())}
	_, err := u.change(ctx, &messages.ChangeMultipart{Action: messages.ChangeMultipart_LEASE, Lease: lease})
	return err
}

// Leased reports whether a lease has a holder.
func (u *Upload) Leased(ctx context.Context, name string) (bool, error) {
	row, err := messages.Ask(ctx, u.Store, u.Tenant, &messages.UploadLeaseQuery{Upload: u.Ref(""), Name: name})
	return row != nil, orNoUpload(err)
}

// Abort ends the upload with its parts. It returns ErrNoUpload if the upload has ended already.
func (u *Upload) Abort(ctx context.Context) error {
	ctx = env.WithoutClient(ctx) // it is also the cleanup after a client has left
	_, err := u.change(ctx, &messages.ChangeMultipart{Action: messages.ChangeMultipart_ABORT})
	return err
}

// Remove deletes parts, except those that were stored again since they were listed.
func (u *Upload) Remove(ctx context.Context, parts Parts) error {
	for some := range slices.Chunk(parts.Named(), model.MaxRemovedParts) {
		_, err := u.change(ctx, &messages.ChangeMultipart{Action: messages.ChangeMultipart_REMOVE_PARTS, Parts: some})
		if err != nil {
			return err
		}
	}
	return nil
}
