package drill

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sdk returns a client that sends and verifies checksums, as one with the default configuration does. Each request
// passes through inspect after it was signed.
func (e s3Endpoint) sdk(inspect ...func(*http.Request)) *s3.Client {
	transport := &http.Transport{TLSClientConfig: e.TLS, DisableCompression: true}
	return s3.New(s3Client(e).Options(), func(o *s3.Options) {
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenSupported
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenSupported
		o.HTTPClient = smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
			for _, f := range inspect {
				f(r)
			}
			return transport.RoundTrip(r)
		})
	})
}

func TestS3_TheGoSDKGetsWhatItExpects(t *testing.T) {
	for scheme, e := range s3Nodes(t) {
		bucket := new("models")
		_, err := e.sdk().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: bucket})
		require.NoError(t, err)
		t.Run(scheme+"/encodings", func(t *testing.T) { gzipIsStoredAndAWSChunkedIsNot(t, e, bucket) })
		t.Run(scheme+"/damage", func(t *testing.T) { aDamagedBodyIsNotStored(t, e, bucket) })
		t.Run(scheme+"/parts", func(t *testing.T) { partsOfDifferentSizesAreFoundAgain(t, e.sdk(), bucket) })
		t.Run(scheme+"/form", func(t *testing.T) { aFormStoresItsFileAndNothingBehindIt(t, e, bucket) })
		t.Run(scheme+"/uploads", func(t *testing.T) { pagesOfUploadsLoseNone(t, e.sdk(), bucket) })
	}
}

func gzipIsStoredAndAWSChunkedIsNot(t *testing.T, e s3Endpoint, bucket *string) {
	c := e.sdk(func(r *http.Request) {
		if r.Method == http.MethodPut && e.TLS != nil {
			require.Contains(t, r.Header.Values("Content-Encoding"), "aws-chunked")
			require.NotEmpty(t, r.Header.Get("X-Amz-Trailer"))
		}
	})
	for encoding, body := range map[*string][]byte{nil: random(100), new("gzip"): random(3<<20 + 1)} {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{
			Bucket: bucket, Key: new("a"), Body: bytes.NewReader(body), ContentEncoding: encoding,
			StorageClass: types.StorageClassReducedRedundancy,
		})
		require.NoError(t, err)
		head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{
			Bucket: bucket, Key: new("a"), ChecksumMode: types.ChecksumModeEnabled,
		})
		require.NoError(t, err)
		assert.Equal(t, encoding, head.ContentEncoding, "the stored encoding")
		assert.Equal(t, types.StorageClassReducedRedundancy, head.StorageClass)
		assert.Equal(t, fmt.Sprintf(`"%x"`, md5.Sum(body)), *head.ETag)
		assert.NotNil(t, head.ChecksumCRC32)
		assert.True(t, bytes.Equal(body, read(t, c, *bucket, "a")))
	}
}

// Checksums are judged at the end of a body. Some of these sizes fill a buffer of the server exactly.
func aDamagedBodyIsNotStored(t *testing.T, e s3Endpoint, bucket *string) {
	damaging := e.sdk(func(r *http.Request) {
		body, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		body[50] ^= 1
		r.Body = io.NopCloser(bytes.NewReader(body))
	})
	for _, size := range []int{100, 4 << 10, 64 << 10, 1 << 20, 8 << 20} {
		in := &s3.PutObjectInput{Bucket: bucket, Key: new("damaged"), Body: bytes.NewReader(random(size))}
		_, err := damaging.PutObject(t.Context(), in)
		require.Regexp(t, "BadDigest|XAmzContentSHA256Mismatch", err, "%d bytes", size)
	}
	_, err := e.sdk().HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: bucket, Key: new("damaged")})
	require.ErrorContains(t, err, "NotFound")
}

func aFormStoresItsFileAndNothingBehindIt(t *testing.T, e s3Endpoint, bucket *string) {
	c := e.sdk()
	form, err := s3.NewPresignClient(c).PresignPostObject(t.Context(),
		&s3.PutObjectInput{Bucket: bucket, Key: new("f")})
	require.NoError(t, err)
	for _, content := range [][]byte{nil, random(10), random(9 << 20)} {
		var body bytes.Buffer
		w := multipart.NewWriter(&body)
		for name, value := range form.Values {
			w.WriteField(name, value)
		}
		file, _ := w.CreateFormFile("file", "f")
		file.Write(content)
		w.WriteField("submit", "Upload")
		w.Close()
		response, err := e.Anonymous().Post(e.url()+"/"+*bucket, w.FormDataContentType(), &body)
		require.NoError(t, err)
		require.Equal(t, http.StatusNoContent, response.StatusCode)
		require.True(t, bytes.Equal(content, read(t, c, *bucket, "f")), "%d bytes", len(content))
	}
}

