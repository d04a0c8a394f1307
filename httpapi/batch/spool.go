package batch

import (
	"bytes"
	"errors"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"

	"tiercel/cluster/model"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
)

const (
	// spoolMemory is how much of a long answer stays in memory; the rest goes into a file, whose compression takes more
	// memory than this. It holds the answer to a thousand files.
	spoolMemory = 640 << 10
	// spoolCoding is about the memory needed to compress that file and to read it.
	spoolCoding = 2 << 20
)

// spool buffers a response while the request is still being read, because many clients do not read until they have sent
// everything. It starts in memory and spills to an unnamed compressed file, which disappears when the process exits.
type spool struct {
	dir     string
	memory  request.Share
	disk    request.Share
	start   growing
	file    *os.File
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	inFile  int64 // bytes, before compression
	lost    error // why the file is of no use; what it held is lost
}

// newSpool returns an empty spool. Its file is charged to the node's limit for spools, not to the memory for batches.
func newSpool(c *request.Call, part credit.Part) *spool {
	sp := &spool{dir: c.Env.Config.SpoolDir, memory: c.Share(part), disk: c.Share(part)}
	sp.disk.Of = c.Env.Spooled
	sp.start.memory = &sp.memory
	return sp
}

// add appends p. It returns an error if that or anything before could not be kept.
func (s *spool) add(p []byte) error {
	if s.lost != nil {
		return s.lost
	}
	// Once the file exists, everything goes there, to keep the order.
	if s.file == nil && len(s.start.data)+len(p) <= spoolMemory && s.start.room(len(p)) == nil {
		s.start.data = append(s.start.data, p...)
		return nil
	}
	if s.file == nil {
		s.fail(s.open())
	}
	if s.lost == nil {
		_, err := s.encoder.Write(p)
		s.fail(err)
		s.inFile += int64(len(p))
	}
	return s.lost
}

func (s *spool) open() error {
	if err := s.memory.Take(spoolCoding); err != nil {
		return err
	}
	f, err := os.CreateTemp(s.dir, "answer-*")
	if err != nil {
		return err
	}
	s.file = f
	if err := os.Remove(f.Name()); err != nil {
		return err
	}
	s.encoder, err = zstd.NewWriter(countedFile{f, &s.disk}, zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(128<<10))
	return err
}

// countedFile counts what is written to a file.
type countedFile struct {
	*os.File
	disk *request.Share
}

func (f countedFile) Write(p []byte) (int, error) {
	if err := f.disk.Take(int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

// fail records the first error; nil is ignored. One with a code, such as that of a full share, is kept as it is.
func (s *spool) fail(err error) {
	var coded *model.Error
	if err == nil || s.lost != nil {
		return
	}
	if s.lost = err; !errors.As(err, &coded) {
		s.lost = model.Errorf(model.CodeUnavailable, "keep answer",
			"the answer has become too long for memory, and cannot be kept on disk: %w", err)
	}
}

// finish finishes writing. It returns an error if the part in the file is lost.
func (s *spool) finish() error {
	if s.file == nil || s.lost != nil {
		return s.lost
	}
	s.fail(s.encoder.Close())
	if s.lost == nil {
		_, err := s.file.Seek(0, io.SeekStart)
		s.fail(err)
	}
	if s.lost == nil {
		var err error
		s.decoder, err = zstd.NewReader(s.file, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
		s.fail(err)
	}
	return s.lost
}

// empty reports whether nothing was added, or all of it is lost. Call finish first.
func (s *spool) empty() bool { return len(s.start.data) == 0 && s.decoder == nil }

// reader returns the spooled answer followed by end. Call finish first.
func (s *spool) reader(end []byte) (r io.Reader, size int64) {
	size = int64(len(s.start.data) + len(end))
	if s.decoder == nil {
		return io.MultiReader(bytes.NewReader(s.start.data), bytes.NewReader(end)), size
	}
	return io.MultiReader(bytes.NewReader(s.start.data), s.decoder, bytes.NewReader(end)), size + s.inFile
}

// close gives everything back.
func (s *spool) close() {
	if s.decoder != nil {
		s.decoder.Close()
	}
	if s.file != nil {
		_ = s.file.Close() // the file is unlinked, so this frees it
	}
	s.start.data = nil
	s.file = nil
	s.encoder = nil
	s.decoder = nil
	s.memory.Close()
	s.disk.Close()
}

// growing is a buffer that grows as data arrives, and is charged to a memory share.
type growing struct {
	memory *request.Share
	data   []byte
}

// room makes room for n more bytes. It charges twice the buffer's size, to cover a decoder's copy of it.
func (g *growing) room(n int) error {
	need := len(g.data) + n
	if need <= cap(g.data) {
		return nil
	}
	larger := max(need, 2*cap(g.data), 4<<10)
	if err := g.memory.Take(2 * int64(larger-cap(g.data))); err != nil {
		return err
	}
	g.data = append(make([]byte, 0, larger), g.data...)
	return nil
}
