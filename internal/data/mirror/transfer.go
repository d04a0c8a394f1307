package mirror

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/multipart"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// firstPartBytes is small, because a client times out unless its response begins within seconds.
const firstPartBytes = 16 << 10

// maxBaselines limits the newest releases whose unchanged files are reused.
const maxBaselines = 4

// partEnd returns where the part that begins at an offset ends. Readers see only whole parts, so the first is small,
// and each further one multiplies the stored bytes by 8, until parts have their full size. All nodes compute the same
// boundaries, so any of them can continue or read a download.
func partEnd(file upstream.File, offset int64) int64 {
	return min(file.Size, offset+min(file.PartBytes(), max(firstPartBytes, 7*offset)))
}

// uploadPrefix begins the names of the commit's uploads.
func (c *Commit) uploadPrefix() string { return "mirrored-" + release.Hash(c.area()) + "-" }

func (c *Commit) downloadOf(file upstream.File) download {
	name := c.uploadPrefix() + release.Hash(file.Path)
	return download{&multipart.Upload{Store: c.m.store, Tenant: c.req.Tenant, Name: name}, c.m}
}

// unfinished returns the commit's uploads.
func (c *Commit) unfinished(ctx context.Context) ([]*messages.ListedUpload, error) {
	all, err := messages.AskAll(ctx, c.m.store, c.req.Tenant, &messages.UploadsQuery{NamePrefix: c.uploadPrefix()})
	return all.GetUploads(), err
}

func uploadID(u *multipart.Upload) string { return strconv.FormatUint(u.Row.File.Version, 10) }

// start fetches a file in the background. It returns nil if the node has too many downloads.
func (c *Commit) start(file upstream.File) *job[struct{}] {
	return c.m.downloads.share(c.m, c.req.Owner, c.req.key(c.ID+"/"+file.Path),
		func(ctx context.Context) (struct{}, error) {
			return struct{}{}, c.fetch(ctx, file)
		})
}

// fetch stages a file unless it is stored, or waits while another node does.
func (c *Commit) fetch(ctx context.Context, file upstream.File) error {
	defer c.startPublishing()
	err := c.m.retry(ctx, func() error { return c.transfer(ctx, file) })
	if err != nil {
		c.m.record(c.req, c.ID, "fetch "+file.Path, err)
	}
	c.m.report(Request{Tenant: c.req.Tenant, Repo: c.req.Repo, Revision: c.ID + "/" + file.Path}, err)
	return err
}

// transfer is one attempt of fetch. It keeps the upload only for a further attempt or a quarantine.
func (c *Commit) transfer(ctx context.Context, file upstream.File) error {
	if stored, err := c.verified(ctx, file); stored != nil || err != nil {
		return err
	}
	d, err := c.begin(ctx, file)
	if err != nil {
		return err
	}
	return d.withLock(ctx, func(ctx context.Context) error {
		// Check again: the previous holder of the lock may have stored the file.
		stored, err := c.verified(ctx, file)
		if stored == nil && err == nil {
			err = c.checkRoom(ctx, d)
		}
		if stored == nil && err == nil && !c.reuse(ctx, file) {
			if err = c.download(ctx, d, file); err == nil {
				c.m.record(c.req, c.ID, "fetch "+file.Path, nil)
				return nil
			}
		}
		// This includes success without a download. After corrupt, the upload stays, because it records the quarantine.
		if !isTransient(err) && model.CodeOf(err) != model.CodeCorrupt {
			_ = d.Abort(ctx) // otherwise it expires
		}
		return err
	})
}

// begin finds or creates the staging area, and the upload of a file.
func (c *Commit) begin(ctx context.Context, file upstream.File) (download, error) {
	d := c.downloadOf(file)
	put, err := c.m.putRequest(ctx, c.req.Tenant, c.area()+file.Path)
	if err == nil {
		err = c.m.releases(c.req.Tenant).StageAt(ctx, c.area())
	}
	if err == nil {
		_, err = d.Begin(ctx, multipart.Target{File: multipart.Attributes(put)})
	}
	return d, err
}

// checkRoom applies the size limit to the stored files, a download, and those that began before it on any node.
func (c *Commit) checkRoom(ctx context.Context, d download) error {
	limit := c.m.settings.MaxBytes
	size := int64(0)
	// The whole commit fits, so no selection of its files can exceed the limit.
	if c.SizeBytes() <= limit {
		return nil
	}
	uploads, unlisted := c.unfinished(ctx) // first, because an upload becomes a stored file
	paths, err := c.storedPaths(ctx)
	if err := cmp.Or(unlisted, err); err != nil {
		return err
	}
	for _, u := range uploads {
		// An upload's version follows from the log index at which it began, so all nodes agree on which downloads came
		// first.
		if u.Row.File.Version <= d.Row.File.Version {
			paths[strings.TrimPrefix(u.Row.Path, c.area())] = true
		}
	}
	for _, file := range c.Files {
		if paths[file.Path] {
			size += file.Size
		}
	}
	if size > limit {
		return model.Errorf(model.CodeTooLarge, op, "with this file, the mirror would store %d bytes of %s@%.7s, "+
			"above --hub-max-size; raise it, or delete the release with 'tiercel release rm'", size, c.req.Repo, c.ID)
	}
	return nil
}

