package drill

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

func TestS3_TheLongestKeysAreFilesLikeOthers(t *testing.T) {
	cluster, addresses := s3Cluster(t, 1)
	c, n, ctx := s3Client(addresses[0]), cluster.Nodes[0], t.Context()
	bucket := strings.Repeat("b", 63)
	stem := strings.Repeat(strings.Repeat("ä", 50)+"/", 10) + strings.Repeat("k", 13) // 1,023 bytes
	dir, key, copied, composed := stem+"/", stem+"1", stem+"2", stem+"3"
	put := func(key, body string) error {
		_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(body)})
		return err
	}
	list := func(prefix string) (keys []string) {
		in := &s3.ListObjectsV2Input{Bucket: &bucket, Prefix: &prefix, MaxKeys: new(int32(1))}
		pages := s3.NewListObjectsV2Paginator(c, in)
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			require.NoError(t, err)
			for _, o := range page.Contents {
				keys = append(keys, *o.Key)
			}
		}
		return keys
	}
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	require.NoError(t, put(dir, ""))
	require.NoError(t, put(key, "content"))
	_, err = c.CopyObject(ctx, &s3.CopyObjectInput{
		Bucket: &bucket, Key: &copied, CopySource: new(bucket + "/" + strings.ReplaceAll(key, "ä", "%C3%A4")),
	})
	require.NoError(t, err)
	putInOnePart(t, c, bucket, composed, "content")
	assert.Equal(t, []string{dir, key, copied, composed}, list(stem))
	assert.ErrorContains(t, put(key+"x", ""), "KeyTooLongError")
	assert.ErrorContains(t, put(key+"/", ""), "KeyTooLongError")

	// The file that represents a directory has no separate key.
	require.NoError(t, put("d/", ""))
	assert.ErrorContains(t, put("d/.s3-directory", "x"), "are reserved")
	_, err = c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: new("d/.s3-directory")})
	assert.ErrorContains(t, err, "NoSuchKey")
	_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: new("d/.s3-directory")})
	require.NoError(t, err)
	assert.Equal(t, []string{"d/"}, list("d"))
	assert.Empty(t, list("d/."))

	n.Kill()
	out, err := runVerb(t, "fsck", "--data-dir", n.Dir())
	require.NoError(t, err, out)
	require.NoError(t, n.Start())
	require.NoError(t, n.WaitReady(procs.Timeout))
	assert.Equal(t, "content", string(read(t, c, bucket, composed)))

	requireUsableOverHTTP(t, n, "/"+bucket+"/", stem)
	assert.Empty(t, list(""))
}

func putInOnePart(t *testing.T, c *s3.Client, bucket, key, body string) {
	upload, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err)
	part, err := c.UploadPart(t.Context(), &s3.UploadPartInput{
		Bucket: &bucket, Key: &key, UploadId: upload.UploadId, PartNumber: new(int32(1)), Body: strings.NewReader(body),
	})
	require.NoError(t, err)
	parts := []types.CompletedPart{{PartNumber: new(int32(1)), ETag: part.ETag}}
	_, err = c.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{
		Bucket: &bucket, Key: &key, UploadId: upload.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	})
	require.NoError(t, err)
}

// requireUsableOverHTTP lists, fetches, copies and moves the files of the test above, and removes the rest.
func requireUsableOverHTTP(t *testing.T, n *procs.Node, root, stem string) {
	path, local := root+stem, t.TempDir()
	listing := "/files?limit=1&prefix=" + strings.ReplaceAll(path, "ä", "%C3%A4")
	_, body := request(t, n, http.MethodGet, listing, "")
	var page struct {
		Next string `json:"next_cursor"`
	}
	require.NoError(t, json.Unmarshal(body, &page))
	_, body = request(t, n, http.MethodGet, listing+"&cursor="+page.Next, "")
	assert.Contains(t, string(body), path+"1")
	for _, method := range []string{http.MethodPut, http.MethodGet, http.MethodDelete} {
		status, _ := request(t, n, method, "/files"+path+"4", "")
		assert.Equal(t, http.StatusBadRequest, status, "%s of a new long path", method)
	}
	for _, args := range [][]string{
		{"get", root, local}, {"get", path + "1", filepath.Join(local, "one")}, {"ls", path + "/"},
		{"cp", path + "1", "/short/1"}, {"mv", path + "2", "/short/2"}, {"rm", path + "1"}, {"rm", "-r", root},
	} {
		out, err := runOn(n, args...)
		require.NoError(t, err, "%s: %s", args[0], out)
	}
	for _, name := range []string{"one", stem + "1", stem + "2", stem + "3"} {
		content, err := os.ReadFile(filepath.Join(local, name))
		require.NoError(t, err)
		assert.Equal(t, "content", string(content))
	}
}
