package httpapi

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

func TestDigests_AreVerifiedOrRefused(t *testing.T) {
	b64 := func(sum []byte) string { return base64.StdEncoding.EncodeToString(sum) }
	const text = "hello"
	sum5, sum256, sum512 := md5.Sum([]byte(text)), sha256.Sum256([]byte(text)), sha512.Sum512([]byte(text))
	right5, right256, right512 := b64(sum5[:]), b64(sum256[:]), b64(sum512[:])
	wrong5, wrong256 := b64(make([]byte, 16)), b64(make([]byte, 32))
	for header, stored := range map[string]bool{
		"Content-MD5: " + right5:                                           true,
		"Content-MD5: " + wrong5:                                           false,
		"Content-MD5: " + right256:                                         false,
		"Content-MD5: ":                                                    false,
		"Content-MD5: 5d41402abc4b2a76b9719d911017c592":                    false, // hexadecimal
		"Content-Digest: sha-256=:" + right256 + ":":                       true,
		"Content-Digest: sha-256=:" + wrong256 + ":":                       false,
		"Content-Digest: sha-512=:" + right512 + ":":                       true,
		"Content-Digest: sha-512=:" + right512 + ":, md5=:" + wrong5 + ":": false,
		"Content-Digest: unixsum=:AAA=:, sha-256=:" + right256 + ":":       true,
		"Content-Digest: unixsum=:AAA=:":                                   false, // nothing that can be verified
		"Content-Digest: sha-256=" + right256:                              false,
		"Content-Digest: ":                                                 false,
		"Repr-Digest: sha-256=:" + right256 + ":":                          true,
		"Repr-Digest: sha-256=:" + wrong256 + ":":                          false,
		"Digest: SHA-256=" + right256 + ",MD5=" + right5:                   true,
		"Digest: SHA-256=" + wrong256:                                      false,
		"Trailer: X-Note, Content-Digest":                                  false,
	} {
		for _, size := range []string{"declared", "chunked"} {
			t.Run(header+" "+size, func(t *testing.T) {
				w := overTCP(t, Config{})
				request := "PUT " + request.FilesPrefix + "a HTTP/1.1\r\nHost: h\r\n" + header + "\r\n"
				if size == "declared" {
					request += "Content-Length: 5\r\n\r\nhello"
				} else {
					request += "Transfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n"
				}
				_, br := w.send(request+"GET /healthz HTTP/1.1\r\nHost: h\r\n\r\n", false)
				r := readReply(t, br, "PUT")
				if stored {
					assert.Equal(t, 201, r.status, "%s", r.body)
				} else {
					wantError(t, r, 400, "invalid_argument")
				}
				assert.Len(t, w.gw.puts, map[bool]int{true: 1}[stored])
				if !r.last { // what is refused before its chunks were read ends the connection
					assert.Equal(t, 200, readReply(t, br, "GET").status, "the connection stays usable")
				}
			})
		}
	}
	w := inMemory(t, Config{})
	wantError(t, w.do("PUT", fileURL+"/a", nil, "Content-MD5: "+right5), 400, "invalid_argument")
	assert.Equal(t, 201, w.do("PUT", fileURL+"/a", nil, "Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==").status, "of nothing")
	wantError(t, w.do("POST", "http://tiercel/api/v1/storage/move", strings.NewReader(`{"from":"/a","to":"/b"}`),
		"Content-MD5: "+right5), 400, "invalid_argument")
}

func TestKeptHeaders_ComeBackWithTheFile(t *testing.T) {
	w := inMemory(t, Config{})
	sent := map[string]string{
		"Cache-Control": "max-age=5, public", "Content-Disposition": `attachment; filename="ä.bin"`,
		"Content-Encoding": "gzip",
		"Content-Language": "de, en", "Expires": "0", "X-Meta-Cache-Control": "mine", "Content-Type": "text/plain",
	}
	var headers []string
	for name, value := range sent {
		headers = append(headers, name+": "+value)
	}
	tag := w.put("/a", []byte("hello"), headers...).header.Get("ETag")
	for name, r := range map[string]reply{
		"GET": w.get("/a"), "HEAD": w.do("HEAD", fileURL+"/a", nil), "a range": w.get("/a", "Range: bytes=0-1"),
		"304": w.get("/a", "If-None-Match: "+tag),
	} {
		for header, value := range sent {
			assert.Equal(t, []string{value}, r.header.Values(header), "%s: %s", name, header)
		}
	}
	w.put("/b", nil, "Content-Encoding: identity", "Cache-Control: no-store", "Cache-Control: private", "Expires: ")
	r := w.get("/b")
	assert.Empty(t, r.header.Values("Content-Encoding"))
	assert.Empty(t, r.header.Values("Expires"))
	assert.Equal(t, "no-store, private", r.header.Get("Cache-Control"))
}

func TestWrites_HoldToIfUnmodifiedSince(t *testing.T) {
	w := inMemory(t, Config{})
	stamp := w.gw.now.Truncate(time.Second)
	since := func(d time.Duration) string { return "If-Unmodified-Since: " + stamp.Add(d).Format(http.TimeFormat) }
	put := func(headers ...string) int {
		return w.do("PUT", fileURL+"/a", strings.NewReader("x"), headers...).status
	}
	assert.Equal(t, 201, put(since(-time.Hour)), "there is nothing that could be newer")
	tag := "If-Match: " + w.get("/a").header.Get("ETag")
	assert.Equal(t, 412, put(since(-time.Second)))
	assert.Equal(t, 200, put(since(-time.Second), tag), "If-Match decides alone")
	assert.Equal(t, 200, put(since(0)))
	assert.Equal(t, 200, put("If-Unmodified-Since: 0"), "no date")
	assert.Equal(t, 200, put("If-Modified-Since: "+stamp.Format(http.TimeFormat)), "about reads only")
	assert.Equal(t, 412, w.do("DELETE", fileURL+"/a", nil, since(-time.Second)).status)

	w.gw.onPut = func(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error) {
		w.gw.onPut = nil
		w.stored("/a", []byte("newer")) // by somebody else, after the date was looked at
		return w.gw.Put(ctx, req)
	}
	assert.Equal(t, 412, put(since(time.Hour)))
	assert.Equal(t, "newer", string(w.get("/a").body))
}

func TestPut_TheDefaultTypeOfFormsIsNotTheFilesType(t *testing.T) {
	w := inMemory(t, Config{})
	w.put("/untyped", []byte("a=b&c\r\n%20"))
	for _, sent := range []string{
		"application/x-www-form-urlencoded", "Application/X-WWW-Form-Urlencoded ; charset=UTF-8",
	} {
		w.put("/a", []byte("a=b&c\r\n%20"), "Content-Type: "+sent)
		got := w.get("/a")
		assert.Equal(t, "a=b&c\r\n%20", string(got.body), "stored as it was sent")
		assert.Equal(t, w.get("/untyped").header.Get("Content-Type"), got.header.Get("Content-Type"))
	}
	refused := wantError(t, w.do("PUT", fileURL+"/a", strings.NewReader("x"),
		"Content-Type: Multipart/Form-Data; boundary=x"), 400, "invalid_argument")
	assert.Contains(t, refused.Error.Message, "curl -T")
}
