package erasure

import (
	"encoding/binary"
	"sync"

	"github.com/klauspost/reedsolomon"

	"tiercel/cluster/model"
	"tiercel/store/checksum"
	"tiercel/store/vfs"
)

// BlockBytes is the size of a block, except in the last stripe.
const BlockBytes = checksum.BlockBytes

// Checksums is what all fragments of a record have in common.
type Checksums struct {
	BodyBytes int
	BodyCRC   uint32 // CRC-32C of the whole body
	Blocks    []byte // CRC-32C of each block, little-endian, fragment by fragment
}

// Stripes returns the number of stripes of a body, which is the number of blocks in each fragment.
func Stripes(s model.Scheme, bodyBytes int) int {
	return (int(s.MemberBytes(uint64(bodyBytes))) + BlockBytes - 1) / BlockBytes
}

// ChecksumBytes returns the length of Checksums.Blocks.
func ChecksumBytes(s model.Scheme, bodyBytes int) int {
	return 4 * s.Fragments() * Stripes(s, bodyBytes)
}

// layout is the shape of one coded body.
type layout struct {
	scheme                 model.Scheme
	stripes, fragmentBytes int
}

func layoutOf(s model.Scheme, bodyBytes int) layout {
	return layout{s, Stripes(s, bodyBytes), int(s.MemberBytes(uint64(bodyBytes)))}
}

// blockBytes returns the size of each block of a stripe. Only the last stripe can have shorter ones.
func (l layout) blockBytes(stripe int) int { return min(BlockBytes, l.fragmentBytes-stripe*BlockBytes) }

// locate returns the block that holds a byte of the body, and the byte's offset in it.
func (l layout) locate(offset int) (stripe, fragment, within int) {
	stripeBytes := l.scheme.Data() * BlockBytes
	stripe = offset / stripeBytes
	offset = offset % stripeBytes
	return stripe, offset / l.blockBytes(stripe), offset % l.blockBytes(stripe)
}

// checksum returns the place of a block's checksum in Checksums.Blocks.
func (l layout) checksum(all []byte, stripe, fragment int) []byte {
	return all[4*(fragment*l.stripes+stripe):]
}

var coders sync.Map // of reedsolomon.Encoder, by model.Scheme

// coder returns the code of a scheme. The library's default matrix is part of the format.
func coder(s model.Scheme) (reedsolomon.Encoder, error) {
	if c, ok := coders.Load(s); ok {
		return c.(reedsolomon.Encoder), nil
	}
	c, err := reedsolomon.New(s.Data(), s.Parity(), reedsolomon.WithMaxGoroutines(1))
	if err != nil || !s.Valid() {
		return nil, model.Errorf(model.CodeInvalidArgument, "erasure coding", "%q is not a valid scheme", s)
	}
	coders.Store(s, c)
	return c, nil
}

// Encode is Split for callers that need each fragment in one piece. It overwrites the k+m fragments.
func Encode(s model.Scheme, body []byte, fragments [][]byte) (Checksums, error) {
	pieces, sums, err := Split(s, body, nil, fragments[min(s.Data(), len(fragments)):])
	for i, fragment := range pieces {
		copy(fragments[i], fragment.Joined())
	}
	return sums, err
}

// Split returns the k+m fragments of a body. The data fragments refer to body, which it does not change. The others are
// the m buffers in parity, which must have s.MemberBytes(len(body)) bytes each. known is empty, or the checksums of the
// body's blocks, which are then used without being verified.
//
// Checksums cannot reveal wrong parity, so it also decodes one stripe again, and returns corrupt if that differs.
func Split(s model.Scheme, body, known []byte, parity [][]byte) ([]vfs.Pieces, Checksums, error) {
	sums := Checksums{BodyBytes: len(body), Blocks: make([]byte, ChecksumBytes(s, len(body)))}
	code, err := coder(s)
	if err != nil {
		return nil, sums, err
	}
	l := layoutOf(s, len(body))
	fragments := make([]vfs.Pieces, s.Fragments())
	for i, fragment := range parity {
		fragments[s.Data()+i] = vfs.Pieces{fragment}
	}
	if len(body) == 0 {
		return fragments, sums, nil
	}
	blocks := make([][]byte, len(fragments))
	selectStripe := func(stripe int) {
		for i, fragment := range fragments[:s.Data()] {
			blocks[i] = fragment[stripe]
		}
		for i, fragment := range parity {
			blocks[s.Data()+i] = fragment[stripe*BlockBytes:][:l.blockBytes(stripe)]
		}
	}
	for stripe := range l.stripes {
		for i := range s.Data() {
			n := min(len(body), l.blockBytes(stripe))
			block := body[:n:n]
			body = body[n:]
			var sum uint32
			// The shorter blocks of the last stripe begin at other offsets than those that known describes.
			if n == BlockBytes && len(known) >= 4 {
				sum = binary.LittleEndian.Uint32(known)
				known = known[4:]
			} else {
				sum = checksum.Of(block)
			}
			// The body's checksum excludes the padding, and the block's includes it.
			sums.BodyCRC = model.JoinChecksums(sums.BodyCRC, sum, uint64(n))
			if padding := l.blockBytes(stripe) - n; padding > 0 {
				block = append(block, make([]byte, padding)...) // a copy, because the capacity is n
				sum = checksum.Update(sum, block[n:])
			}
			binary.LittleEndian.PutUint32(l.checksum(sums.Blocks, stripe, i), sum)
			fragments[i] = append(fragments[i], block)
		}
		selectStripe(stripe)
		if err := code.Encode(blocks); err != nil {
			return nil, sums, err
		}
		for i := s.Data(); i < len(blocks); i++ {
			binary.LittleEndian.PutUint32(l.checksum(sums.Blocks, stripe, i), checksum.Of(blocks[i]))
		}
	}
	// Drop the first m blocks of one stripe, so that they must be reconstructed from the parity. The body's checksum
	// selects the stripe, which therefore varies between records without a random source.
	sample := int(sums.BodyCRC % uint32(l.stripes))
	selectStripe(sample)
	// This sets the slices to nil, and leaves the bytes of the fragments unchanged.
	clear(blocks[:s.Parity()])
	return fragments, sums, l.reconstruct(blocks, 1<<s.Parity()-1, sample, sums.Blocks)
}

// set is a set of fragments.
type set uint32

func (s set) has(fragment int) bool { return s>>fragment&1 != 0 }

// reconstruct computes and verifies the missing blocks of a stripe. The library does not notice damaged input.
func (l layout) reconstruct(blocks [][]byte, missing set, stripe int, checksums []byte) error {
	const op = "reconstruct"
	code, err := coder(l.scheme)
	switch {
	case err != nil:
	// Only data blocks are needed, so absent parity is not computed.
	case missing>>l.scheme.Data() == 0:
		err = code.ReconstructData(blocks)
	default:
		err = code.Reconstruct(blocks)
	}
	if err != nil {
		return model.Errorf(model.CodeInternal, op, "stripe %d: %w", stripe, err)
	}
	for i, block := range blocks {
		if missing.has(i) && checksum.Of(block) != binary.LittleEndian.Uint32(l.checksum(checksums, stripe, i)) {
			return model.Errorf(model.CodeCorrupt, op,
				"block %d of fragment %d does not match its checksum after reconstruction", stripe, i)
		}
	}
	return nil
}
