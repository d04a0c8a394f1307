package codec

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

var (
	key   = model.Key{ID: 7, Secret: &[32]byte{1, 2, 3}}
	modes = map[string]Options{"compress": {Compress: true}, "encrypt": {Key: key}, "both": {Compress: true, Key: key}}
)

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// weights returns normally distributed bf16 numbers.
func weights(n int) (b []byte) {
	for r := rand.New(rand.NewPCG(1, 2)); len(b) < n; {
		b = le.AppendUint16(b, uint16(math.Float32bits(float32(r.NormFloat64()/50))>>16))
	}
	return b[:n]
}

func lines(n int) (b []byte) {
	for len(b) < n {
		b = fmt.Appendf(b, `{"id": %d, "role": "user", "text": "hello"}`+"\n", len(b))
	}
	return b[:n]
}

// counters returns numbers with a random, a skewed and two constant planes.
func counters(n int) []byte {
	b := noise(n)
	for i := range b {
		b[i] &= [...]byte{0xff, 0x03, 0, 0x80}[i%4]
	}
	return b
}

func encode(t testing.TB, content []byte, o Options) ([]byte, model.Encoding) {
	body, e, err := Encode(bytes.Clone(content), o)
	require.NoError(t, err)
	return body, e
}

func TestEncode_WorksInPlaceAndDecodesToTheContent(t *testing.T) {
	const n = 3*BlockBytes + 1057
	mixed := slices.Concat(noise(BlockBytes), lines(BlockBytes), noise(BlockBytes), weights(BlockBytes))
	for _, source := range [][]byte{noise(n), weights(n), lines(n), counters(n), make([]byte, n), mixed} {
		for _, size := range []int{0, 1, 1023, 1024, 4099, BlockBytes - 1, BlockBytes, BlockBytes + 1, n} {
			for mode, o := range modes {
				buf := append(make([]byte, 0, Bound(size)), source[:size]...)
				body, e, err := Encode(buf, o)
				require.NoError(t, err)
				require.Same(t, &buf[:1][0], &body[:1][0])
				got, err := Decode([]byte{9}, body, e, key.Secret)
				require.NoError(t, err)
				require.True(t, bytes.Equal(source[:size], got[1:]), "%s, %d bytes", mode, size)
			}
		}
	}
	assert.LessOrEqual(t, Bound(model.MaxExtentBytes), model.MaxBodyBytes)
}

func TestEncode_CompressesWhatItCan(t *testing.T) {
	const n = 2 * BlockBytes
	for name, c := range map[string]struct {
		content []byte
		percent int // at most; 100: it stays plain
	}{
		"bf16":                  {weights(n), 68},
		"bf16 at an odd offset": {weights(n)[1:], 70},
		"counters":              {counters(n), 36},
		"text":                  {lines(n), 20},
		"zeros":                 {make([]byte, n), 1},
		"noise":                 {noise(n), 100},
		"a small record":        {lines(1000), 100},

		"a gain below the preamble's length": {append(noise(model.MaxExtentBytes-BlockBytes), weights(1100)...), 100},
	} {
		body, e := encode(t, c.content, modes["compress"])
		assert.LessOrEqual(t, len(body), len(c.content)*c.percent/100, name)
		assert.Equal(t, c.percent == 100, e == model.Encoding{}, name)
	}
	for block := range slices.Chunk(noise(32*BlockBytes), BlockBytes) {
		assert.Zero(t, sample(block), "no codec is tried on noise")
	}
}

func TestRestores_NoticesAWellFormedBlockWithOtherContent(t *testing.T) {
	w, block := new(workspace), weights(4096)
	codec, packed := w.compress(block, len(block))
	require.True(t, w.restores(codec, packed, block))
	packed[10]++
	assert.False(t, w.restores(codec, packed, block))
}

func TestEncode_EncryptsAsDocumented(t *testing.T) {
	content, salt := lines(BlockBytes+2), noise(saltBytes)
	preamble := slices.Concat([]byte{1, 2, 0, 1, 0}, salt, []byte{0, 0xff, 0xff, 0, 1, 0})
	derived, _ := hkdf.Key(sha256.New, key.Secret[:], salt, "tiercel record", 32)
	block, _ := aes.NewCipher(derived)
	gcm, _ := cipher.NewGCM(block)
	want := gcm.Seal(bytes.Clone(preamble), make([]byte, 12), content[:BlockBytes], preamble)
	want = gcm.Seal(want, []byte{1, 11: 0}, content[BlockBytes:], preamble)
	got, _ := encode(t, content, Options{Key: key, Salts: bytes.NewReader(salt)})
	assert.True(t, bytes.Equal(want, got))

	first, _ := encode(t, content[:32], modes["encrypt"])
	second, _ := encode(t, content[:32], modes["encrypt"])
	assert.NotEqual(t, first, second, "each encoding has its own salt")
	_, _, err := Encode(content, Options{Key: key, Salts: bytes.NewReader(nil)})
	assert.Error(t, err)
}