func partsOfDifferentSizesAreFoundAgain(t *testing.T, c *s3.Client, bucket *string) {
	ctx, key, bodies := t.Context(), new("parts"), [][]byte{random(5 << 20), random(9<<20 + 1), random(7)}
	upload, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket: bucket, Key: key, ChecksumAlgorithm: types.ChecksumAlgorithmCrc32,
		StorageClass: types.StorageClassStandardIa,
	})
	require.NoError(t, err)
	for i, body := range bodies {
		_, err := c.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: bucket, Key: key, UploadId: upload.UploadId, PartNumber: new(int32(i + 1)),
			Body: bytes.NewReader(body),
		})
		require.NoError(t, err)
	}
	listed, err := c.ListParts(ctx, &s3.ListPartsInput{Bucket: bucket, Key: key, UploadId: upload.UploadId})
	require.NoError(t, err)
	all := &types.CompletedMultipartUpload{}
	for _, p := range listed.Parts {
		require.NotNil(t, p.ChecksumCRC32)
		part := types.CompletedPart{PartNumber: p.PartNumber, ETag: p.ETag, ChecksumCRC32: p.ChecksumCRC32}
		all.Parts = append(all.Parts, part)
	}
	_, err = c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: bucket, Key: key, UploadId: upload.UploadId, MultipartUpload: all,
	})
	require.NoError(t, err)
	for i, want := range bodies {
		part, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key, PartNumber: new(int32(i + 1))})
		require.NoError(t, err)
		got, err := io.ReadAll(part.Body)
		require.NoError(t, err)
		assert.True(t, bytes.Equal(want, got), "part %d", i+1)
		assert.Equal(t, types.StorageClassStandardIa, part.StorageClass)
	}
	page, err := c.GetObjectAttributes(ctx, &s3.GetObjectAttributesInput{
		Bucket: bucket, Key: key, PartNumberMarker: new("1"), MaxParts: new(int32(1)),
		ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesObjectParts},
	})
	require.NoError(t, err)
	second := listed.Parts[1]
	assert.Equal(t, &types.GetObjectAttributesParts{
		PartNumberMarker: new("1"), NextPartNumberMarker: new("2"), MaxParts: new(int32(1)), IsTruncated: new(true),
		TotalPartsCount: new(int32(3)),
		Parts: []types.ObjectPart{
			{PartNumber: second.PartNumber, Size: second.Size, ChecksumCRC32: second.ChecksumCRC32},
		},
	}, page.ObjectParts)
}

// A client that cleans up aborts the upload that is the marker of its next page.
func pagesOfUploadsLoseNone(t *testing.T, c *s3.Client, bucket *string) {
	for _, key := range []string{"a", "a", "a", "b/1", "b/2", "c/1", "d"} {
		_, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: bucket, Key: &key})
		require.NoError(t, err)
	}
	in := &s3.ListMultipartUploadsInput{Bucket: bucket, Delimiter: new("/"), MaxUploads: new(int32(1))}
	for _, want := range []string{"a", "a", "a", "b/", "c/", "d"} {
		page, err := c.ListMultipartUploads(t.Context(), in)
		require.NoError(t, err)
		var got []string
		for _, group := range page.CommonPrefixes {
			got = append(got, *group.Prefix)
		}
		for _, u := range page.Uploads {
			got = append(got, *u.Key)
			abort := &s3.AbortMultipartUploadInput{Bucket: bucket, Key: u.Key, UploadId: u.UploadId}
			_, err := c.AbortMultipartUpload(t.Context(), abort)
			require.NoError(t, err)
		}
		require.Equal(t, []string{want}, got)
		require.Equal(t, want != "d", *page.IsTruncated)
		in.KeyMarker, in.UploadIdMarker = page.NextKeyMarker, page.NextUploadIdMarker
	}
}
