package download

import (
	"context"
	"slices"

	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxMoves limits how often content may move during one read, or during one lookup.
const maxMoves = 4

// Resolve looks up the extents with the bytes [from, to), unless the source has them. Read calls it, too.
func (f *Source) Resolve(ctx context.Context, from, to int64) error {
	if from >= to || (f.from <= from && to <= f.to) {
		return nil
	}
	err := f.switchTo(ctx, &messages.ListedFile{Path: f.Path, Row: f.Row}, from, to)
	if model.CodeOf(err) == model.CodeNotFound { // a change of tier replaces the manifest
		err = f.lookUp(ctx, from, to)
	}
	return err
}

// windowOf reads the extents of a row that hold at least the bytes [from, to), and checks that they add up.
func (f *Source) windowOf(
	ctx context.Context, path string, row *messages.FileRow, from, to int64,
) (w window, err error) {
	size := int64(row.SizeBytes)
	switch {
	// A file with few extents has them in its row. Otherwise they are in a manifest, separate rows of the catalog, of
	// which a single range needs only some.
	case row.Manifest == 0:
		w.extents = row.Extents
	case f.Part != nil:
		w.extents, err = f.Gateway.PartExtents(ctx, f.Tenant, f.Part, row)
	case f.Ranges || to-from >= size: // one pin covers all ranges
		w.extents, err = f.Gateway.Extents(ctx, f.Tenant, path, row)
	default:
		r, err := f.Gateway.ManifestRange(ctx, f.Tenant, path, row, uint64(from), uint64(min(to, size)))
		start := int64(r.GetStart())
		return window{r.GetExtents(), start, start + int64(messages.ContentBytesOf(r.GetExtents()))}, err
	}
	w.to = int64(messages.ContentBytesOf(w.extents))
	if err == nil && w.to != size {
		err = model.Errorf(model.CodeCorrupt, "get",
			"the extents of the file hold %d bytes and its row says %d", w.to, size)
	}
	return w, err
}

// follow handles the error of a read. It returns nil if the content has moved, so that the read should be repeated.
func (f *Source) follow(ctx context.Context, cause error) error {
	switch model.CodeOf(cause) {
	case model.CodeNotFound: // the volume was dropped
		return f.lookUp(ctx, f.from, f.to)
	case model.CodeUnavailable, model.CodeCorrupt: // a pin keeps the old volume, but not its replicas or its keys
		// Retry only if the content is somewhere else by now. Otherwise the error of the read stands.
		old := f.extents
		if f.lookUp(ctx, f.from, f.to) == nil && !slices.EqualFunc(old, f.extents, sameRecord) {
			return nil
		}
	}
	return cause
}

func sameRecord(a, b *messages.Extent) bool { return a.Volume == b.Volume && a.Offset == b.Offset }

// lookUp finds the current extents of a range. After an error the source keeps its extents and its pin.
func (f *Source) lookUp(ctx context.Context, from, to int64) (err error) {
	// A part of an upload has no path under which it could be found again.
	if f.Part != nil {
		return ErrVersionGone
	}
	for range maxMoves {
		var found *messages.ListedFile
		if found, err = f.find(ctx); err == nil {
			err = f.switchTo(ctx, found, from, to)
		}
		if model.CodeOf(err) != model.CodeNotFound {
			return err
		}
	}
	return stillMoving(err)
}

// find returns the present row of the version: at its path, or where renames have taken it.
func (f *Source) find(ctx context.Context) (*messages.ListedFile, error) {
	stat, err := f.Gateway.StatVersion(ctx, f.Tenant, f.Path, f.Row.VersionID(), false)
	if err == nil && stat.Row.VersionID() == f.Row.VersionID() {
		return &messages.ListedFile{Path: f.Path, Row: stat.Row}, nil
	}
	if err != nil && model.CodeOf(err) != model.CodeNotFound {
		return nil, err
	}
	// The origin identifies a version across renames. A file that is read in one piece has none.
	if origin := f.Row.OriginAt(f.Path); origin != nil {
		found, err := messages.Ask(ctx, f.Gateway, f.Tenant, &messages.RenamedQuery{Origin: origin})
		if found != nil || err != nil {
			return found, err
		}
	}
	return nil, ErrVersionGone
}

// switchTo moves the source and its pin to the extents of a range of a row. It returns not_found if they have moved.
func (f *Source) switchTo(ctx context.Context, found *messages.ListedFile, from, to int64) error {
	w, err := f.windowOf(ctx, found.Path, found.Row, from, to)
	if err != nil && found.Path != f.Path { // the error may quote a path that this reader has no right to see
		return model.Errorf(model.CodeOf(err), "get", "%s was renamed, and its extents cannot be read", f.Path)
	}
	if err != nil {
		return err
	}
	// The new records are pinned before the old pin is released, so that a failure leaves the source as it was.
	if f.pin != nil && !slices.EqualFunc(f.extents, w.extents, sameRecord) {
		pin, err := f.Gateway.Pin(ctx, messages.PinKind_PIN_DOWNLOAD, f.Tenant, f.Path, w.extents)
		if err != nil {
			return err
		}
		f.pin.Release(ctx, 0)
		f.pin = pin
	}
	f.closeContent()
	f.window = w
	f.at = 0
	f.start = w.from
	if found.Row.VersionID() == f.Row.VersionID() { // otherwise it was renamed, and callers keep what they asked for
		f.Row = dates.Through(f.Row.Date, found.Row) // the date may be that of a ref
	}
	return nil
}

// stillMoving replaces not_found, which a client would take for a deleted file.
func stillMoving(err error) error {
	if model.CodeOf(err) != model.CodeNotFound {
		return err
	}
	return model.Errorf(model.CodeUnavailable, "get", "the content of the file is being moved; try again: %w", err)
}
