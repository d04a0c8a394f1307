package erasure

import (
	"encoding/hex"
	"hash/crc32"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/checksum"
)

var fourTwo = model.SchemeOf(4, 2)

// record is a coded body whose holders can be down or have damaged blocks.
type record struct {
	scheme    model.Scheme
	body      []byte
	fragments [][]byte
	sums      Checksums
	holders   []Holder
	down      set
	damaged   map[int][]uint32
	asked     int
}

func newRecord(t testing.TB, s model.Scheme, size int) *record {
	r := &record{scheme: s, body: make([]byte, size)}
	random := rand.NewChaCha8([32]byte{})
	_, _ = random.Read(r.body)
	for i := range s.Fragments() {
		r.fragments = append(r.fragments, slices.Repeat([]byte{0xff}, int(s.MemberBytes(uint64(size)))))
		r.holders = append(r.holders, Holder{Node: strconv.Itoa(i), Fragment: i})
	}
	var err error
	r.sums, err = Encode(s, r.body, r.fragments)
	require.NoError(t, err)
	require.Equal(t, crc32.Checksum(r.body, crc32.MakeTable(crc32.Castagnoli)), r.sums.BodyCRC)
	return r
}

func (r *record) fetch(h Holder, from, to uint64) (Piece, error) {
	r.asked++
	if r.down.has(h.Fragment) {
		return Piece{}, model.Errorf(model.CodeUnavailable, "read", "it is down")
	}
	return Piece{Data: r.fragments[h.Fragment][from:to], Damaged: r.damaged[h.Fragment], Checksums: r.sums.Blocks}, nil
}

// read fails the test if a read succeeds with other bytes.
func (r *record) read(t testing.TB, from, to int) error {
	read := NewRead(r.scheme, uint64(len(r.body)), r.holders, uint64(from), uint64(to))
	r.asked = 0
	err := read.Run(r.fetch)
	if err == nil {
		require.True(t, slices.Equal(r.body[from:to], read.Append(nil, uint64(from), uint64(to))), "wrong bytes")
	}
	return err
}

func TestEncode_KeepsItsMatrixAndPadding(t *testing.T) {
	r := newRecord(t, fourTwo, 15)
	_, err := Encode(fourTwo, []byte{1, 0, 0, 0, 0, 1, 0, 0, 0, 0, 1, 0, 0, 0, 0}, r.fragments)
	require.NoError(t, err)
	// The rows of the systematic Vandermonde matrix for 4+2 are 1b 1c 12 14 and 1c 1b 14 12.
	require.Equal(t, "00000000"+"1b1c1200"+"1c1b1400", hex.EncodeToString(slices.Concat(r.fragments[3:]...)))
}

func TestRead_NeedsAnyKFragments(t *testing.T) {
	r := newRecord(t, fourTwo, 5*BlockBytes+3)
	for r.down = 0; r.down < 1<<6; r.down++ {
		err := r.read(t, 0, len(r.body))
		if bits.OnesCount32(uint32(r.down)) > 2 {
			require.Equal(t, model.CodeUnavailable, model.CodeOf(err))
			continue
		}
		require.NoError(t, err)
		for i, want := range r.fragments {
			read := NewRebuild(model.Fragment{Scheme: fourTwo, Index: i}, uint64(len(r.body)), r.holders, 0,
				uint64(len(want)))
			require.NoError(t, read.Run(r.fetch))
			require.Equal(t, want, read.AppendFragment(nil))
		}
	}
}

func TestRead_AsksOnlyTheHoldersThatItNeeds(t *testing.T) {
	r := newRecord(t, fourTwo, 8*BlockBytes)
	r.holders = append([]Holder{{Node: "twin", Fragment: 0}}, r.holders...)
	for _, c := range []struct{ from, to, asked int }{{7*BlockBytes + 5, 8 * BlockBytes, 1}, {0, 8 * BlockBytes, 4}} {
		require.NoError(t, r.read(t, c.from, c.to))
		require.Equal(t, c.asked, r.asked)
	}
}

