package batch

import (
	"archive/tar"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
)

// Keys of PAX records for data that has no tar field.
const (
	PaxTier      = "TIERCEL.tier"      // of an item: 1, 2 or 3
	PaxError     = "TIERCEL.error"     // of POST /batch/read: the code why an entry has no content
	paxMessage   = "TIERCEL.message"   // and its message
	PaxReason    = "TIERCEL.reason"    // and its reason, if it has one
	PaxUnchecked = "TIERCEL.unchecked" // no quorum was asked for this entry
)

// tarDecoder reads a tar archive. Its regular files are the items; directories and global headers are skipped, since a
// namespace has no directories. Links, devices, pipes and sparse files are bad items. The archive must have its end
// marker, which is missing if its producer has died.
//
// Nearly every entry has a header of one plain block, which is read here. For all others there is archive/tar, which
// reads no further than the header.
type tarDecoder struct {
	in      *bufio.Reader
	headers *tarInput
	tar     *tar.Reader // reads the next header; nil: try plain first
	batch   batchRequest
	left    int64 // bytes of the item's content that were not read
	padding int64 // after the content
}

func newTarDecoder(in *bufio.Reader, batch batchRequest) *tarDecoder {
	return &tarDecoder{in: in, headers: &tarInput{in: in}, batch: batch}
}

func (d *tarDecoder) next() (*model.BatchItem, error) {
	for {
		if d.tar == nil {
			// Skip what is left of the previous file: its padding, and its content if that was not read.
			if _, err := d.in.Discard(int(d.left + d.padding)); err != nil {
				return nil, cutArchive(err)
			}
			if path, size, ok := d.plain(); ok {
				return d.file(path, model.TierUnset, size), nil
			}
			d.left = 0
			d.padding = 0
			d.tar = tar.NewReader(d.headers)
		}
		h, err := d.tar.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil, d.end()
		case err != nil && !errors.Is(err, tar.ErrInsecurePath): // JoinPath checks paths
			// Prefer the error of the body itself, such as a timeout, to what archive/tar has made of it.
			if d.headers.err != nil && !errors.Is(d.headers.err, io.EOF) {
				err = d.headers.err
			}
			return nil, malformed(err, "the archive cannot be read: %s", err)
		}
		if it := d.item(h); it != nil {
			return it, nil
		}
	}
}

func cutArchive(err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return malformed(err, "the archive cannot be read: %s", err)
}

// plain reads a header that says nothing but the path and the size of a regular file. Any other stays unread.
//
// The offsets are those of a ustar header: name at 0, size at 124, checksum at 148, type at 156, magic and version at
// 257, prefix of the name at 345. "tar\x00" at 508 marks the format of star, which has a shorter prefix.
func (d *tarDecoder) plain() (path string, size int64, ok bool) {
	b, err := d.in.Peek(TarBlock)
	if err != nil || b[156] != tar.TypeReg || string(b[508:]) == "tar\x00" {
		return "", 0, false
	}
	var prefix []byte
	switch string(b[257:265]) {
	case "ustar\x0000":
		prefix, _, _ = bytes.Cut(b[345:500], []byte{0})
	case "ustar  \x00": // GNU tar has times there
	default:
		return "", 0, false
	}
	size, sized := octal(b[124:136])
	if want, summed := octal(b[148:156]); !sized || !summed || want != tarChecksum(b) {
		return "", 0, false
	}
	name, _, _ := bytes.Cut(b[:100], []byte{0})
	if len(prefix) > 0 {
		path = string(prefix) + "/" + string(name)
	} else {
		path = string(name)
	}
	_, err = d.in.Discard(TarBlock)
	return path, size, err == nil
}

// tarChecksum returns the sum of a header's bytes, with spaces in place of the checksum field.
func tarChecksum(header []byte) int64 {
	const everyOther = 0x00ff00ff00ff00ff
	var lanes uint64 // four sums of 128 bytes each
	for at := 0; at < TarBlock; at += 8 {
		word := binary.LittleEndian.Uint64(header[at:])
		lanes += word&everyOther + word>>8&everyOther
	}
	sum := int64(lanes&0xffff + lanes>>16&0xffff + lanes>>32&0xffff + lanes>>48)
	for _, c := range header[148:156] {
		sum += ' ' - int64(c)
	}
	return sum
}

