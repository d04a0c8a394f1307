package messages

import (
	"bytes"
	"cmp"
	"math/bits"
	"slices"

	"tiercel/cluster/model"
)

// ContentBytes returns how many bytes of its file an extent holds.
func (x *Extent) ContentBytes() uint64 {
	if x.GetEncoding() != nil {
		return uint64(x.Encoding.ContentBytes)
	}
	return x.GetBodyBytes()
}

// EncodingOf returns the wire form of e, which is nil for the zero value.
func EncodingOf(e model.Encoding) *Encoding {
	if e == (model.Encoding{}) {
		return nil
	}
	return &Encoding{ContentBytes: e.ContentBytes, Crc32C: e.CRC, Key: uint64(e.Key)}
}

// Model is the inverse of EncodingOf.
func (x *Encoding) Model() model.Encoding {
	return model.Encoding{ContentBytes: x.GetContentBytes(), CRC: x.GetCrc32C(), Key: model.KeyID(x.GetKey())}
}

// Satisfies reports whether content with this encryption can serve a file that needs wanted. Both may be nil. A file
// that needs no encryption accepts any content. Verifier identifies a key that the customer provides.
func (x *Encryption) Satisfies(wanted *Encryption) bool {
	if wanted == nil {
		return true
	}
	return x.GetMode() == wanted.Mode && x.GetKeyName() == wanted.KeyName &&
		bytes.Equal(x.GetVerifier(), wanted.Verifier)
}

// Scheme returns how a volume, which may be nil, stores its records.
func (x *VolumeRow) Scheme() model.Scheme { return model.Scheme(x.GetErasure()) }

// Distinct counts the members for which good is true. Members with the same fragment of a coded volume count once.
func (x *VolumeRow) Distinct(good func(*VolumeMember) bool) int {
	count := 0
	fragments := uint64(0)
	for _, m := range x.GetMembers() {
		if good(m) {
			count++
			fragments = fragments | 1<<m.Fragment
		}
	}
	if x.Scheme().Coded() {
		return bits.OnesCount64(fragments)
	}
	return count
}

// Tolerates returns how many of the good members a volume can lose. It is negative if they are too few to read it. Data
// is the number of members that a read needs: k for a coded volume, and 1 for a replicated one.
func (x *VolumeRow) Tolerates(good func(*VolumeMember) bool) int {
	return x.Distinct(good) - x.Scheme().Data()
}

// Whole reports whether a member is known to have all of its sealed volume, or of its fragment.
func (x *VolumeMember) Whole() bool { return x.GetVerified() && !x.GetDamaged() }

// Holders returns all members of a coded volume in the order in which to read them: whole, unverified, damaged, and
// unfinished ones. Those on offline disks come last; offline gets the id of a disk, and may be nil. It returns nil for
// a replicated volume.
func (x *VolumeRow) Holders(offline func(node string) bool) (holders []*FragmentHolder) {
	if !x.Scheme().Coded() {
		return nil
	}
	rank := func(m *VolumeMember) int {
		switch {
		case offline != nil && offline(m.Disk):
			return 4
		case m.Damaged:
			return 2
		case m.Verified:
			return 0
		// An unverified member is unfinished if a job has added it, or if it has reported no copy after a recovery.
		case m.Job == 0 && !m.Absent:
			return 1
		}
		return 3
	}
	for _, m := range slices.SortedStableFunc(slices.Values(x.Members), func(a, b *VolumeMember) int {
		return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Fragment, b.Fragment))
	}) {
		holders = append(holders, &FragmentHolder{Node: m.Disk, Fragment: m.Fragment})
	}
	return holders
}

// ContentBytesOf returns the size of the content of extents.
func ContentBytesOf(extents []*Extent) (sum uint64) {
	for _, e := range extents {
		sum += e.ContentBytes()
	}
	return sum
}
