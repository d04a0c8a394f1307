package recovery

import (
	"archive/tar"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/store/volume"
)

// Export writes the parts of checkpoints and journal that are in the directories to a tar, for a recovery on another
// machine (Options.Carried). It changes nothing, and returns the number of parts.
func Export(opt Options, w io.Writer) (count int, err error) {
	opt.DiscardLog = true // nothing is discarded here
	s, err := openSources(opt)
	defer func() { err = errors.Join(err, s.close()) }()
	if err != nil {
		return 0, err
	}
	s.survey(&Report{})
	out := tar.NewWriter(w)
	for _, item := range s.sorted() {
		body, err := s.read(s.items[item])
		if err != nil {
			continue // another machine may have an intact copy
		}
		head := &tar.Header{
			Name: strings.TrimPrefix(item.Path(), "/"), Mode: 0o600, Size: int64(len(body)), Format: tar.FormatPAX,
		}
		if err := out.WriteHeader(head); err != nil {
			return count, carryError(err)
		}
		if _, err := out.Write(body); err != nil {
			return count, carryError(err)
		}
		count++
	}
	if err := out.Close(); err != nil {
		return count, carryError(err)
	}
	return count, nil
}

func carryError(err error) error {
	return model.Errorf(model.CodeUnavailable, op, "the pieces cannot be written: %w", err)
}

// sorted returns the parts of the archive in the order of their paths.
func (s *sources) sorted() []archive.Item {
	return slices.SortedFunc(maps.Keys(s.items), func(a, b archive.Item) int {
		return strings.Compare(a.Path(), b.Path())
	})
}

// addExport adds the parts in a file that Export has written. Each part has a checksum of its own.
func (s *sources) addExport(from Dir) error {
	f, err := from.FS.OpenReadOnly(from.Name)
	if err != nil {
		return model.Errorf(model.CodeNotFound, op, "%s cannot be read: %w", from.Name, err)
	}
	s.files = append(s.files, f)
	size, err := f.Size()
	if err != nil {
		return err
	}
	file := io.NewSectionReader(f, 0, size)
	in := tar.NewReader(file)
	for {
		head, err := in.Next()
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return model.Errorf(model.CodeCorrupt, op, "%s is not an export of `tiercel recover`, or is cut off: %w",
				from.Name, err)
		}
		if item, ok := archive.Parse("/" + head.Name); ok && head.Size <= volume.MaxRecordBytes {
			offset, _ := file.Seek(0, io.SeekCurrent) // the tar reader does not read ahead
			s.items[item] = append(s.items[item], place{
				file: f, at: volume.Placed{Offset: uint64(offset), BodyBytes: uint64(head.Size)},
			})
		}
	}
}

// content reads a part of the archive from a copy of its volume, or from an exported file.
func (p *place) content() ([]byte, error) {
	if p.file == nil {
		return p.dir.volumes.ReadBody(p.volume, p.at.Offset, p.at.RecordBytes, p.at.HeaderCRC, 0, p.at.BodyBytes, nil)
	}
	body := make([]byte, p.at.BodyBytes)
	if _, err := p.file.ReadAt(body, int64(p.at.Offset)); err != nil {
		return nil, model.Errorf(model.CodeUnavailable, op, "a piece that was carried here cannot be read: %w", err)
	}
	return body, nil
}
