package signature

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/s3/s3err"
)

const testTrailer = "x-amz-checksum-crc32:AAAAAA=="

var chunkModes = []string{unsignedWithTrailer, signedChunks, signedWithTrailer}

// encode returns chunks in the aws-chunked encoding.
func encode(mode string, chunks ...string) (body string) {
	previous := "seed"
	sign := func(kind, hashes string) string {
		previous = signV4(strings.Join([]string{algorithm + kind, testStamp, testScope, previous, hashes}, "\n"))
		return previous
	}
	for _, chunk := range append(chunks, "") {
		body += fmt.Sprintf("%x", len(chunk))
		if mode != unsignedWithTrailer {
			body += ";chunk-signature=" + sign("-PAYLOAD", emptyHash+"\n"+hashOf(chunk))
		}
		body += crlf
		if chunk != "" {
			body += chunk + crlf
		}
	}
	if mode != signedChunks {
		body += testTrailer + crlf
	}
	if mode == signedWithTrailer {
		body += "x-amz-trailer-signature:" + sign("-TRAILER", hashOf(testTrailer+"\n")) + crlf
	}
	return body + crlf
}

// store reads a payload as the store does: it stops after size bytes.
func store(mode string, size int, body io.Reader) (content, trailer string, err error) {
	var h fasthttp.RequestHeader
	h.SetContentLength(size)
	h.Set("X-Amz-Decoded-Content-Length", fmt.Sprint(size))
	if strings.HasSuffix(mode, "-TRAILER") {
		h.Set("X-Amz-Trailer", "X-Amz-Checksum-Crc32")
	}
	key := new(keyCache).get("secret", testScope)
	p, err := OpenPayload(body, &h, &Signed{key: key, timestamp: testStamp, seed: "seed", payloadHash: mode})
	if err != nil {
		return "", "", err
	}
	data := make([]byte, max(size, 0))
	if size > 0 {
		_, err = io.ReadFull(p, data)
	} else {
		data, err = io.ReadAll(p)
	}
	return string(data), p.TrailerValue(), err
}

func TestPayload_DecodesChunks(t *testing.T) {
	full := strings.Repeat("a", minChunkBytes)
	for _, mode := range chunkModes {
		for _, chunks := range [][]string{nil, {"x"}, {full, full, "tail"}} {
			want, body := strings.Join(chunks, ""), encode(mode, chunks...)
			minio := strings.Replace(body, testTrailer, testTrailer+"\n", 1)
			for _, in := range []io.Reader{
				iotest.OneByteReader(strings.NewReader(body)), iotest.DataErrReader(strings.NewReader(minio)),
			} {
				got, trailer, err := store(mode, len(want), in)
				if err != nil || got != want || (trailer == "AAAAAA==") == (mode == signedChunks) {
					t.Errorf("%s, %d chunks: %d bytes, trailer %q, %v", mode, len(chunks), len(got), trailer, err)
				}
			}
		}
	}
}

func TestPayload_EachTruncationAndEachChangeFails(t *testing.T) {
	for _, mode := range chunkModes {
		body := encode(mode, strings.Repeat("a", minChunkBytes), "tail")
		for i := range len(body) {
			if _, _, err := store(mode, minChunkBytes+4, strings.NewReader(body[:i])); err != s3err.IncompleteBody {
				t.Fatalf("%s cut at %d: %v", mode, i, err)
			}
			if mode == unsignedWithTrailer || (i > 200 && i < minChunkBytes) {
				continue
			}
			changed := body[:i] + string(body[i]^1) + body[i+1:]
			if _, _, err := store(mode, minChunkBytes+4, strings.NewReader(changed)); err == nil {
				t.Fatalf("%s changed at %d is accepted", mode, i)
			}
		}
	}
}

func TestPayload_Errors(t *testing.T) {
	for name, c := range map[string]struct {
		mode, body string
		size       int
		want       *s3err.Error
	}{
		"right hash":        {hashOf("abc"), "abc", 3, nil},
		"unknown length":    {hashOf("abc"), "abc", -1, nil},
		"wrong hash":        {hashOf("abd"), "abc", 3, errWrongHash},
		"wrong, no length":  {hashOf("abd"), "abc", -1, errWrongHash},
		"wrong and empty":   {hashOf("abd"), "", 0, errWrongHash},
		"short":             {unsignedPayload, "ab", 3, s3err.IncompleteBody},
		"fewer than stated": {signedChunks, encode(signedChunks, "abc"), 4, errWrongLength},
		"more than stated":  {signedChunks, encode(signedChunks, "abc"), 2, errWrongLength},
		"bytes at the end":  {signedChunks, encode(signedChunks, "abc") + "x", 3, errWrongLength},
		"small chunk":       {signedChunks, encode(signedChunks, "a", "b"), 2, errSmallChunk},
		"no trailer":        {unsignedWithTrailer, "1\r\na\r\n0\r\n\r\n", 1, errTrailer},
		"another trailer":   {unsignedWithTrailer, "1\r\na\r\n0\r\nx:y\r\n\r\n", 1, errTrailer},
	} {
		_, _, err := store(c.mode, c.size, strings.NewReader(c.body))
		if (err == nil) != (c.want == nil) || (err != nil && err.Error() != c.want.Error()) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestPayload_BoundsLinesAndPassesErrorsOfTheBody(t *testing.T) {
	long := strings.NewReader("1\r\na\r\n0\r\n" + strings.Repeat("a", 1<<20))
	if _, _, err := store(unsignedWithTrailer, 1, long); err == nil || long.Size()-int64(long.Len()) > 2*maxLineBytes {
		t.Errorf("an endless trailer: %v, %d bytes unread", err, long.Len())
	}
	broken := errors.New("broken")
	for mode, body := range map[string]string{unsignedPayload: "a", signedChunks: encode(signedChunks, "a")} {
		in := io.MultiReader(strings.NewReader(body), iotest.ErrReader(broken))
		if _, _, err := store(mode, 1, in); err != broken {
			t.Errorf("%s: got %v", mode, err)
		}
	}
}

// FuzzChunks checks that signed chunks yield no content other than the signed one.
func FuzzChunks(f *testing.F) {
	for i, mode := range chunkModes {
		f.Add(uint8(i), uint8(5), encode(mode, "hello"))
	}
	f.Fuzz(func(t *testing.T, kind, size uint8, body string) {
		mode := chunkModes[int(kind)%len(chunkModes)]
		got, _, err := store(mode, int(size), strings.NewReader(body))
		if (err == nil && mode != unsignedWithTrailer && got != "hello") ||
			(err != nil && s3err.From(err).Status >= 500) {
			t.Fatalf("got %q, %v", got, err)
		}
	})
}