func TestDecode_RejectsOtherKeysAndEveryChangedByte(t *testing.T) {
	body, e := encode(t, lines(2000), modes["both"])
	for _, secret := range []*[32]byte{nil, {4}} {
		_, err := Decode(nil, body, e, secret)
		assert.Same(t, ErrKey, err)
	}
	for i := range body {
		body[i] ^= 3
		b, err := Open(body, e, len(body), key.Secret)
		if err == nil {
			err = b.DecodeBlock(make([]byte, BlockBytes), body[b.Offset(0):], 0)
		}
		require.Error(t, err, "byte %d", i)
		body[i] ^= 3
	}
}

// golden lists the bodies in testdata. Stored records look like them, so they never change within a format.
var golden = map[string]struct {
	content []byte
	key     model.KeyID
}{
	"tensor":    {counters(2055), 0},
	"text":      {lines(2055), 0},
	"encrypted": {append(make([]byte, BlockBytes), noise(100)...), key.ID},
}

func TestDecode_ReadsGoldenBodies(t *testing.T) {
	for name, g := range golden {
		body, err := os.ReadFile("testdata/" + name + ".body")
		require.NoError(t, err)
		e := model.Encoding{ContentBytes: uint32(len(g.content)), Key: g.key}
		e.CRC = crc32.Checksum(g.content, crc32.MakeTable(crc32.Castagnoli))
		got, err := Decode(nil, body, e, key.Secret)
		require.NoError(t, err, name)
		assert.True(t, bytes.Equal(g.content, got), name)
	}
}

func FuzzDecode(f *testing.F) {
	for _, content := range [][]byte{counters(1030), weights(4000), lines(1030), make([]byte, BlockBytes+1)} {
		body, e := encode(f, content, modes["compress"])
		f.Add(body, e.ContentBytes, false)
	}
	w, dst := new(workspace), make([]byte, BlockBytes+1)
	f.Fuzz(func(t *testing.T, body []byte, size uint32, encrypted bool) {
		e := model.Encoding{ContentBytes: size}
		if encrypted {
			e.Key = key.ID
		}
		_, _ = Decode(nil, body, e, key.Secret)
		for _, codec := range []blockCodec{tensor, text} { // few mutations pass the table's checks
			n := size % BlockBytes
			dst[n] = 0x5a
			w.decompress(codec, dst[:n], body[min(len(body), fixedBytes+entryBytes):])
			require.EqualValues(t, 0x5a, dst[n], "the decoder wrote beyond the block")
		}
	})
}

func FuzzEncode(f *testing.F) {
	f.Add(weights(1500), uint8(1))
	f.Add(lines(700), uint8(100))
	f.Fuzz(func(t *testing.T, piece []byte, times uint8) {
		content := bytes.Repeat(piece[:min(len(piece), 4096)], int(times))
		body, e := encode(t, content, modes["both"])
		got, err := Decode(nil, body, e, key.Secret)
		require.NoError(t, err)
		require.True(t, bytes.Equal(content, got))
	})
}

// BenchmarkCodec also measures the file that TIERCEL_WEIGHTS names.
func BenchmarkCodec(b *testing.B) {
	const n = model.MaxExtentBytes
	inputs := map[string][]byte{"noise": noise(n), "small": noise(4096), "text": lines(n), "weights": weights(n)}
	if file, err := os.ReadFile(os.Getenv("TIERCEL_WEIGHTS")); err == nil {
		inputs["weights"] = file[:min(n, len(file))]
	}
	buf := make([]byte, 0, Bound(n))
	for name, content := range inputs {
		for mode, o := range modes {
			body, e := encode(b, content, o)
			b.Run(name+"/"+mode+"/copy and encode", func(b *testing.B) {
				for b.SetBytes(int64(len(content))); b.Loop(); {
					_, _, _ = Encode(append(buf, content...), o)
				}
				b.ReportMetric(100*float64(len(body))/float64(len(content)), "%")
			})
			b.Run(name+"/"+mode+"/decode", func(b *testing.B) {
				for b.SetBytes(int64(len(content))); b.Loop(); {
					_, _ = Decode(buf, body, e, key.Secret)
				}
			})
		}
	}
}
