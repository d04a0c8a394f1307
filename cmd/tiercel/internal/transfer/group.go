package transfer

import (
	"bytes"
	"context"
	"io"
	"iter"
	"maps"
	"os"
	"path"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Files of up to groupedFile bytes travel in groups. A group ends at groupFiles files or groupBytes bytes.
const (
	groupedFile = 256 << 10
	groupFiles  = 256
	groupBytes  = 1 << 20
)

// groups yields small files together, and each other file alone.
func (p *putter) groups(items iter.Seq2[local, error]) iter.Seq2[[]local, error] {
	return func(yield func([]local, error) bool) {
		var group []local
		size := int64(0)
		for item, err := range items {
			if err == nil {
				err = p.claim(item)
			}
			if err != nil {
				p.tally.fail(item.name, err)
				continue
			}
			p.o.Progress.Found(1, item.size)
			// A file with an invalid path also goes alone, to putter.file, which reports that error.
			if item.stream || item.size > groupedFile || model.CheckPath(item.target) != nil {
				if !yield([]local{item}, nil) {
					return
				}
				continue
			}
			group = append(group, item)
			size += item.size
			if len(group) == groupFiles || size >= groupBytes {
				if !yield(group, nil) {
					return
				}
				group = nil
				size = 0
			}
		}
		if group != nil {
			yield(group, nil)
		}
	}
}

// claim returns an error if a file of another source has the same target.
func (p *putter) claim(item local) error {
	// The same local file may be reached through two sources, which is harmless.
	if first, taken := p.targets[item.target]; taken && first != item.name {
		return model.Errorf(model.CodeConflict, "put", "not stored, because %s also goes to %s", first, item.target)
	}
	if p.targets != nil {
		p.targets[item.target] = item.name
	}
	return nil
}

// group stores the files of a group that are new or changed.
func (p *putter) group(ctx context.Context, items []local) {
	stored, err := p.lookUp(ctx, items)
	var batched []local
	var files []tiercel.BatchFile
	for _, item := range items {
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			p.tally.fail(item.name, err)
		case p.unchanged(ctx, item, stored[item.target]):
			p.tally.unchanged()
			p.o.Progress.Moved(item.size)
		// groups yields large files and streams alone, and those must not be read into memory for a batch.
		case len(items) == 1:
			p.file(ctx, item)
		default:
			if f, ok := p.readSmall(item); ok && p.clashes.check(ctx, item.target) == nil {
				batched = append(batched, item)
				files = append(files, f)
			} else {
				p.file(ctx, item) // it stores an odd file, or reports what is wrong with it
			}
		}
	}
	if len(files) > 0 {
		p.batch(ctx, batched, files)
	}
}

// lookUp returns the stored files that may make sending unnecessary, by path. It leaves out directories that had no
// files. A clash is no error here; putter.file reports it.
func (p *putter) lookUp(ctx context.Context, items []local) (map[string]*api.FileDetails, error) {
	var paths []string
	for _, item := range items {
		if p.o.Force || item.stream || model.CheckPath(item.target) != nil {
			continue
		}
		dir := p.clashes.directory(ctx, path.Dir(item.target))
		if dir.err != nil && model.CodeOf(dir.err) != model.CodeInvalidArgument {
			return nil, dir.err
		}
		if !dir.empty {
			paths = append(paths, item.target)
		}
	}
	stored := map[string]*api.FileDetails{}
	if paths == nil {
		return stored, nil
	}
	// A skipped file counts as stored, so it must be as durable as a new write. For tier 1, ConfirmMany therefore waits
	// for the standby of a two-node cluster.
	stat := p.c.ConfirmMany
	if p.o.Tier > model.TierCritical {
		stat = p.c.StatMany // no file of tier 1 will be skipped
	}
	files, err := stat(ctx, paths)
	for i := range files {
		stored[files[i].Path] = &files[i]
	}
	return stored, err
}

// unchanged reports whether the stored file has the size, time, mode, metadata, tier and content of the local one.
// A stored file that may be lost or damaged (InDoubt) counts as changed, so that it is sent again.
func (p *putter) unchanged(ctx context.Context, item local, stored *api.FileDetails) bool {
	if stored == nil || stored.InDoubt || (p.o.Tier != model.TierUnset && stored.Tier != int(p.o.Tier)) {
		return false
	}
	f, err := os.Open(item.name)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	return err == nil && info.Size() == stored.SizeBytes &&
		maps.Equal(stored.Meta, p.options(item.target, info).Meta) &&
		tiercel.HasContent(ctx, *stored, f)
}

// readSmall reads a file for a batch. It reports false if the file cannot be read, or is not as the walk found it.
func (p *putter) readSmall(item local) (file tiercel.BatchFile, ok bool) {
	f, err := os.Open(item.name)
	if err != nil {
		return file, false
	}
	defer f.Close()
	content := bytes.NewBuffer(make([]byte, 0, item.size+bytes.MinRead))
	// One byte more than expected is read, to notice a file that has grown.
	if n, err := content.ReadFrom(io.LimitReader(f, item.size+1)); err != nil || n != item.size {
		return file, false
	}
	info, err := f.Stat()
	if err != nil || info.Size() != item.size || !info.ModTime().Equal(item.modified) {
		return file, false
	}
	o := p.options(item.target, info)
	return tiercel.BatchFile{
		Path: item.target, Content: content.Bytes(), ContentType: o.ContentType, Meta: o.Meta, Hash: true,
	}, true
}

// batch stores files with one request, or one by one if that is invalid as a whole, as with a repeated path.
func (p *putter) batch(ctx context.Context, items []local, files []tiercel.BatchFile) {
	refused, err := p.c.PutBatch(ctx, files, p.o.Tier)
	reasons := map[string]error{}
	for _, f := range refused {
		reasons[f.Path] = f.Err
	}
	for _, item := range items {
		switch {
		case model.CodeOf(err) == model.CodeInvalidArgument:
			p.file(ctx, item)
		case reasons[item.target] != nil:
			p.tally.fail(item.name, reasons[item.target])
		case err != nil:
			p.tally.fail(item.name, err)
		default:
			p.tally.done(item.size)
			p.o.Progress.Moved(item.size)
		}
	}
}
