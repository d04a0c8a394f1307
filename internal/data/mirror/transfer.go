package mirror

import (
	"cmp"
	"context"
	"io"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// firstPartBytes is small, because a client times out unless its response begins within seconds.
const firstPartBytes = 16 << 10

// partEnd returns where the part that begins at an offset ends. Parts grow geometrically.
func partEnd(file upstream.File, offset int64) int64 {
	return min(file.Size, offset+min(file.PartBytes(), max(firstPartBytes, 7*offset)))
}

func (f *Fetch) upload(name string) *multipart.Upload {
	return &multipart.Upload{Store: f.m.store, Tenant: f.req.Tenant, Name: name}
}

func (f *Fetch) uploadOf(file upstream.File) *multipart.Upload {
	return f.upload("mirrored-" + release.Hash(f.record.area(), file.Path))
}

func uploadID(u *multipart.Upload) string { return strconv.FormatUint(u.Row.File.Version, 10) }

func (f *Fetch) beginUpload(ctx context.Context, u *multipart.Upload, path string, meta map[string]string) error {
	status, err := f.m.store.Cluster(ctx)
	if err != nil {
		return err
	}
	req := &model.PutRequest{Path: path, Meta: meta}
	req.Placed, _ = f.m.store.TierOf(status.GetCluster().GetTiers(), path)
	_, err = u.Begin(ctx, multipart.Target{File: multipart.Attributes(req)})
	return err
}

// stat returns the file at a stored path if it has the content of file, or else nil.
func (f *Fetch) stat(ctx context.Context, path string, file upstream.File) (*messages.ListedFile, error) {
	s, err := f.m.store.Stat(ctx, f.req.Tenant, path, false)
	if row := s.GetRow(); row.GetMeta()[upstream.MetaID] == file.ID && row.SizeBytes == uint64(file.Size) {
		return &messages.ListedFile{Path: path, Row: row}, nil
	}
	if model.CodeOf(err) == model.CodeNotFound {
		return nil, nil
	}
	return nil, err
}

// verified returns the staged or published copy of a file, or nil.
func (f *Fetch) verified(ctx context.Context, file upstream.File) (*messages.ListedFile, error) {
	if staged, err := f.stat(ctx, f.record.area()+file.Path, file); staged != nil || err != nil {
		return staged, err
	}
	r, err := f.m.release(ctx, f.req, f.Commit)
	if r == nil {
		return nil, err
	}
	return f.stat(ctx, releases.StoredPath(r, r.Directory+file.Path), file)
}

// transfer stages a file, or waits while another node does.
func (f *Fetch) transfer(file upstream.File) error {
	if stored, err := f.verified(f.ctx, file); stored != nil || err != nil {
		return err
	}
	return f.record.withLock(f.ctx, release.Hash(file.Path), func(ctx context.Context) error {
		if stored, err := f.verified(ctx, file); stored != nil || err != nil || f.reuse(ctx, file) {
			return err
		}
		return f.download(ctx, file)
	})
}

// reuse copies a file from an earlier release, and reports whether that succeeded.
func (f *Fetch) reuse(ctx context.Context, file upstream.File) bool {
	for _, r := range f.baselines {
		if old, _ := f.stat(ctx, releases.StoredPath(r, r.Directory+file.Path), file); old != nil {
			_, err := f.m.store.Copy(ctx, f.req.Tenant, old.Path, f.record.area()+file.Path, true)
			return err == nil
		}
	}
	return false
}

// download stores the missing parts of a file, verifies it, and creates it.
func (f *Fetch) download(ctx context.Context, file upstream.File) error {
	u, verifier := f.uploadOf(file), file.NewVerifier()
	if err := f.beginUpload(ctx, u, f.record.area()+file.Path, nil); err != nil {
		return err
	}
	parts, err := f.hashStored(ctx, u, verifier)
	if err != nil {
		return err
	}
	stored, _ := parts.Sum()
	content := f.m.upstream.Via(f.req.Via).Open(ctx, f.req.Repo, f.Commit, file, int64(stored))
	defer content.Close()
	for at := int64(stored); at < file.Size || len(parts) == 0; at = partEnd(file, at) {
		name, size := multipart.PartName(int32(len(parts)+1)), partEnd(file, at)-at
		row, err := u.PutPart(ctx, name, &model.PutRequest{
			Body: io.TeeReader(io.LimitReader(content, size), verifier), Size: size, MustNotExist: true,
		})
		if err != nil {
			return err
		}
		parts = append(parts, &messages.ListedFile{Path: name, Row: row})
	}
	sum, mismatch := verifier.Verify()
	if mismatch != nil {
		if err := f.record.addPart(ctx, partRejected, nil); err != nil {
			return err
		}
		return cmp.Or(mismatch, u.Abort(ctx))
	}
	attributes := multipart.FileOf(u.Row)
	attributes.Meta = map[string]string{upstream.MetaID: file.ID, multipart.MetaUpload: uploadID(u)}
	attributes.Digests = messages.DigestsOf(model.Digests{SHA256: sum})
	if _, err = u.Join(ctx, attributes, parts); multipart.LostPart(err) != 0 {
		return cmp.Or(err, u.Abort(ctx))
	}
	return err
}

// hashStored returns the parts of earlier attempts, and writes them to a hash. If one is lost, it aborts the upload.
func (f *Fetch) hashStored(ctx context.Context, u *multipart.Upload, hash io.Writer) (multipart.Parts, error) {
	parts, _, err := u.Parts(ctx, "", multipart.AllParts)
	for i, part := range parts {
		content, err := f.openPart(ctx, u, part, 0)
		if err == nil {
			_, err = io.Copy(hash, content)
			err = cmp.Or(err, content.Close())
		}
		if part.Path != multipart.PartName(int32(i+1)) || model.CodeOf(err) == model.CodeCorrupt {
			return nil, cmp.Or(u.Abort(ctx), multipart.ErrNoUpload)
		}
		if err != nil {
			return nil, storeError(err)
		}
	}
	return parts, err
}

// openPart returns the content of a part from an offset on.
func (f *Fetch) openPart(
	ctx context.Context, u *multipart.Upload, part *messages.ListedFile, offset int64,
) (io.ReadCloser, error) {
	extents, err := f.m.store.PartExtents(ctx, u.Tenant, u.Ref(part.Path), part.Row)
	if err != nil {
		return nil, storeError(err)
	}
	return f.m.store.OpenExtents(ctx, extents, uint64(offset), part.Row.SizeBytes), nil
}

// storeError makes a failed read of stored content transient. Compaction may have moved the content.
func storeError(err error) error {
	if err == nil {
		return nil
	}
	return model.Errorf(model.CodeUnavailable, op, "staged content cannot be read: %v", err)
}
