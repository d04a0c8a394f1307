package hubimport

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/upstream"
)

const (
	maxBaselines = 4         // the newest releases, whose unchanged files are reused
	bufferBytes  = 128 << 20 // of all files in flight, unless one needs more
)

// stored is a file that the cluster has.
type stored struct {
	api.FileDetails
	release string // empty: it is staged
}

// stage fills the staging area.
func (m *importer) stage(ctx context.Context) (err error) {
	// The key finds the area of an earlier attempt. The name checks the permission before the upload.
	req := api.StagingRequest{Directory: m.dir, Name: m.Commit, Key: "import-" + m.Commit}
	if m.area, err = m.c.Stage(ctx, req); err != nil {
		return err
	}
	for _, f := range m.files {
		m.Progress.Found(1, f.Size)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(m.Jobs)
	memory := semaphore.NewWeighted(bufferBytes)
	for chunk := range slices.Chunk(m.files, model.MaxListLimit) {
		found, err := m.findStored(ctx, chunk)
		if err != nil {
			return cmp.Or(group.Wait(), err)
		}
		for i, f := range chunk {
			group.Go(func() error {
				// sendParts holds two parts at a time. A request above bufferBytes could never be granted.
				need := min(f.Size, 2*f.PartBytes(), bufferBytes)
				if err := memory.Acquire(ctx, need); err != nil {
					return err
				}
				defer memory.Release(need)
				defer m.Progress.Done()
				return m.stageFile(ctx, &chunk[i], found[f.Path])
			})
		}
	}
	return group.Wait()
}

// findStored returns the staged and the published files that have the relative paths of files.
func (m *importer) findStored(ctx context.Context, files []upstream.File) (map[string][]stored, error) {
	found := map[string][]stored{}
	stat := func(release, dir string) error {
		var paths []string
		for _, f := range files {
			paths = append(paths, dir+f.Path)
		}
		details, err := m.c.InRelease(release).StatMany(ctx, paths)
		for _, d := range details {
			found[d.Path[len(dir):]] = append(found[d.Path[len(dir):]], stored{d, release})
		}
		return err
	}
	err := stat("", m.area)
	for _, r := range m.releases[:min(len(m.releases), maxBaselines)] {
		_ = stat(r.ID, m.dir) // after an error, the files are sent
	}
	return found, err
}

// stageFile reuses one of the candidates, or sends the file. It replaces any other hash of f by its SHA-256: only that
// is verified by the cluster, and any publisher may have stored the candidates.
func (m *importer) stageFile(ctx context.Context, f *upstream.File, candidates []stored) error {
	// A file that fits into one part is kept in memory while it is hashed, so that it is read only once.
	small := &bytes.Buffer{}
	content := io.Discard
	if f.Size <= f.PartBytes() {
		content = small
	}
	// The file has Git's SHA-1, or no hash. It must be read to get the SHA-256 by which the candidates are compared.
	if f.Algorithm() != upstream.SHA256 {
		if err := m.verify(ctx, f, content); err != nil {
			return err
		}
	}
	for _, s := range candidates {
		// InDoubt means that the stored content may be lost or damaged, so it is not reused.
		equal := s.SizeBytes == f.Size && !s.InDoubt && s.SHA256 == f.Sum
		from := m.c.InRelease(s.release)
		// A staged file is already in place. One in a release is copied within the cluster, and sent if that fails.
		if equal && (s.release == "" || from.Copy(ctx, s.Path, m.area+f.Path, f.Size, true) == nil) {
			m.Progress.Moved(f.Size)
			return nil
		}
	}
	o := tiercel.PutOptions{Progress: func(bytes int64) {
		m.sent.Add(bytes)
		m.Progress.Moved(bytes)
	}}
	if f.Size > f.PartBytes() {
		return m.sendLarge(ctx, *f, o)
	}
	// The file has not been read yet if its SHA-256 was known.
	if small.Len() == 0 {
		if err := m.verify(ctx, f, small); err != nil {
			return err
		}
	}
	o.Hash = true
	_, err := m.c.Put(ctx, m.area+f.Path, tiercel.BytesSource(small.Bytes()), o)
	return err
}

// verify copies a file to w, checks its hash if it has one, and sets that to its SHA-256.
func (m *importer) verify(ctx context.Context, f *upstream.File, w io.Writer) error {
	content, err := m.open(ctx, *f, 0)
	if err != nil {
		return err
	}
	defer content.Close()
	verifier := f.NewVerifier()
	for at := int64(0); at < f.Size && err == nil; at += f.PartBytes() {
		_, err = io.CopyN(io.MultiWriter(w, verifier), content, min(f.PartBytes(), f.Size-at))
		if err == nil {
			err = ctx.Err()
		}
	}
	sum, mismatch := verifier.Verify()
	// A file without a known hash has nothing to match, and only gets its SHA-256.
	if f.Algorithm() != "" {
		err = cmp.Or(err, mismatch)
	}
	f.Sum = hex.EncodeToString(sum)
	return err
}

// sendLarge continues the upload of a file whose hash is a SHA-256. The cluster verifies a resumed file, whose first
// parts only it has.
func (m *importer) sendLarge(ctx context.Context, f upstream.File, o tiercel.PutOptions) error {
	u, err := m.c.BeginUpload(ctx, m.area+f.Path, f.Sum, o)
	if err != nil {
		return err
	}
	_, offset := u.Stored()
	m.Progress.Moved(offset)
	content, err := m.open(ctx, f, offset)
	if err != nil {
		return err
	}
	defer content.Close()
	verifier := f.NewVerifier()
	if err := sendParts(ctx, u, f, offset, io.TeeReader(content, verifier)); err != nil {
		return err
	}
	// After a resume, the verifier has seen only the later parts. CompleteWithHash checks the whole file.
	if offset == 0 {
		_, err = verifier.Verify()
	}
	if err == nil {
		parts, _ := u.Stored()
		_, err = u.CompleteWithHash(ctx, parts, f.Sum)
	}
	// The stored parts do not make up the file, so the upload is not worth resuming.
	if model.CodeOf(err) == model.CodeConflict || model.CodeOf(err) == model.CodeCorrupt {
		_ = m.c.AbortUpload(ctx, u.ID()) // otherwise the next attempt does
	}
	return err
}

// sendParts reads each part while it sends the previous one.
func sendParts(ctx context.Context, u *tiercel.Upload, f upstream.File, offset int64, content io.Reader) error {
	var sending errgroup.Group
	for ; offset < f.Size; offset += f.PartBytes() {
		number := int(offset/f.PartBytes()) + 1
		data := make([]byte, min(f.PartBytes(), f.Size-offset))
		_, err := io.ReadFull(content, data)
		if err := cmp.Or(sending.Wait(), err); err != nil {
			return err
		}
		sending.Go(func() error { return u.PutPart(ctx, number, tiercel.BytesSource(data)) })
	}
	return sending.Wait()
}