// octal reads a number that ends with a NUL or a space.
func octal(field []byte) (n int64, ok bool) {
	for i, c := range field {
		if c == 0 || c == ' ' {
			return n, i > 0
		}
		if c < '0' || c > '7' {
			return 0, false
		}
		n = n<<3 | int64(c-'0')
	}
	return 0, false
}

// file is the item of a regular file, whose content comes next.
func (d *tarDecoder) file(path string, tier model.Tier, size int64) *model.BatchItem {
	// The content is read from d.in directly, so a tar.Reader would lose its position. After any other entry it is
	// kept, and skips that entry's data itself.
	d.tar = nil
	d.left = size
	// Content is padded to whole blocks.
	d.padding = -size & (TarBlock - 1)
	path = plainPath(path)
	if size > model.MaxContentBytes {
		return &model.BatchItem{Path: parse.Clip(path), Err: request.ErrContentTooLarge(size)}
	}
	return d.batch.item(path, tier, size, tarContent{d})
}

// plainPath removes the leading "./" that `tar -C dir -c .` writes.
func plainPath(path string) string {
	for strings.HasPrefix(path, "./") {
		path = path[2:]
	}
	return path
}

// item returns the batch item of an entry, or nil if the entry is skipped.
func (d *tarDecoder) item(h *tar.Header) *model.BatchItem {
	path := plainPath(h.Name)
	var err error
	switch h.Typeflag {
	case tar.TypeDir, tar.TypeXGlobalHeader:
		return nil
	case tar.TypeReg:
	default:
		err = badItem("the entry is a %s; only regular files are stored", nameOfType(h.Typeflag))
	}
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			err = badItem("the entry is a sparse file; make the archive without holes (tar without --sparse)")
		}
	}
	var tier model.Tier
	if text, asked := h.PAXRecords[PaxTier]; asked && err == nil {
		if tier, err = parse.Tier([]byte(text)); err != nil {
			err = badItem("the PAX record %s is %q; it is 1 (critical), 2 (important) or 3 (rebuildable)",
				PaxTier, parse.Clip(text))
		}
	}
	if err != nil {
		return &model.BatchItem{Path: parse.Clip(path), Err: err}
	}
	return d.file(path, tier, h.Size)
}

func nameOfType(flag byte) string {
	switch flag {
	case tar.TypeLink:
		return "hard link"
	case tar.TypeSymlink:
		return "symbolic link"
	case tar.TypeChar, tar.TypeBlock:
		return "device"
	case tar.TypeFifo:
		return "named pipe"
	case tar.TypeGNUSparse:
		return "sparse file"
	}
	return "special file"
}

// end checks that the archive has its end marker and no data after it.
func (d *tarDecoder) end() error {
	// archive/tar also returns io.EOF if the input simply ends between two entries. One block of zeros is accepted.
	if d.headers.zeros < TarBlock {
		return badItem(
			"the archive ends without its end marker (two blocks of zeros); whatever made it may not have finished")
	}
	var buf [4 << 10]byte
	for {
		n, err := d.headers.Read(buf[:])
		// Only zeros may follow: tar pads an archive to a whole record.
		if d.headers.zeros < int64(n) {
			return badItem("the body goes on behind the end of the archive; send one archive a request")
		}
		if err != nil {
			if errors.Is(err, io.EOF) {
				return io.EOF
			}
			return malformed(err, "the padding of the archive cannot be read: %s", err)
		}
	}
}

// TarBlock is the size of a block in a tar archive.
const TarBlock = 512

// tarInput counts the trailing zero bytes read, and keeps the last error.
type tarInput struct {
	in    io.Reader
	zeros int64
	err   error
}

func (t *tarInput) Read(p []byte) (int, error) {
	n, err := t.in.Read(p)
	t.err = err
	last := n
	for last > 0 && p[last-1] == 0 {
		last--
	}
	if last > 0 {
		t.zeros = 0
	}
	t.zeros += int64(n - last)
	return n, err
}

// tarContent is the content of the entry that was read last.
type tarContent struct{ d *tarDecoder }

func (c tarContent) Read(p []byte) (int, error) {
	if c.d.left == 0 {
		return 0, io.EOF
	}
	n, err := c.d.in.Read(p[:min(int64(len(p)), c.d.left)])
	c.d.left -= int64(n)
	if errors.Is(err, io.EOF) && c.d.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
