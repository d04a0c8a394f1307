package pending

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// OID is the SHA-256 of an object.
type OID [sha256.Size]byte

// ParseOID reads 64 hexadecimal digits.
func ParseOID(text string) (OID, error) {
	sum, err := hex.DecodeString(text)
	if err != nil || len(sum) != sha256.Size {
		return OID{}, model.Errorf(model.CodeInvalidArgument, "read oid", "%.64q is not a SHA-256", text)
	}
	return OID(sum), nil
}

func (id OID) String() string { return hex.EncodeToString(id[:]) }

// Describes reports whether the server has verified that a file has this hash. row may be nil.
func (id OID) Describes(row *messages.FileRow) bool {
	return bytes.Equal(row.GetDigests().GetSha256(), id[:])
}

// Store is the cluster. *edge.Client implements it, and describes the methods.
type Store interface {
	multipart.Store
	releases.Store
	Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error)
	Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error)
	Move(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.CommandResult, error)
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
	SetXetEntry(ctx context.Context, set *messages.SetXetEntry) error
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	PartExtents(
		ctx context.Context, tenant string, part *messages.MultipartRef, row *messages.FileRow,
	) ([]*messages.Extent, error)
	ReadExtent(ctx context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error)
	OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	TierOf(rows []*messages.TierRow, path string) (tier model.Tier, reason string)
}

// Objects are the pending objects of one principal in one repository.
type Objects struct {
	Store  Store
	Env    env.Env // on which the push runs
	Tenant string
	Area   string // the address of the staging area, which may not exist
	Space  *Space // of the node; nil: no limit
}

// Of returns the objects of a principal in the repository with a directory.
func Of(store Store, e env.Env, tenant, dir string, who *model.Principal) Objects {
	// The id is always 0, so every node derives the same area from the repository and the principal.
	return Objects{Store: store, Env: e, Tenant: tenant, Area: model.ObjectStaging(dir, 0, access.StagingOwner(who))}
}

// IndexArea returns the area in which Xet caches chunk lists for the repository at a path. All repositories of a kind
// share it, because areas are limited.
func IndexArea(path string) string {
	kind, _, _ := strings.Cut(path[1:], "/")
	return model.ObjectStaging("/"+kind+"/", 0)
}

// IsIndexArea reports whether an area is such a cache. It belongs to no push, so clients do not see it.
func IsIndexArea(area string) bool { return area == IndexArea(area) }

// Path returns where an object is stored.
func (o Objects) Path(id OID) string { return o.Area + id.String() }

// Open creates the area unless it exists.
func (o Objects) Open(ctx context.Context) error {
	page, err := messages.Ask(ctx, o.Store, o.Tenant, &messages.StagingsQuery{Prefix: o.Area})
	if err != nil || len(page.GetAreas()) > 0 {
		return err
	}
	return o.change(ctx, &messages.ChangeRelease{Action: messages.ChangeRelease_STAGE})
}

// CloseIfEmpty ends the area unless it has files or multipart uploads.
func (o Objects) CloseIfEmpty(ctx context.Context) error {
	// ExpectFiles points to 0, which makes the discard conditional on an empty area.
	return o.change(ctx, &messages.ChangeRelease{Action: messages.ChangeRelease_DISCARD, ExpectFiles: new(uint64)})
}

func (o Objects) change(ctx context.Context, m *messages.ChangeRelease) error {
	m.Tenant = o.Tenant
	m.Directory = model.Destination(o.Area)
	m.From = o.Area
	_, err := o.Store.ChangeRelease(ctx, m)
	return retryIfEnded(err)
}

// retryIfEnded makes a client repeat a request whose area or upload a concurrent push has ended.
func retryIfEnded(err error) error {
	if model.ReasonOf(err) == model.ReasonStagingEnded || errors.Is(err, multipart.ErrNoUpload) {
		return model.Errorf(model.CodeUnavailable, "upload", "earlier uploads are being removed; try again")
	}
	return err
}

// Find returns the row of an object, without extents, or nil.
func (o Objects) Find(ctx context.Context, id OID) (*messages.FileRow, error) {
	page, err := o.Store.List(ctx,
		&messages.List{Header: &messages.Header{CheckedOnly: true}, Tenant: o.Tenant, Prefix: o.Path(id), Limit: 1})
	// The name proves nothing by itself. Only a file whose row has this verified hash counts as the object.
	if found := page.GetFiles(); len(found) > 0 && found[0].Path == o.Path(id) && id.Describes(found[0].Row) {
		return found[0].Row, nil
	}
	return nil, err
}

// Put stores an object of size bytes. It stores nothing if the content has another hash.
func (o Objects) Put(ctx context.Context, id OID, size int64, content io.Reader) error {
	return o.PutFile(ctx, id.String(), &model.PutRequest{
		Size: size, Body: &verifier{content, sha256.New(), id}, Digests: model.Digests{SHA256: id[:]},
	})
}

// PutFile stores a file at Area+name, and creates the area if necessary. It sets the tenant, the path and Late of req.
func (o Objects) PutFile(ctx context.Context, name string, req *model.PutRequest) error {
	done, err := o.Reserve(ctx, req)
	if err != nil {
		return err
	}
	defer done()
	if err := o.Open(ctx); err != nil {
		return err
	}
	req.Tenant = o.Tenant
	req.Path = o.Area + name
	// Late runs after the body was read and just before the commit, which is the last chance to open the area.
	req.Late = func() model.Digests {
		_ = o.Open(ctx) // a commit may have ended the area during the transfer; the write reports a failure
		return req.Digests
	}
	return retryIfEnded(messages.PutError(o.Store.Put(ctx, req)))
}

// verifier fails at the end of content that has another hash.
type verifier struct {
	content io.Reader
	sum     hash.Hash
	want    OID
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.content.Read(p)
	v.sum.Write(p[:n])
	if err == io.EOF {
		err = cmp.Or(v.want.Verify(OID(v.sum.Sum(nil))), err)
	}
	return n, err
}

// Verify returns an error unless the content has the expected hash.
func (id OID) Verify(got OID) error {
	if got != id {
		return model.Errorf(model.CodeInvalidArgument, "upload",
			"the content has the SHA-256 %s, not %s; if the file has changed during the push, push again", got, id)
	}
	return nil
}
