package s3

import (
	"bufio"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttputil"

	"tiercel/cluster/model"
)

// nobody has a key.
type nobody struct{}

func (nobody) Key(string, time.Time) (string, *model.Principal, error) {
	return "", nil, model.Errorf(model.CodeUnauthenticated, "authenticate", "unknown")
}

// The library reads some bodies into memory before it knows who sends them.
func TestOnlyTheContentOfObjectsMayBeLarge(t *testing.T) {
	handler, err := New(Config{Keys: nobody{}, Log: slog.New(slog.DiscardHandler), Domain: "s3.example"})
	require.NoError(t, err)
	server := &fasthttp.Server{
		Handler: handler, StreamRequestBody: true, MaxRequestBodySize: math.MaxInt, DisablePreParseMultipartForm: true,
	}
	ln := fasthttputil.NewInmemoryListener()
	go func() { _ = server.Serve(ln) }() // ends with ln
	t.Cleanup(func() { _ = ln.Close() })
	const form = "Content-Type: multipart/form-data; boundary=x\r\n"
	now := time.Now().UTC()
	unsigned := fmt.Sprintf("X-Amz-Date: %s\r\nAuthorization: "+
		"AWS4-HMAC-SHA256 Credential=unknown/%s/us-east-1/s3/aws4_request,SignedHeaders=host,Signature=0\r\n",
		now.Format("20060102T150405Z"), now.Format("20060102"))
	for _, c := range []struct {
		line, host, headers, refusal string
	}{
		{"PUT /%zz", "node", "", "InvalidURI"},
		{"POST /bucket", "node", form, "EntityTooLarge"},
		{"POST /bucket?delete", "node", "", "EntityTooLarge"},
		{"POST /bucket/key?uploadId=1", "node", "", "EntityTooLarge"},
		{"PUT /bucket//", "node", "", "InvalidArgument"},
		{"PUT /bucket/key?tagging", "node", "", "EntityTooLarge"},
		{"PUT /bucket/copy", "node", "X-Amz-Copy-Source: bucket/other\r\n", "EntityTooLarge"},
		{"PUT /", "bucket.s3.example", "", "EntityTooLarge"},
		{"PUT /bucket/key", "node", unsigned, "InvalidAccessKeyId"},
		{"PUT /bucket/dir%2Fkey?partNumber=1&uploadId=1", "node", unsigned, "InvalidAccessKeyId"},
		{"PUT /key", "bucket.s3.example", unsigned, "InvalidAccessKeyId"},
	} {
		t.Run(c.line, func(t *testing.T) {
			conn, err := ln.Dial()
			require.NoError(t, err)
			defer conn.Close()
			const size = 64 << 20
			go func() {
				_, err := fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %d\r\n\r\n--x\r\n"+
					"Content-Disposition: form-data; name=\"a\"\r\n\r\n", c.line, c.host, c.headers, size)
				for sent, piece := 0, make([]byte, 1<<16); err == nil && sent < size/2; sent += len(piece) {
					_, err = conn.Write(piece)
				}
			}()
			require.NoError(t, conn.SetReadDeadline(time.Now().Add(10*time.Second)))
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			require.NoError(t, err, "it waits for the rest of the body")
			body := make([]byte, 1000)
			n, _ := response.Body.Read(body) // what there is
			assert.Contains(t, string(body[:n]), c.refusal)
		})
	}
}
