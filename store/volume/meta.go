package volume

import (
	"errors"
	"fmt"
	"hash/crc32"
	"path"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
)

// DataStart is the size of a volume file's own header: the offset of the first
// record of a volume.
const DataStart = 32

// The header of a .vol: magic (8), format version (4), tier (1), fragment (1), scheme (2), volume id (8),
// crc32c of these (4), zeros (4).
//
// A .meta has three blocks of 4 KiB, so that writing one cannot tear another:
// the meta itself (written only by atomic replacement), and two watermark hints,
// written in turn, in place and without a sync, each with a checksum. A hint that
// a crash has torn is ignored: it only bounds how much a restart must scan.
const (
	volumeMagic   = "TIERCELV"
	metaMagic     = "TIERCELM"
	metaBlock     = 4096
	metaHints     = 2
	metaFileBytes = metaBlock * (1 + metaHints)
	metaBodyBytes = 128
	hintBytes     = 24
	maxMetaFile   = 64 << 10

	// digestBytes is the size of an XXH3-128 digest. The digest detects damage, not forgery, so a fast
	// non-cryptographic hash is enough.
	digestBytes = 16

	metaFenced   = 1 << 0
	metaSealed   = 1 << 1
	metaReceived = 1 << 2
	metaDamaged  = 1 << 3
)

// volumeMeta is the content of a copy's .meta file.
type volumeMeta struct {
	format     uint32 // version of model.ContentFormat; it is chosen when the copy is created, and never changes
	id         model.VolumeID
	tier       model.Tier
	fragment   model.Fragment
	generation uint64 // of the records that may be appended
	start      uint64 // where that generation began
	replicaGen uint64
	watermark  uint64 // durable at least up to here; a record boundary
	fenced     bool   // no append of this generation any more
	sealed     bool
	sealedEnd  uint64
	digest     [digestBytes]byte // of the file up to sealedEnd
	received   bool              // fetched from other copies; generation starts are unknown
	damaged    bool              // a check found corruption
}

// The file extensions of a copy. Removing a copy first renames its .meta to .drop or .aside, which tells a restart what
// to finish. An .in file is a replacement that has not become the .vol yet.
const (
	extVol   = "vol"
	extMeta  = "meta"
	extDrop  = "drop"
	extAside = "aside"
	extIn    = "in"
)

func volName(tier model.Tier, id model.VolumeID) string  { return copyName(tier, id, extVol) }
func metaName(tier model.Tier, id model.VolumeID) string { return copyName(tier, id, extMeta) }

func copyName(tier model.Tier, id model.VolumeID, ext string) string {
	return path.Join(files.TierDir(tier), id.String()+"."+ext)
}

func appendFragment(buf []byte, f model.Fragment) []byte {
	return le.AppendUint16(append(buf, byte(f.Index)), uint16(f.Scheme))
}

func decodeFragment(p []byte) model.Fragment {
	return model.Fragment{Index: int(p[0]), Scheme: model.Scheme(le.Uint16(p[1:]))}
}

// fileHeader renders the header of the .vol file.
func (m *volumeMeta) fileHeader() []byte {
	buf := make([]byte, 0, DataStart)
	buf = append(buf, volumeMagic...)
	buf = le.AppendUint32(buf, m.format)
	buf = appendFragment(append(buf, byte(m.tier)), m.fragment)
	buf = le.AppendUint64(buf, uint64(m.id))
	buf = le.AppendUint32(buf, crc32.Checksum(buf, castagnoli))
	return le.AppendUint32(buf, 0)
}

// encode renders the whole .meta file, hints cleared.
func (m *volumeMeta) encode() []byte {
	buf := make([]byte, 0, metaFileBytes)
	buf = append(buf, metaMagic...)
	buf = le.AppendUint32(buf, m.format)
	var flags byte
	if m.fenced {
		flags |= metaFenced
	}
	if m.sealed {
		flags |= metaSealed
	}
	if m.received {
		flags |= metaReceived
	}
	if m.damaged {
		flags |= metaDamaged
	}
	buf = append(buf, byte(m.tier), flags, 0, 0)
	for _, v := range []uint64{uint64(m.id), m.generation, m.start, m.replicaGen, m.watermark, m.sealedEnd} {
		buf = le.AppendUint64(buf, v)
	}
	buf = appendFragment(append(buf, m.digest[:]...), m.fragment)
	// Both reslices extend buf into its zeroed capacity: up to the checksum, and then over the blocks of the hints.
	buf = buf[:metaBodyBytes-4]
	buf = le.AppendUint32(buf, crc32.Checksum(buf, castagnoli))
	return buf[:metaFileBytes]
}

// encodeHint renders one watermark hint of a generation.
func encodeHint(generation, watermark uint64) []byte {
	buf := make([]byte, 0, hintBytes)
	buf = le.AppendUint64(buf, generation)
	buf = le.AppendUint64(buf, watermark)
	buf = le.AppendUint32(buf, crc32.Checksum(buf, castagnoli))
	return le.AppendUint32(buf, 0)
}

// decodeVolumeMeta reads a .meta file; its watermark is the highest of the meta's and the intact hints of its
// generation. A file that ends before its hints is still valid.
func decodeVolumeMeta(p []byte) (volumeMeta, error) {
	var m volumeMeta
	switch {
	case len(p) < metaBodyBytes:
		return m, fmt.Errorf("it has %d bytes instead of %d", len(p), metaFileBytes)
	case string(p[:8]) != metaMagic:
		return m, errors.New("it does not begin as a volume's meta")
	case le.Uint32(p[metaBodyBytes-4:]) != crc32.Checksum(p[:metaBodyBytes-4], castagnoli):
		return m, errors.New("it does not match its checksum")
	}
	m.format = le.Uint32(p[8:])
	if err := model.ContentFormat.Check("open volume", "it", m.format); err != nil {
		return m, err
	}
	m.tier = model.Tier(p[12])
	m.fenced = p[13]&metaFenced != 0
	m.sealed = p[13]&metaSealed != 0
	m.received = p[13]&metaReceived != 0
	m.damaged = p[13]&metaDamaged != 0
	m.id = model.VolumeID(le.Uint64(p[16:]))
	m.generation = le.Uint64(p[24:])
	m.start = le.Uint64(p[32:])
	m.replicaGen = le.Uint64(p[40:])
	m.watermark = le.Uint64(p[48:])
	m.sealedEnd = le.Uint64(p[56:])
	copy(m.digest[:], p[64:])
	m.fragment = decodeFragment(p[64+digestBytes:])
	if !m.tier.Valid() || !m.fragment.Valid() || m.start < DataStart || m.watermark < DataStart {
		return m, errors.New("it has a field out of range")
	}
	for i := 1; i <= metaHints && len(p) >= i*metaBlock+hintBytes; i++ {
		hint := p[i*metaBlock:]
		generation := le.Uint64(hint)
		watermark := le.Uint64(hint[8:])
		// A watermark holds only within its generation, because a reopening may cut the file below it.
		if le.Uint32(hint[16:]) == crc32.Checksum(hint[:16], castagnoli) && generation == m.generation {
			m.watermark = max(m.watermark, watermark)
		}
	}
	return m, nil
}