func TestRead_CountsDamageByStripe(t *testing.T) {
	r := newRecord(t, fourTwo, 12*BlockBytes)
	r.damaged = map[int][]uint32{0: {0}, 1: {1}, 2: {2}, 3: {0}, 4: {1}, 5: {2}}
	for i, stripes := range r.damaged {
		r.fragments[i][stripes[0]*BlockBytes] ^= 1
	}
	require.NoError(t, r.read(t, 0, len(r.body)))
	r.down = 1 << 5
	require.Equal(t, model.CodeUnavailable, model.CodeOf(r.read(t, 0, len(r.body))))
	r.down, r.damaged[5] = 0, []uint32{0, 2}
	require.Equal(t, model.CodeCorrupt, model.CodeOf(r.read(t, 0, len(r.body))))
	require.NoError(t, r.read(t, 4*BlockBytes, len(r.body)))
}

func TestRead_VerifiesEveryReconstruction(t *testing.T) {
	r := newRecord(t, fourTwo, 5*BlockBytes)
	r.down = 0b11
	r.fragments[5][BlockBytes+1] ^= 1 // after its holder has verified it
	require.Equal(t, model.CodeCorrupt, model.CodeOf(r.read(t, 0, len(r.body))))
}

func FuzzRead(f *testing.F) {
	for i := range uint32(44) {
		f.Add(uint8(i), i*i*i*13, i*1000, i*7777, i*5)
		f.Add(uint8(i), i, uint32(0), i, uint32(1))
	}
	f.Fuzz(func(t *testing.T, shape uint8, size, from, length, down uint32) {
		size %= 1 << 20
		r := newRecord(t, model.SchemeOf(2+int(shape%11), 1+int(shape%4)), int(size))
		from, r.down = from%(size+1), set(down%(1<<r.scheme.Fragments()))
		err := r.read(t, int(from), int(from+min(length, size-from)))
		if bits.OnesCount32(uint32(r.down)) <= r.scheme.Parity() {
			require.NoError(t, err)
		}
	})
}

func TestSplit_NeitherCopiesNorChecksumsTheBodyAgain(t *testing.T) {
	const stripeBytes = 4 * BlockBytes
	for _, c := range []struct{ size, copied, read int }{
		// The parity and the two blocks of the sample are read.
		{size: 8 * stripeBytes, read: 16*BlockBytes + 2*BlockBytes},
		// The last stripe has blocks of 3 bytes, of which the fourth has 1 and is padded. This sample is that stripe.
		{size: 10, copied: 3, read: 4*3 + 2*3 + 2*3},
	} {
		r := newRecord(t, fourTwo, c.size)
		known := checksum.AppendBlocks(nil, r.body)
		before := checksum.TotalBytes()
		fragments, _, err := Split(fourTwo, r.body, known, r.fragments[4:])
		require.NoError(t, err)
		require.EqualValues(t, c.read, checksum.TotalBytes()-before)

		for i := range r.body { // only a copy keeps the old bytes
			r.body[i] = ^r.body[i]
		}
		copied := 0
		for i, fragment := range fragments[:4] {
			for stripe, block := range fragment {
				if block[0] == r.fragments[i][stripe*BlockBytes] {
					copied += len(block)
				}
			}
		}
		require.Equal(t, c.copied, copied)
	}
}

func TestSplit_KnownChecksumsGiveTheSameHeader(t *testing.T) {
	for _, s := range []model.Scheme{fourTwo, model.SchemeOf(3, 2)} {
		for _, size := range []int{0, 1, BlockBytes, 3*BlockBytes - 1, 4*BlockBytes - 1, 13*BlockBytes + 7, 1 << 20} {
			r := newRecord(t, s, size)
			body := slices.Clone(r.body)
			_, sums, err := Split(s, body, checksum.AppendBlocks(nil, body), r.fragments[s.Data():])
			require.NoError(t, err)
			require.Equal(t, r.sums, sums, "%s, %d bytes", s, size)
			var want []byte
			for _, fragment := range r.fragments {
				want = checksum.AppendBlocks(want, fragment)
			}
			require.True(t, slices.Equal(want, sums.Blocks))
			require.True(t, slices.Equal(r.body, body))
		}
	}
}
