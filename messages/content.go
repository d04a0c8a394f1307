package messages

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
)

// EqualContent reports whether two files, which may be nil, are known to have the same bytes: they refer to the same
// records, a link to another cluster has given them the same content id, or they have the same verified SHA-256, of the
// whole or of the hashes of its parts. A CRC proves only a difference: all files that end with their own CRC, such as
// Zarr chunks, have the same one. A large file has no Extents, only the id of a manifest that lists them. The rows may
// come from different logs, so that id proves nothing.
func EqualContent(a, b *FileRow) bool {
	if Differ(a, b) {
		return false
	}
	equal := func(x, y []byte) bool { return len(x) > 0 && bytes.Equal(x, y) }
	return a.SizeBytes == 0 ||
		equal(a.Digests.GetSha256(), b.Digests.GetSha256()) ||
		equal(a.Digests.GetPartsSha256(), b.Digests.GetPartsSha256()) ||
		(a.LinkStamp.GetContent() != 0 && a.LinkStamp.Content == b.LinkStamp.GetContent()) ||
		(len(a.Extents) > 0 &&
			slices.EqualFunc(a.Extents, b.Extents, func(x, y *Extent) bool { return proto.Equal(x, y) }))
}

// SHA256 returns the hash of a file's whole content if this cluster has computed or verified it, or else nil.
// The hash of an empty file is known without a digest.
func (x *FileRow) SHA256() []byte {
	if x != nil && x.SizeBytes == 0 {
		return sha256.New().Sum(nil)
	}
	return x.GetDigests().GetSha256()
}

// WithSHA256 returns a copy of digests, which may be nil, with another SHA-256 of the whole content.
func (x *Digests) WithSHA256(sum []byte) *Digests {
	d := x.Request()
	d.SHA256 = sum
	return DigestsOf(d)
}

// Differ reports whether a file is nil, or size or CRC prove that the two differ. False does not mean they are equal.
func Differ(a, b *FileRow) bool {
	return a == nil || b == nil || a.SizeBytes != b.SizeBytes || a.Crc32C != b.Crc32C
}

// WriteID tells the writes of one path apart. A version id derives from a log index, which logs that have diverged use
// for different writes, so the time is hashed with it. Compaction and a change of tier keep the result. So does the
// replay of a write that the log has lost: its new row has the WriteID of the lost one in ReplayOf.
func (x *FileRow) WriteID() uint64 {
	return cmp.Or(x.ReplayOf, hashNumbers(x.VersionID(), uint64(x.ModifiedUnixMs)))
}

const (
	// copySession marks the session of a record that is a copy. Real sessions are log indexes.
	copySession = 1 << 63
	// indirectSession marks a copy that was made from another copy, and whose header names the original of both.
	indirectSession = 1 << 62
)

// NameOriginal makes the record's header name the record that it is a copy of, in place of a write.
// It reuses the fields that identify a write: Session gets the volume, Sequence the offset, and Parts the checksum of
// the header. After a recovery, the scan can then give a moved record back to its files.
func (x *AppendItem) NameOriginal(e *Extent) {
	x.Session = copySession | e.GetVolume()
	x.Sequence = e.GetOffset()
	x.Parts = e.GetHeaderCrc32C()
	if e.GetIndirect() {
		x.Session |= indirectSession
	}
}

// OriginalOf returns volume, offset and header checksum of NameOriginal, or nil if the record is no copy.
func OriginalOf(session, sequence uint64, parts uint32) *Extent {
	if session&copySession == 0 {
		return nil
	}
	return &Extent{
		Volume: session &^ (copySession | indirectSession), Offset: sequence, HeaderCrc32C: parts,
		Indirect: session&indirectSession != 0,
	}
}

// RecordID names the record at an extent.
func (x *Extent) RecordID() uint64 {
	return hashNumbers(x.GetVolume(), x.GetOffset(), uint64(x.GetHeaderCrc32C()))
}

func hashNumbers(numbers ...uint64) uint64 {
	raw := make([]byte, 0, 24)
	for _, n := range numbers {
		raw = binary.BigEndian.AppendUint64(raw, n)
	}
	return xxhash.Sum64(raw)
}

// DigestsOf returns the stored form of digests, or nil if there are none.
func DigestsOf(d model.Digests) *Digests {
	if len(d.MD5)+len(d.Checksum)+len(d.SHA256)+len(d.PartsSHA256) == 0 {
		return nil
	}
	return &Digests{
		Md5: d.MD5, Parts: d.Parts, ChecksumAlgorithm: d.ChecksumAlgorithm, Checksum: d.Checksum, Crc64: d.CRC64,
		Sha256: d.SHA256, PartsSha256: d.PartsSHA256,
	}
}

// Request is the inverse of DigestsOf.
func (x *Digests) Request() model.Digests {
	return model.Digests{
		MD5: x.GetMd5(), Parts: x.GetParts(), ChecksumAlgorithm: x.GetChecksumAlgorithm(), Checksum: x.GetChecksum(),
		CRC64: x.GetCrc64(), SHA256: x.GetSha256(), PartsSHA256: x.GetPartsSha256(),
	}
}

// ETag returns the ETag that S3 has given the content, without quotes, or "" if it was not stored through S3.
func (x *Digests) ETag() string {
	// S3 appends the number of parts to the ETag of a multipart upload.
	if x.GetParts() == 0 {
		return hex.EncodeToString(x.GetMd5())
	}
	return hex.EncodeToString(x.Md5) + "-" + strconv.Itoa(int(x.Parts))
}

// maxChecksumBytes has room for the name of an algorithm, a composite SHA-512 and a CRC-64, in base64.
const maxChecksumBytes = 128

// Valid reports whether digests, which may be nil, have their proper sizes and can be sent as headers.
func (x *Digests) Valid() bool {
	sized := func(hash []byte, size int) bool { return len(hash) == 0 || len(hash) == size }
	text := func(s string) bool { return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }) }
	return x == nil || (sized(x.Md5, md5.Size) && sized(x.Sha256, sha256.Size) && sized(x.PartsSha256, sha256.Size) &&
		x.Parts <= model.MaxComposeParts && len(x.ChecksumAlgorithm)+len(x.Checksum)+len(x.Crc64) <= maxChecksumBytes &&
		text(x.ChecksumAlgorithm) && text(x.Checksum) && text(x.Crc64))
}

// Mirrored reports whether a mirror has published a release, which may be nil.
func (x *Release) Mirrored() bool { return x.GetUpstreamFiles() > 0 }

// Partial reports whether a mirrored release lacks files of its commit. Files also counts the listing that the mirror
// adds, so a complete release has one more than UpstreamFiles.
func (x *Release) Partial() bool { return x.Mirrored() && x.Files <= x.UpstreamFiles }

// FixedMeta returns the metadata that never changes within a version, which is all but the tags.
func (x *FileRow) FixedMeta() map[string]string {
	meta := maps.Clone(x.GetMeta())
	delete(meta, model.MetaTags)
	return meta
}

// SameContent reports whether two files are known to have equal content: they have the same SHA-256, or share their
// charge, which only copies of each other do. Either may be nil.
func (x *FileRow) SameContent(y *FileRow) bool {
	return x != nil && y != nil && ((x.SharedCharge != 0 && x.SharedCharge == y.SharedCharge) ||
		(len(x.SHA256()) > 0 && bytes.Equal(x.SHA256(), y.SHA256())))
}
