package volume

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/checksum"
	"tiercel/store/erasure"
	"tiercel/store/vfs"
)

// A record is one piece of a file in a volume:
//
//	offset size
//	0      4    magic "TCRD"
//	4      1    format version and flags
//	5      1    tenant length t
//	6      2    path length p
//	8      4    crc32c of the header without this field
//	12     4    body length b
//	16     8    volume id
//	24     8    volume generation
//	32     8    session
//	40     8    sequence
//	48     4    part
//	52     4    parts
//	56     8    if it is coded: fragment (1), scheme (2), zero (1), crc32c of the whole body (4)
//	…      16   if it is encoded: content length (4), crc32c of the content (4), key id (8)
//	…      t    tenant
//	…      p    path
//	…      4·n  crc32c of each 64 KiB block of the body, n = ⌈b / 64 KiB⌉
//	…      b    body
//
// Everything before the body is the header. Because it holds the body's block
// checksums, its own checksum identifies the whole record. Numbers are
// little-endian.
//
// A member of a coded volume stores one fragment in place of the body, and the block checksums of all fragments. The
// header's checksum leaves out the fragment's index, so it is the same on all members.
const (
	recordMagic      = 0x44524354 // "TCRD"
	recordVersion    = 1
	recordFixedBytes = 56
	recordCRCOffset  = 8

	recordCoded, recordCodedBytes     = 0x40, 8
	recordEncoded, recordEncodedBytes = 0x80, 16
	recordIndexOffset                 = recordFixedBytes

	// recordBlock is the unit of the body that is checksummed separately, so that a range of a large record can be read
	// without reading the rest.
	recordBlock = erasure.BlockBytes

	// A coded header has the checksums of all fragments. They are most numerous with the fewest data fragments and the
	// most parity fragments.
	maxRecordBlocks = (model.MaxBodyBytes/recordBlock/model.MinDataFragments + 1) *
		(model.MinDataFragments + model.MaxParityFragments)
	maxHeaderBytes = recordFixedBytes + recordCodedBytes + recordEncodedBytes + model.MaxTenantBytes +
		model.MaxStoredPathBytes + 4*maxRecordBlocks

	// MaxRecordBytes bounds a whole record.
	MaxRecordBytes = maxHeaderBytes + model.MaxBodyBytes
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Record is one piece of a file. Session, Sequence, Part and Parts identify the write.
type Record struct {
	Tenant, Path      string
	Session, Sequence uint64
	Part, Parts       uint32
	Body              []byte // up to model.MaxBodyBytes; in a coded volume, the member's fragment
	Encoding          model.Encoding
	Coded             *erasure.Checksums // nil in a replicated volume

	// The remaining fields are only for appending.

	Pieces    vfs.Pieces // in place of Body, for a fragment that is Trusted
	Checksums []byte     // of the blocks of a replicated Body (package checksum); if empty, the writer computes them
	// Trusted says that this process has computed Checksums or Coded from the content. Otherwise the writer verifies
	// them.
	Trusted bool
}

// StoredBytes returns the size of what follows the header: the body, or the fragment.
func (r *Record) StoredBytes() int { return len(r.Body) + r.Pieces.Len() }

func (r *Record) stored() vfs.Pieces {
	if r.Pieces != nil {
		return r.Pieces
	}
	return vfs.Pieces{r.Body}
}

// Placed is the location of a record in its volume.
type Placed struct {
	Offset      uint64 // of the record in the volume file
	RecordBytes uint64 // header, and body or fragment
	BodyBytes   uint64
	HeaderCRC   uint32 // identifies header and body
}

// recordHeader is a decoded header. Tenant and path are offsets into its bytes,
// so that decoding allocates nothing.
type recordHeader struct {
	crc                uint32
	volume, generation uint64
	session, sequence  uint64
	part, parts        uint32
	tenantBytes        int
	pathBytes          int
	bodyBytes          int
	fragment           model.Fragment
	encoded            bool
	raw                []byte // the whole header
}

func blocksOf(body int) int { return (body + recordBlock - 1) / recordBlock }

// namesAt returns the offset of the tenant in a header.
func namesAt(coded, encoded bool) int {
	at := recordFixedBytes
	if coded {
		at += recordCodedBytes
	}
	if encoded {
		at += recordEncodedBytes
	}
	return at
}

func (h *recordHeader) bytes() int {
	return h.namesAt() + h.tenantBytes + h.pathBytes + erasure.ChecksumBytes(h.fragment.Scheme, h.bodyBytes)
}

func (h *recordHeader) namesAt() int { return namesAt(h.fragment.Scheme.Coded(), h.encoded) }
func (h *recordHeader) memberBytes() int {
	// A copy stores the whole body after the header, or in a coded volume one fragment of it.
	return int(h.fragment.Scheme.MemberBytes(uint64(h.bodyBytes)))
}
func (h *recordHeader) recordBytes() int  { return h.bytes() + h.memberBytes() }
func (h *recordHeader) tenant() []byte    { return h.raw[h.namesAt():][:h.tenantBytes] }
func (h *recordHeader) path() []byte      { return h.raw[h.namesAt()+h.tenantBytes:][:h.pathBytes] }
func (h *recordHeader) checksums() []byte { return h.raw[h.namesAt()+h.tenantBytes+h.pathBytes:] }

// blockCRC is the checksum of the i-th block that this member stores.
func (h *recordHeader) blockCRC(i int) uint32 {
	// The checksums are grouped by fragment. A replicated record has one group, and index 0.
	return le.Uint32(h.checksums()[4*(h.fragment.Index*blocksOf(h.memberBytes())+i):])
}

// placed describes the record at offset.
func (h *recordHeader) placed(offset uint64) Placed {
	return Placed{
		Offset: offset, RecordBytes: uint64(h.recordBytes()), BodyBytes: uint64(h.bodyBytes), HeaderCRC: h.crc,
	}
}

// record copies the names and refers to body.
func (h *recordHeader) record(body []byte) Record {
	r := Record{
		Tenant: string(h.tenant()), Path: string(h.path()), Session: h.session, Sequence: h.sequence,
		Part: h.part, Parts: h.parts, Body: body,
	}
	if h.fragment.Scheme.Coded() {
		r.Coded = &erasure.Checksums{
			BodyBytes: h.bodyBytes, BodyCRC: le.Uint32(h.raw[recordIndexOffset+4:]),
			Blocks: slices.Clone(h.checksums()),
		}
	}
	if h.encoded {
		p := h.raw[h.namesAt()-recordEncodedBytes:]
		r.Encoding = model.Encoding{ContentBytes: le.Uint32(p), CRC: le.Uint32(p[4:]),
			Key: model.KeyID(le.Uint64(p[8:]))}
	}
	return r
}

func (r *Record) bodyBytes() int {
	if r.Coded != nil {
		return r.Coded.BodyBytes
	}
	return len(r.Body)
}

// ContentCRC returns the CRC-32C of the content. It needs the body only if the record is neither coded nor encoded.
func (r *Record) ContentCRC() uint32 {
	switch {
	// An encoded body is compressed or encrypted, and a coded one is split into fragments. A record can be both.
	// BodyCRC then covers the encoded bytes, so Encoding must come first.
	case r.Encoding != model.Encoding{}:
		return r.Encoding.CRC
	case r.Coded != nil:
		return r.Coded.BodyCRC
	}
	return checksum.Of(r.Body)
}

// RecordsBytes returns the size of the records in a volume file, including headers.
func RecordsBytes(recs []Record) uint64 {
	sum := 0
	for i := range recs {
		r := &recs[i]
		sum += namesAt(r.Coded != nil, r.Encoding != model.Encoding{}) + len(r.Tenant) + len(r.Path)
		sum += r.StoredBytes()
		if r.Coded != nil {
			sum += len(r.Coded.Blocks)
		} else {
			sum += 4 * blocksOf(len(r.Body))
		}
	}
	return uint64(sum)
}

// checkRecord returns an error if a record exceeds the limits of the format, or is not for a member with fragment f.
func checkRecord(r *Record, f model.Fragment) error {
	const op = "append"
	switch {
	case len(r.Tenant) > model.MaxTenantBytes:
		return model.Errorf(model.CodeInvalidArgument, op,
			"the tenant has %d bytes; at most %d are allowed", len(r.Tenant), model.MaxTenantBytes)
	case len(r.Path) > model.MaxStoredPathBytes:
		return model.Errorf(model.CodeInvalidArgument, op, "the path has %d bytes; at most %d are allowed",
			len(r.Path), model.MaxStoredPathBytes)
	case len(r.Body) > model.MaxBodyBytes:
		return model.Errorf(model.CodeInvalidArgument, op,
			"the body has %d bytes; a record takes at most %d", len(r.Body), model.MaxBodyBytes)
	case (r.Coded != nil) != f.Scheme.Coded() || (r.Coded != nil && !isFragment(r, f)):
		return model.Errorf(model.CodeInvalidArgument, op, "the record is not the fragment that this member stores")
	case len(r.Checksums) > 0 && !matchesChecksums(r):
		return model.Errorf(model.CodeCorrupt, op, "the body does not match the checksums of its entry node")
	}
	return nil
}

// isFragment reports whether the body of a coded record matches the checksums of fragment f.
func isFragment(r *Record, f model.Fragment) bool {
	size := r.Coded.BodyBytes
	if size > model.MaxBodyBytes || uint64(r.StoredBytes()) != f.Scheme.MemberBytes(uint64(size)) ||
		len(r.Coded.Blocks) != erasure.ChecksumBytes(f.Scheme, size) {
		return false
	}
	// The checksums are grouped by fragment.
	listBytes := checksum.ListBytes(r.StoredBytes())
	return r.Trusted || checksum.Match(r.Coded.Blocks[f.Index*listBytes:][:listBytes], r.Body)
}

func matchesChecksums(r *Record) bool {
	return len(r.Checksums) == checksum.ListBytes(len(r.Body)) && (r.Trusted || checksum.Match(r.Checksums, r.Body))
}

// appendRecordHeader appends the header of a checked record to buf and returns
// its checksum.
func appendRecordHeader(buf []byte, volume, generation uint64, r *Record, f model.Fragment) ([]byte, uint32) {
	start := len(buf)
	buf = le.AppendUint32(buf, recordMagic)
	buf = append(buf, recordVersion, byte(len(r.Tenant)))
	buf = le.AppendUint16(buf, uint16(len(r.Path)))
	buf = le.AppendUint32(buf, 0) // the checksum, below
	buf = le.AppendUint32(buf, uint32(r.bodyBytes()))
	buf = le.AppendUint64(buf, volume)
	buf = le.AppendUint64(buf, generation)
	buf = le.AppendUint64(buf, r.Session)
	buf = le.AppendUint64(buf, r.Sequence)
	buf = le.AppendUint32(buf, r.Part)
	buf = le.AppendUint32(buf, r.Parts)
	if r.Coded != nil {
		buf[start+4] |= recordCoded
		buf = le.AppendUint32(append(appendFragment(buf, f), 0), r.Coded.BodyCRC)
	}
	if e := r.Encoding; e != (model.Encoding{}) {
		buf[start+4] |= recordEncoded
		buf = le.AppendUint64(le.AppendUint32(le.AppendUint32(buf, e.ContentBytes), e.CRC), uint64(e.Key))
	}
	buf = append(buf, r.Tenant...)
	buf = append(buf, r.Path...)
	switch {
	case r.Coded != nil:
		buf = append(buf, r.Coded.Blocks...)
	case len(r.Checksums) > 0:
		buf = append(buf, r.Checksums...)
	default:
		buf = checksum.AppendBlocks(buf, r.Body)
	}
	crc := headerCRC(buf[start:])
	le.PutUint32(buf[start+recordCRCOffset:], crc)
	return buf, crc
}

// headerCRC leaves out the checksum field, and in a coded record also the fragment's index.
func headerCRC(header []byte) uint32 {
	crc := crc32.Update(0, castagnoli, header[:recordCRCOffset])
	if header[4]&recordCoded != 0 {
		crc = crc32.Update(crc, castagnoli, header[recordCRCOffset+4:recordIndexOffset])
		return crc32.Update(crc, castagnoli, header[recordIndexOffset+1:])
	}
	return crc32.Update(crc, castagnoli, header[recordCRCOffset+4:])
}

// recordError says why bytes are not a valid record.
type recordError struct{ what string }

func (e *recordError) Error() string { return e.what }

var (
	errRecordShort   = &recordError{"the record is cut off"}
	errRecordMagic   = &recordError{"no record begins here"}
	errRecordVersion = &recordError{"the record has an unknown format version"}
	errRecordLimits  = &recordError{"the record header has a length beyond its limit"}
	errRecordCRC     = &recordError{"the record header does not match its checksum"}
)

// decodeFixed reads the fixed part, so that the header's length is known. It
// checks limits, not the checksum.
func decodeFixed(p []byte) (recordHeader, error) {
	if len(p) < recordFixedBytes {
		return recordHeader{}, errRecordShort
	}
	h := recordHeader{
		crc: le.Uint32(p[recordCRCOffset:]), volume: le.Uint64(p[16:]), generation: le.Uint64(p[24:]),
		session: le.Uint64(p[32:]), sequence: le.Uint64(p[40:]), part: le.Uint32(p[48:]), parts: le.Uint32(p[52:]),
		tenantBytes: int(p[5]), pathBytes: int(le.Uint16(p[6:])),
	}
	body := le.Uint32(p[12:])
	switch {
	case le.Uint32(p) != recordMagic:
		return recordHeader{}, errRecordMagic
	case p[4]&^(recordCoded|recordEncoded) != recordVersion:
		return recordHeader{}, errRecordVersion
	case h.tenantBytes > model.MaxTenantBytes, h.pathBytes > model.MaxStoredPathBytes, body > model.MaxBodyBytes:
		return recordHeader{}, errRecordLimits
	}
	h.bodyBytes = int(body)
	h.encoded = p[4]&recordEncoded != 0
	if p[4]&recordCoded != 0 {
		if p = p[recordIndexOffset:]; len(p) < recordCodedBytes {
			return recordHeader{}, errRecordShort
		}
		h.fragment = decodeFragment(p)
		if !h.fragment.Scheme.Coded() || !h.fragment.Valid() {
			return recordHeader{}, errRecordLimits
		}
	}
	return h, nil
}

// decodeHeader reads and verifies a whole header at the start of p. The result
// refers to p.
func decodeHeader(p []byte) (recordHeader, error) {
	h, err := decodeFixed(p)
	if err != nil {
		return recordHeader{}, err
	}
	n := h.bytes()
	if len(p) < n {
		return recordHeader{}, errRecordShort
	}
	h.raw = p[:n:n]
	if headerCRC(h.raw) != h.crc {
		return recordHeader{}, errRecordCRC
	}
	return h, nil
}

// checkBlocks verifies the blocks first, first+1, … of the body that p holds.
func (h *recordHeader) checkBlocks(p []byte, first int) error {
	for i := first; len(p) > 0; i++ {
		n := min(len(p), recordBlock)
		if checksum.Of(p[:n]) != h.blockCRC(i) {
			return &recordError{
				what: fmt.Sprintf("block %d of the body (bytes %d to %d) does not match its checksum", i, i*recordBlock,
					i*recordBlock+n),
			}
		}
		p = p[n:]
	}
	return nil
}
