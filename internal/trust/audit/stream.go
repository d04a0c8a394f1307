package audit

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages/decode"
)

// maxLineBytes limits a line. It is large enough for any request, even when escaped.
const maxLineBytes = 256 << 10

// stream reads the files of one series, the oldest first.
type stream struct {
	files []opened // the newest first
	at    int      // index of the current file; -1 at the end
	in    *bufio.Reader

	line api.AuditRecord // the next one, if there is more
	more bool

	unreadable, torn int64
}

// opened is a file and its size when it was opened.
type opened struct {
	file  *os.File
	bytes int64
	info  os.FileInfo
}

// add opens the next older file. It skips a file that is already open under another name.
func (s *stream) add(path string) error {
	const op = "read the audit log"
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return model.Errorf(model.CodeNotFound, op, "there is no file %s: %w", path, err)
	}
	if errors.Is(err, os.ErrPermission) {
		return errNotOwner(path, err)
	}
	if err != nil {
		return model.Errorf(model.CodeUnavailable, op, "%s cannot be opened: %w", path, err)
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New("it is not a regular file; give a directory with --data-dir")
	}
	if err != nil {
		return errors.Join(model.Errorf(model.CodeUnavailable, op, "%s cannot be read: %w", path, err), f.Close())
	}
	for _, other := range s.files {
		if os.SameFile(other.info, info) {
			return f.Close()
		}
	}
	s.files = append(s.files, opened{f, info.Size(), info})
	return nil
}

func errNotOwner(path string, err error) error {
	return model.Errorf(model.CodePermissionDenied, "read the audit log",
		"%s is readable only by the node's user; run this command as that user: %w", path, err)
}

// rewind goes to the first line.
func (s *stream) rewind() error {
	s.at = len(s.files)
	s.unreadable = 0
	s.torn = 0
	s.older()
	return s.next()
}

// older advances to the next file in the order of reading. That is the next newer one, because files has the newest
// first.
func (s *stream) older() {
	s.at--
	if s.at < 0 {
		return
	}
	from := io.NewSectionReader(s.files[s.at].file, 0, s.files[s.at].bytes)
	// The buffer is the limit of a line. The extra byte keeps a file that is one line without a newline from filling
	// it.
	s.in = bufio.NewReaderSize(from, int(min(from.Size()+1, maxLineBytes)))
}

// next reads the next valid line.
func (s *stream) next() error {
	for s.at >= 0 {
		text, err := s.in.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			s.unreadable++
			for errors.Is(err, bufio.ErrBufferFull) { // to its end
				_, err = s.in.ReadSlice('\n')
			}
			text = nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return model.Errorf(model.CodeUnavailable, "read the audit log", "%s cannot be read to its end: %w",
				s.files[s.at].file.Name(), err)
		}
		ends := errors.Is(err, io.EOF)
		s.more = false
		if text = bytes.TrimSpace(text); len(text) > 0 {
			s.line = api.AuditRecord{}
			s.more = decode.Large.JSON(text, &s.line) == nil && !s.line.At.IsZero()
			switch {
			case s.more:
			// An invalid last line without a newline is being written, or was cut short by a crash. It is no sign of
			// damage.
			case ends:
				s.torn++
			default:
				s.unreadable++
			}
		}
		if ends {
			s.older()
		}
		if s.more {
			return nil
		}
	}
	s.more = false
	return nil
}
