package download

import (
	"context"
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxMoves limits how often content may move during one read, or during one lookup.
const maxMoves = 4

// Extents returns all extents of the version, as of its last lookup.
func (f *Source) Extents(ctx context.Context) (_ []*messages.Extent, err error) {
	if f.extents == nil {
		f.extents, err = f.extentsOf(ctx, f.Path, f.Row)
	}
	if model.CodeOf(err) == model.CodeNotFound { // a change of tier replaces the manifest
		err = f.lookUp(ctx)
	}
	return f.extents, err
}

// extentsOf reads the extents of a row and checks that they add up.
func (f *Source) extentsOf(
	ctx context.Context, path string, row *messages.FileRow,
) (extents []*messages.Extent, err error) {
	switch {
	case row.Manifest == 0:
		extents = row.Extents
	case f.Part != nil:
		extents, err = f.Gateway.PartExtents(ctx, f.Tenant, f.Part, row)
	default:
		extents, err = f.Gateway.Extents(ctx, f.Tenant, path, row)
	}
	if err != nil {
		return nil, err
	}
	var sum uint64
	for _, e := range extents {
		sum += e.ContentBytes()
	}
	if sum != row.SizeBytes {
		return nil, model.Errorf(model.CodeCorrupt, "get",
			"the extents of the file hold %d bytes and its row says %d", sum, row.SizeBytes)
	}
	return extents, nil
}

// follow handles the error of a read. It returns nil if the content has moved, so that the read should be repeated.
func (f *Source) follow(ctx context.Context, cause error) error {
	switch model.CodeOf(cause) {
	case model.CodeNotFound: // the volume was dropped
		return f.lookUp(ctx)
	case model.CodeUnavailable, model.CodeCorrupt: // a pin keeps the old volume, but not its replicas or its keys
		old := f.extents
		if f.lookUp(ctx) == nil && !slices.EqualFunc(old, f.extents, sameRecord) {
			return nil
		}
	}
	return cause
}

func sameRecord(a, b *messages.Extent) bool { return a.Volume == b.Volume && a.Offset == b.Offset }

// lookUp finds the current extents of the version. After an error the source keeps its extents and its pin.
func (f *Source) lookUp(ctx context.Context) (err error) {
	if f.Part != nil {
		return ErrVersionGone
	}
	for range maxMoves {
		var found *messages.ListedFile
		if found, err = f.find(ctx); err == nil {
			err = f.switchTo(ctx, found)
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
	if origin := f.Row.OriginAt(f.Path); origin != nil {
		found, err := messages.Ask(ctx, f.Gateway, f.Tenant, &messages.RenamedQuery{Origin: origin})
		if found != nil || err != nil {
			return found, err
		}
	}
	return nil, ErrVersionGone
}

// switchTo moves the source and its pin to the extents of a newer row. It returns not_found if they have moved again.
func (f *Source) switchTo(ctx context.Context, found *messages.ListedFile) error {
	extents, err := f.extentsOf(ctx, found.Path, found.Row)
	if err != nil && found.Path != f.Path { // the error may quote a path that this reader has no right to see
		return model.Errorf(model.CodeOf(err), "get", "%s was renamed, and its extents cannot be read", f.Path)
	}
	if err != nil {
		return err
	}
	if f.pin != nil && !slices.EqualFunc(f.extents, extents, sameRecord) {
		pin, err := f.Gateway.Pin(ctx, messages.PinKind_PIN_DOWNLOAD, f.Tenant, f.Path, extents)
		if err != nil {
			return err
		}
		f.pin.Release(ctx, 0)
		f.pin = pin
	}
	f.closeContent()
	f.extents, f.at, f.start = extents, 0, 0
	if found.Row.VersionID() == f.Row.VersionID() { // otherwise it was renamed, and callers keep what they asked for
		f.Row = found.Row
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
