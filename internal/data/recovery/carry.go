package recovery

import (
	"archive/tar"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// formatRecord is the PAX record in which each part of an export carries its version of model.CatalogFormat.
const formatRecord = "TIERCEL.format"

// Export writes the parts of checkpoints and journal that are in the directories to a tar, for a recovery on another
// machine (Options.Carried). It replaces no log and no identity, and returns the number of parts.
func Export(opt Options, w io.Writer) (count int, err error) {
	// An export is allowed even if a log is intact. DiscardLog only skips that check.
	opt.DiscardLog = true // nothing is discarded here
	_, err = withSources(opt, func(s *sources) error {
		s.survey()
		if count, err = s.export(tar.NewWriter(w)); err != nil {
			return model.Errorf(model.CodeUnavailable, op, "the pieces cannot be written: %w", err)
		}
		return nil
	})
	return count, err
}

func (s *sources) export(out *tar.Writer) (count int, err error) {
	s.step("writing the pieces")
	for _, item := range s.sorted() {
		s.scratch.Poll()
		body, err := s.read(item)
		if err != nil {
			continue // another machine may have an intact copy
		}
		head := &tar.Header{
			Name: strings.TrimPrefix(item.Path(), "/"), Mode: 0o600, Size: int64(len(body)), Format: tar.FormatPAX,
			PAXRecords: map[string]string{formatRecord: fmt.Sprint(model.CatalogFormat.Oldest)},
		}
		if err := out.WriteHeader(head); err != nil {
			return count, err
		}
		if _, err := out.Write(body); err != nil {
			return count, err
		}
		count++
	}
	return count, out.Close()
}

// sorted returns the parts of the archive in the order of their paths.
func (s *sources) sorted() []archive.Item {
	return slices.SortedFunc(maps.Keys(s.items), func(a, b archive.Item) int {
		return strings.Compare(a.Path(), b.Path())
	})
}

// addExport adds the parts in a file that Export has written. Each part has a separate checksum.
func (s *sources) addExport(from Dir) error {
	f, err := from.FS.OpenReadOnly(from.Name)
	if err != nil {
		return model.Errorf(model.CodeNotFound, op, "%s cannot be read: %w", from.Name, err)
	}
	// The file stays open, because its parts are read only when the recovery needs them.
	s.opened = append(s.opened, f)
	return eachInTar(f, from.Name+" is not an export of `tiercel recover`, or is cut off",
		func(head *tar.Header, body *io.SectionReader) error {
			// A part was one record of a volume, so a larger entry is none. The limit also bounds the allocation below.
			if item, ok := archive.Parse("/" + head.Name); ok && head.Size <= volume.MaxRecordBytes {
				if err := model.CatalogFormat.CheckRange(op, from.Name, head.PAXRecords[formatRecord]); err != nil {
					return err
				}
				s.items[item] = append(s.items[item], func() ([]byte, error) {
					data := make([]byte, head.Size)
					return data, vfs.ReadFull(body, data, 0)
				})
			}
			return nil
		})
}

// eachInTar calls each for the files of a tar, in order. A body can be read until f is closed. damaged is the message
// of the error if f is not a complete tar.
func eachInTar(f vfs.File, damaged string, each func(*tar.Header, *io.SectionReader) error) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	file := io.NewSectionReader(f, 0, size)
	for in := tar.NewReader(file); ; {
		head, err := in.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return model.Errorf(model.CodeCorrupt, op, "%s: %w", damaged, err)
		}
		offset, _ := file.Seek(0, io.SeekCurrent) // the tar reader does not read ahead
		if err := each(head, io.NewSectionReader(f, offset, head.Size)); err != nil {
			return err
		}
	}
}