// reuse copies a file from the release of another commit, and reports whether that succeeded.
func (c *Commit) reuse(ctx context.Context, file upstream.File) bool {
	if file.Algorithm() != upstream.SHA256 { // a stored SHA-1 is metadata, which the peer of a link can forge
		return false
	}
	old := c.inBaseline(ctx, file)
	if old == nil {
		return false
	}
	_, err := c.m.store.Copy(ctx, c.req.Tenant, old.Path, c.area()+file.Path, true)
	return err == nil
}

// inBaseline returns the file from one of the newest other commits that has it unchanged. It returns nil if there is
// none, and after an error.
func (c *Commit) inBaseline(ctx context.Context, file upstream.File) *messages.ListedFile {
	all, _ := c.m.releases(c.req.Tenant).List(ctx, c.req.Repo.Directory())
	all = slices.DeleteFunc(all, func(r *messages.Release) bool { return !r.Mirrored() || r.Name == c.ID })
	for _, r := range all[:min(len(all), maxBaselines)] {
		if old, _ := c.In(ctx, r, file); old != nil {
			return old
		}
	}
	return nil
}

// Anticipate fetches a file in the background if a client that asks about it may never download it. Hugging Face
// clients send no GET for an empty file, or for content that their cache has under another path or commit. Without
// this, the download of a whole commit would leave it partial here.
func (c *Commit) Anticipate(ctx context.Context, file upstream.File) {
	hasTwin := slices.ContainsFunc(c.Files, func(other upstream.File) bool {
		return other.Sum == file.Sum && other.Path != file.Path
	})
	if file.Size > 0 && !hasTwin && c.inBaseline(ctx, file) == nil {
		return
	}
	if owns, _ := c.m.Owns(ctx, c.req.Tenant, c.req.Repo); owns && c.m.forwards(c.req) {
		c.start(file)
	}
}

// download stores the missing parts of a file, verifies it, and creates it.
func (c *Commit) download(ctx context.Context, d download, file upstream.File) error {
	u := d.Upload
	verifier := file.NewVerifier()
	parts, err := c.hashStored(ctx, u, verifier)
	if err != nil {
		return err
	}
	stored, _ := parts.Sum()
	content := c.m.client(c.req).Open(ctx, c.req.Repo, c.ID, file, int64(stored))
	defer content.Close()
	// An empty file needs one empty part.
	for at := int64(stored); at < file.Size || len(parts) == 0; at = partEnd(file, at) {
		name := multipart.PartName(int32(len(parts) + 1))
		size := partEnd(file, at) - at
		// MustNotExist stops a second node that downloads at the same time. If it could replace a part, the stored
		// bytes would not be those that this verifier has seen.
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
		return cmp.Or(d.reject(ctx, parts), mismatch)
	}
	attributes := multipart.FileOf(u.Row)
	// Commit.stat compares MetaID with the listing. By MetaUpload, a Reader tells whether the parts that it has already
	// sent are the verified ones.
	attributes.Meta = map[string]string{upstream.MetaID: file.Sum, multipart.MetaUpload: uploadID(u)}
	attributes.Digests = messages.DigestsOf(model.Digests{SHA256: sum})
	if _, err = u.Join(ctx, attributes, parts); multipart.LostPart(err) != 0 {
		_ = u.Abort(ctx) // the caller must learn of the lost part, whether or not this succeeds
	}
	return err
}

// hashStored returns the parts of earlier attempts, and writes them to a hash. If one is lost, it aborts the upload.
func (c *Commit) hashStored(ctx context.Context, u *multipart.Upload, hash io.Writer) (multipart.Parts, error) {
	parts, _, err := u.Parts(ctx, "", multipart.AllParts)
	for i, part := range parts {
		content, err := c.openPart(ctx, u, part, 0)
		if err == nil {
			_, err = io.Copy(hash, content)
			closeErr := content.Close()
			err = cmp.Or(err, closeErr)
		}
		// After a gap or a damaged part the file cannot be continued. ErrNoUpload is transient, so the next attempt
		// starts from the beginning.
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
func (c *Commit) openPart(
	ctx context.Context, u *multipart.Upload, part *messages.ListedFile, offset int64,
) (io.ReadCloser, error) {
	extents, err := c.m.store.PartExtents(ctx, u.Tenant, u.Ref(part.Path), part.Row)
	if err != nil {
		return nil, storeError(err)
	}
	return c.m.store.OpenExtents(ctx, extents, uint64(offset), part.Row.SizeBytes), nil
}

// storeError makes a failed read of stored content transient. Compaction may have moved the content.
func storeError(err error) error {
	if err == nil {
		return nil
	}
	return model.Errorf(model.CodeUnavailable, op, "mirrored content cannot be read: %v", err)
}
