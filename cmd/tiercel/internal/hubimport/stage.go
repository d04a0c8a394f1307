package hubimport

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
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
func (m *importer) stage(ctx context.Context) error {
	if err := m.openArea(ctx); err != nil {
		return err
	}
	for _, f := range m.files {
		m.Progress.Found(1, f.Size)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(m.Jobs)
	for _, f := range m.kept {
		group.Go(func() error {
			return m.c.InRelease(m.same.ID).Copy(ctx, f.Path, m.area+f.Path[len(m.dir):], f.SizeBytes, true)
		})
	}
	memory := semaphore.NewWeighted(bufferBytes)
	for chunk := range slices.Chunk(m.files, model.MaxListLimit) {
		found, err := m.findStored(ctx, chunk)
		if err != nil {
			return cmp.Or(group.Wait(), err)
		}
		for _, f := range chunk {
			group.Go(func() error {
				need := min(f.Size, 2*f.PartBytes(), bufferBytes)
				if err := memory.Acquire(ctx, need); err != nil {
					return err
				}
				defer memory.Release(need)
				defer m.Progress.Done()
				return m.stageFile(ctx, f, found[f.Path])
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

// stageFile reuses one of the candidates, or sends the file.
func (m *importer) stageFile(ctx context.Context, f upstream.File, candidates []stored) (err error) {
	if f.Algorithm == "" {
		if f.Sum, err = m.hash(ctx, f); err != nil {
			return err
		}
		f.Algorithm, f.ID = upstream.SHA256, f.Sum
	}
	for _, s := range candidates {
		equal := s.SizeBytes == f.Size && !s.InDoubt && (s.SHA256 == f.ID || s.Meta[upstream.MetaID] == f.ID)
		from := m.c.InRelease(s.release)
		if equal && (s.release == "" || from.Copy(ctx, s.Path, m.area+f.Path, f.Size, true) == nil) {
			m.Progress.Moved(f.Size)
			return nil
		}
	}
	o := tiercel.PutOptions{Meta: map[string]string{upstream.MetaID: f.ID}, Progress: func(bytes int64) {
		m.sent.Add(bytes)
		m.Progress.Moved(bytes)
	}}
	if f.Size > f.PartBytes() {
		return m.sendLarge(ctx, f, o)
	}
	content, err := m.open(ctx, f, 0)
	if err != nil {
		return err
	}
	defer content.Close()
	data, verifier := make([]byte, f.Size), f.NewVerifier()
	if _, err = io.ReadFull(io.TeeReader(content, verifier), data); err != nil {
		return err
	}
	if _, err = verifier.Verify(); err == nil {
		o.Hash = true
		_, err = m.c.Put(ctx, m.area+f.Path, tiercel.BytesSource(data), o)
	}
	return err
}

// hash returns the SHA-256 of a local file.
func (m *importer) hash(ctx context.Context, f upstream.File) (string, error) {
	content, err := m.open(ctx, f, 0)
	if err != nil {
		return "", err
	}
	defer content.Close()
	sum := sha256.New()
	for at := int64(0); at < f.Size && err == nil; at += f.PartBytes() {
		_, err = io.CopyN(sum, content, min(f.PartBytes(), f.Size-at))
		err = cmp.Or(err, ctx.Err())
	}
	return hex.EncodeToString(sum.Sum(nil)), err
}

// sendLarge continues the upload of a file. The cluster verifies a resumed file, whose first parts only it has. It
// cannot compute Git's hash, so such a file starts again.
func (m *importer) sendLarge(ctx context.Context, f upstream.File, o tiercel.PutOptions) error {
	u, err := m.c.BeginUpload(ctx, m.area+f.Path, f.ID, o)
	if err != nil {
		return err
	}
	_, offset := u.Stored()
	if f.Algorithm == upstream.GitSHA1 {
		offset = 0
	}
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
	var sum []byte
	switch {
	case offset == 0:
		sum, err = verifier.Verify()
	case f.Algorithm == upstream.SHA256:
		sum, err = hex.DecodeString(f.Sum)
	case fmt.Sprintf("%08x", u.Checksum()) != f.Sum:
		err = f.Mismatch()
	}
	if err == nil {
		parts, _ := u.Stored()
		_, err = u.CompleteWithHash(ctx, parts, hex.EncodeToString(sum))
	}
	if model.CodeOf(err) == model.CodeConflict || model.CodeOf(err) == model.CodeCorrupt {
		_ = m.c.AbortUpload(ctx, u.ID()) // otherwise the next attempt does
	}
	return err
}

// sendParts reads each part while it sends the previous one.
func sendParts(ctx context.Context, u *tiercel.Upload, f upstream.File, offset int64, content io.Reader) error {
	var sending errgroup.Group
	for ; offset < f.Size; offset += f.PartBytes() {
		number, data := int(offset/f.PartBytes())+1, make([]byte, min(f.PartBytes(), f.Size-offset))
		_, err := io.ReadFull(content, data)
		if err := cmp.Or(sending.Wait(), err); err != nil {
			return err
		}
		sending.Go(func() error { return u.PutPart(ctx, number, tiercel.BytesSource(data)) })
	}
	return sending.Wait()
}
