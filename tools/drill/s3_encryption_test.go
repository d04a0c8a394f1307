package drill

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestS3_OnlyTheCustomersKeyReadsItsObjects(t *testing.T) {
	const secret, ordinary = "<customer's content>", "<unencrypted content>"
	dir := t.TempDir()
	node := start(t, dir, "--log-level", "debug")
	c := s3Client(node.endpoint())
	node.must(t, "PUT", "/files/box/plain", ordinary)
	raw := random(32)
	sum := md5.Sum(raw)
	key, keyMD5 := base64.StdEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(sum[:])

	for _, repeats := range []int{0, 1, 500_000} {
		content, name := strings.Repeat(secret, repeats), fmt.Sprint(repeats)
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: new("box"), Key: new("a"), Body: strings.NewReader(content),
			SSECustomerAlgorithm: new("AES256"), SSECustomerKey: &key, SSECustomerKeyMD5: &keyMD5,
		})
		require.NoError(t, err)
		for _, call := range [][3]string{
			{"GET", "/files/box/a"},
			{"POST", "/copy", `{"from":"/box/a","to":"/box/b"}`},
			{"POST", "/retier", `{"path":"/box/a","tier":3}`},
			{"POST", "/releases", `{"directory":"/box/","name":"v1"}`},
		} {
			if call[0] == "GET" && content == "" {
				continue // it shows only the size and the metadata, which are not encrypted
			}
			status, body, err := node.do(call[0], call[1], []byte(call[2]))
			require.NoError(t, err)
			assert.Equal(t, 4, status/100, "%s of %d bytes", call, len(content))
			assert.Contains(t, string(body), "SSE-C", call)
		}
		node.must(t, "POST", "/move", `{"from":"/box/a","to":"/moved/`+name+`"}`)
		got, err := c.GetObject(t.Context(), &s3.GetObjectInput{
			Bucket: new("moved"), Key: &name,
			SSECustomerAlgorithm: new("AES256"), SSECustomerKey: &key, SSECustomerKeyMD5: &keyMD5,
		})
		require.NoError(t, err)
		body, err := io.ReadAll(got.Body)
		require.NoError(t, err)
		assert.True(t, string(body) == content, "%d bytes", len(content))
	}

	node.kill()
	written := node.logs.String()
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		written += string(text)
		return err
	}))
	for _, text := range []string{ordinary, secret, string(raw), hex.EncodeToString(raw), key, keyMD5} {
		assert.Equal(t, text == ordinary, strings.Contains(written, text), "%q on disk or in the log", text)
	}
}
