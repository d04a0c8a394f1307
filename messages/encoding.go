package messages

import (
	"math/bits"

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

// Scheme returns how a volume, which may be nil, stores its records.
func (x *VolumeRow) Scheme() model.Scheme { return model.Scheme(x.GetErasure()) }

// Distinct counts the members for which good is true. Members with the same fragment of a coded volume count once.
func (x *VolumeRow) Distinct(good func(*VolumeMember) bool) int {
	count, fragments := 0, uint64(0)
	for _, m := range x.GetMembers() {
		if good(m) {
			count, fragments = count+1, fragments|1<<m.Fragment
		}
	}
	if x.Scheme().Coded() {
		return bits.OnesCount64(fragments)
	}
	return count
}

// Tolerates returns how many of the good members a volume can lose. It is negative if they are too few to read it.
func (x *VolumeRow) Tolerates(good func(*VolumeMember) bool) int {
	return x.Distinct(good) - x.Scheme().Data()
}
