package mover

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"tiercel/cluster/keys"
	"tiercel/internal/data/edge"
	"tiercel/messages"
)

// maxPasses limits a rewrite. A pass misses the files that are renamed or completed behind its cursor, and those whose
// workers are offline.
const maxPasses = 3

// rewrite gives all records the active version of their key, and the encryption and compression of their rule.
type rewrite struct{ *mover }

// dueRecord is a record with its target and one of its files.
type dueRecord struct {
	keys.Target
	*messages.Extent
	file  *messages.FileRecords
	index int // in file.Extents
}

// page returns a page of files, and each of their due records once.
func (r rewrite) page(ctx context.Context, cursor string) (page *messages.RecordsPage, due []*dueRecord, err error) {
	page, err = messages.Ask(ctx, r.Edge, "", &messages.RecordsQuery{After: cursor})
	if len(page.GetRecords()) == 0 {
		return page, nil, err
	}
	status, err := r.Edge.Cluster(ctx)
	if err != nil {
		return nil, nil, err
	}
	byID := map[uint64]*dueRecord{}
	for _, f := range page.Records {
		for i, e := range f.Extents {
			t, differs := keys.TargetOf(status.Cluster.GetKeys(), f.Rule, e)
			switch d := byID[e.RecordID()]; {
			case !differs:
			case d != nil: // the record is shared, and must satisfy all its files
				d.Key = cmp.Or(d.Key, t.Key)
				d.Compress = d.Compress || t.Compress
			default:
				d = &dueRecord{t, e, f, i}
				due = append(due, d)
				byID[e.RecordID()] = d
			}
		}
	}
	return page, due, nil
}

func (r rewrite) count(ctx context.Context, cursor string) (items, bytes uint64, next string, err error) {
	page, due, err := r.page(ctx, cursor)
	for _, d := range due {
		bytes += d.ContentBytes()
	}
	return uint64(len(due)), bytes, page.GetNext(), err
}

func (r rewrite) move(ctx context.Context, cursor string) (next string, err error) {
	page, due, err := r.page(ctx, cursor)
	if err != nil {
		return "", err
	}
	unreadable, err := r.rewriteRecords(ctx, due)
	r.state.Walk.AwaitsSpace = lacksSpace(err)
	if err != nil {
		return "", err
	}
	if err = ctx.Err(); err != nil {
		return "", err
	}
	errorOf := func(f *messages.FileRecords) (err error) {
		for _, e := range f.Extents {
			if err == nil {
				err = unreadable[e.RecordID()]
			}
		}
		return err
	}
	marks := window{env: r.env}
	for _, f := range page.Records {
		// A file can span pages. It is marked as encrypted only on its last one, and only if all its records were
		// readable.
		// Unmarked means that the file's row does not say yet that it is encrypted. More means that the next page has
		// further records of it.
		if f.Unmarked && !f.More && errorOf(f) == nil && marks.awaitRoom() {
			var err error
			marks.start(func() { err = r.Edge.MarkEncrypted(ctx, f) }, func() error { return err })
		}
	}
	if err := marks.drain(); err != nil {
		return "", err
	}
	next = page.Next
	for _, f := range page.Records {
		if err := errorOf(f); err != nil {
			r.skip(f.Tenant, f.Path, err)
			if f.More { // skip the rest, so that the file is not marked as encrypted
				// f.Row is the file's key in the catalog, so this cursor is behind all its records.
				next = f.Row + "\x00"
			}
		}
	}
	return next, nil
}

// rewriteRecords returns why records could not be read, by RecordID, and the error of a write.
func (r rewrite) rewriteRecords(ctx context.Context, due []*dueRecord) (map[uint64]error, error) {
	unreadable := map[uint64]error{}
	writes := window{env: r.env}
	for _, d := range due {
		if !writes.awaitRoom() || !r.awaitBandwidth(ctx, max(d.ContentBytes(), d.RecordBytes)) {
			break
		}
		var replaced bool
		var err error
		writes.start(func() { replaced, err = r.Edge.RewriteRecord(ctx, d.file, d.index, d.Target) }, func() error {
			switch {
			case errors.Is(err, edge.ErrUnreadable):
				unreadable[d.RecordID()] = err
				return nil
			case replaced:
				r.moved(d.ContentBytes())
				r.publish(ctx, nil)
			// The record would gain nothing and stays, but its bytes count as progress.
			case err == nil:
				r.state.DoneBytes += d.ContentBytes()
			}
			return err
		})
	}
	return unreadable, writes.drain()
}

// awaitBandwidth returns false if ctx ends before all bytes are granted.
func (r rewrite) awaitBandwidth(ctx context.Context, bytes uint64) bool {
	for bytes > 0 {
		granted, err := r.grant(ctx, bytes)
		if err != nil {
			return false
		}
		bytes -= granted
	}
	return true
}

func (r rewrite) endPass(ctx context.Context) (done bool, err error) {
	if err := r.RetireKeys(ctx); err != nil {
		return false, err
	}
	status, err := r.Edge.Cluster(ctx)
	if err != nil {
		return false, err
	}
	walk := r.state.Walk
	// RetireKeys has just retired the unused versions, so one that is still in the state "replaced" is in use.
	inUse := slices.ContainsFunc(keys.AccountOf(status).Versions,
		func(u keys.Use) bool { return u.State == keys.StateReplaced })
	// A pass without failures may still have missed files that moved behind its cursor.
	if walk.SkippedFiles == 0 {
		if err := r.findMissed(ctx); err != nil {
			return false, err
		}
	}
	done = (!inUse && walk.SkippedFiles == 0) || walk.Pass+1 >= maxPasses
	if done && inUse {
		walk.Skipped = append(walk.Skipped, "a replaced version of a key is still in use; rewrite again later")
	}
	return done, nil
}

var errMissed = errors.New("it was written, renamed or copied during the rewrite; rewrite again")

// findMissed counts the first file that still lacks its key as skipped. It reads only the catalog. It ignores
// compression, because incompressible records stay due.
func (r rewrite) findMissed(ctx context.Context) error {
	for cursor, more := "", true; more; more = cursor != "" {
		page, due, err := r.page(ctx, cursor)
		if err != nil {
			return err
		}
		for _, d := range due {
			if d.Key.GetId() != d.Encoding.GetKey() {
				r.skip(d.file.Tenant, d.file.Path, errMissed)
				return nil
			}
		}
		cursor = page.GetNext()
	}
	return nil
}
