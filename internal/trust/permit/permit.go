package permit

import (
	"context"
	"io"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/download"
	"tiercel/messages"
)

// Permit proves that the use of a file, or of the files of a directory, was allowed and recorded. It covers all their
// versions, also in releases. The zero value covers nothing.
//
// The methods take the path at which a file is stored. They fail with internal if the permit does not cover it, because
// that is a fault of the handler.
type Permit struct {
	tenant, path string
	tree         bool
}

// Pushed returns the permit for an object that the caller has uploaded to its private staging area. Such an object has
// no path yet that a rule could watch. For any other path, Pushed returns the zero Permit.
func Pushed(tenant, stored string) Permit {
	if !model.InPrivateStaging(stored) {
		return Permit{}
	}
	return Permit{tenant: tenant, path: stored}
}

// Check returns an error unless p covers a file.
func (p Permit) Check(stored string) error {
	// A permit has the path that users see, whereas the file of a release is stored at an internal one.
	rest, within := strings.CutPrefix(release.UserPath(stored), p.path)
	marker := rest == model.DirectoryMarker && strings.HasSuffix(p.path, "/") // an S3 key that ends with a slash
	// The empty path of the zero Permit would be a prefix of all paths. A permit for one file must match exactly,
	// except that the key "dir/" is stored as a marker file inside that directory.
	if p.path == "" || !within || (!p.tree && rest != "" && !marker) {
		return model.Errorf(model.CodeInternal, "authorize", "the handler uses content that it has not authorized")
	}
	return nil
}

// Source returns a source for one version of a file.
func (p Permit) Source(gw download.Gateway, stored string, row *messages.FileRow) (download.Source, error) {
	if err := p.Check(stored); err != nil {
		return download.Source{}, err
	}
	return download.Source{Gateway: gw, Tenant: p.tenant, Path: stored, Row: row}, nil
}

// Opener reads a range of one version of a file. *edge.Client implements it, like the following interfaces.
type Opener interface {
	Content(ctx context.Context, tenant, path string, row *messages.FileRow, from, length uint64) (io.ReadCloser, error)
}

// Reader returns a reader of length bytes of one version of a file.
func (p Permit) Reader(
	ctx context.Context, store Opener, stored string, row *messages.FileRow, from, length uint64,
) (io.ReadCloser, error) {
	if err := p.Check(stored); err != nil {
		return nil, err
	}
	return store.Content(ctx, p.tenant, stored, row, from, length)
}

// Shared returns the model.PutRequest.CopyOf with which a new file shares the records of one version of a file. It
// returns nil if p does not cover that file.
func (p Permit) Shared(stored string, row *messages.FileRow) *model.Source {
	if p.Check(stored) != nil {
		return nil
	}
	return &model.Source{Path: stored, VersionID: row.VersionID()}
}

// Copier copies a file.
type Copier interface {
	Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error)
}

// CopyTo copies a file to another path.
func (p Permit) CopyTo(
	ctx context.Context, store Copier, stored, to string, overwrite bool,
) (*messages.PutReply, error) {
	if err := p.Check(stored); err != nil {
		return nil, err
	}
	return store.Copy(ctx, p.tenant, stored, to, overwrite)
}

// Mover renames a file.
type Mover interface {
	Move(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.CommandResult, error)
}

// MoveTo renames a file.
func (p Permit) MoveTo(
	ctx context.Context, store Mover, stored, to string, overwrite bool,
) (*messages.CommandResult, error) {
	if err := p.Check(stored); err != nil {
		return nil, err
	}
	return store.Move(ctx, p.tenant, stored, to, overwrite)
}
