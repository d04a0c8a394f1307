package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

// keptPart returns the name of the file with the content of a part.
func keptPart(dir string, row *messages.FileRow) string {
	return fmt.Sprintf("%s/part-%d", dir, row.Version)
}

// uploads keeps the multipart uploads of a tenant, with the parts that were stored or moved from an index on.
func (k *fileSaver) uploads(tenant string, from uint64) error {
	for _, u := range readAll(k, tenant, &messages.UploadsQuery{AllBuckets: true}).Uploads {
		kept := &messages.LostUpload{Tenant: tenant, Upload: u}
		k.part.Uploads = append(k.part.Uploads, kept)
		for _, p := range readAll(k, tenant, &messages.PartsQuery{Upload: u.Ref}).GetParts() {
			p.Row.Extents = k.cat.Extents(p.Row)
			if p.Row.LogIndex() < from && !slices.ContainsFunc(p.Row.Extents, k.moved) {
				continue
			}
			kept.Parts = append(kept.Parts, &messages.LostFile{Path: p.Path, Row: p.Row})
			write := func(w io.Writer) error { return k.copyContent(w, p.Row) }
			// A trial copy shows whether this node has all of the content. If not, only the row is kept.
			if write(io.Discard) != nil {
				k.keepSchemes(p.Row.Extents)
				continue // other nodes may have it
			}
			if err := writeFile(k.fs, keptPart(k.dir, p.Row), write); err != nil {
				return err
			}
		}
	}
	return nil
}

// storeUploads replays the uploads and parts that the cluster lacks. It skips those that the cluster rejects: their
// clients find them missing, and send them again.
func (r *redoRun) storeUploads(ctx context.Context) error {
	for _, kept := range r.part.Uploads {
		switch err := r.storeUpload(ctx, kept); model.CodeOf(err) {
		case "", model.CodeNotFound, model.CodeQuotaExceeded:
		default:
			if model.ReasonOf(err) != model.ReasonStagingEnded {
				return err
			}
		}
	}
	return nil
}

// storeUpload replays one upload. It skips a new upload without a path, which belongs to a link.
func (r *redoRun) storeUpload(ctx context.Context, kept *messages.LostUpload) (err error) {
	ref := kept.Upload.Ref
	row := kept.Upload.Row
	u := &multipart.Upload{Store: r.cluster, Tenant: kept.Tenant, Bucket: ref.Bucket, Name: ref.Name}
	if row.File.LogIndex() < min(r.gap.Common, r.gap.From) {
		u.Row = row // the cluster knows this upload, and may have ended it
	} else if row.Path == "" {
		return nil // its link begins again
	} else if _, err = u.Begin(ctx, multipart.Target{File: multipart.FileOf(row), Key: row.Key}); err != nil {
		return err
	}
	stored, _, err := u.Parts(ctx, "", multipart.AllParts)
	rows := map[string]*messages.FileRow{}
	for _, p := range stored {
		rows[p.Path] = p.Row
	}
	for _, p := range kept.Parts {
		// A part that the cluster has may make a write unnecessary. The replay must then still wait until a standby
		// cluster has it (see awaitStandby).
		r.noteFound(kept.Tenant, rows[p.Path])
		// A part is stored if the cluster has none of that name, or one from before the logs diverged. A newer one was
		// sent by the client since, and stays.
		if now := rows[p.Path]; err == nil && now.LogIndex() < r.gap.Common {
			err = r.storePart(ctx, u, p, now.GetVersion())
		}
	}
	return err
}

// storePart stores a kept part in place of a version, which is 0 if there is none.
func (r *redoRun) storePart(ctx context.Context, u *multipart.Upload, p *messages.LostFile, now uint64) error {
	away := r.bodyOf(ctx, p.Row)
	req := &model.PutRequest{
		Meta: p.Row.Meta, Size: int64(p.Row.SizeBytes), Checksum: &p.Row.Crc32C, MustNotExist: now == 0,
		Digests: p.Row.Digests.Request(), ReplayOf: p.Row.WriteID(),
	}
	setBody(req, p.Row, away)
	if now != 0 {
		req.IfMatch = true
		req.Versions = []uint64{now}
	}
	// Use the content that this node has kept. Without that file, the body above reads it from other nodes.
	if file, err := r.fs.OpenReadOnly(keptPart(r.dir, p.Row)); err == nil {
		defer file.Close() // it was only read
		req.Body = io.NewSectionReader(file, 0, math.MaxInt64)
	}
	_, err := u.PutPart(ctx, p.Path, req)
	// The client finds the part missing, and sends it again.
	if errors.Is(away.err, errNowhere) {
		return nil
	}
	return err
}

// removeUploads ends the uploads of a tenant that were completed or aborted in the lost part of the log.
func (r *redoRun) removeUploads(ctx context.Context, tenant string) error {
	had := map[uint64]bool{}
	for _, kept := range r.part.Uploads {
		had[kept.Upload.Ref.Id] = true
	}
	found, err := messages.AskAll(ctx, r.cluster, tenant, &messages.UploadsQuery{AllBuckets: true})
	for _, u := range found.GetUploads() {
		// An upload that began while the logs agreed, and is not in the kept list, has ended in the lost part.
		if err == nil && !had[u.Ref.Id] && u.Row.File.LogIndex() < r.gap.Common {
			_, err = r.cluster.ChangeMultipart(ctx,
				&messages.ChangeMultipart{Tenant: tenant, Upload: u.Ref, Action: messages.ChangeMultipart_ABORT})
		}
	}
	return err
}
