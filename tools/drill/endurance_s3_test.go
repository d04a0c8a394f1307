//go:build endurance

package drill

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/tools/procs"
)

func interrupted(cause any) error { return model.Errorf(model.CodeUnavailable, "request", "%v", cause) }

// Do sends a request of S3 or the hub. A broken connection, a stale read, an unknown outcome and a status that asks
// for a retry become transient errors. Any other internal error fails the drill.
func (s *secureCluster) Do(req *http.Request) (*http.Response, error) {
	resp, err := s.web.Do(req)
	if err != nil {
		return nil, interrupted(err)
	}
	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	unknown := resp.StatusCode == s3err.OutcomeUnknown.Status &&
		bytes.Contains(body, []byte(s3err.OutcomeUnknown.Message))
	if err != nil || unknown || resp.Header.Get("X-Storage-Consistency") == "unchecked" ||
		slices.Contains([]int{429, 503, 504}, resp.StatusCode) {
		return nil, interrupted([]any{resp.Status, err, string(body[:min(len(body), 300)])})
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// get returns the body of a response, or nil for 404.
func (s *secureCluster) get(url, token string) ([]byte, error) {
	req, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, url, nil) // the URL is valid
	bear(req, token)
	resp, err := s.Do(req)
	if err != nil || resp.StatusCode == http.StatusNotFound {
		return nil, err
	}
	body, _ := io.ReadAll(resp.Body) // it is in memory
	if resp.StatusCode != http.StatusOK {
		return nil, errors.New(resp.Status + ": " + string(body))
	}
	return body, nil
}

func (v *visit) hub(path string) (digest, error) {
	n := v.east.nodes[v.random.IntN(len(v.east.nodes))]
	body, err := v.east.get(n.url()+"/hub/org/llm/resolve/main/"+strings.TrimPrefix(path, v.prefix), v.owners[""].Token)
	if body == nil {
		return digest{}, err
	}
	return sha256.Sum256(body), nil
}

// object returns a client of a random node. It does not retry, because S3 has no idempotency keys.
func (v *visit) object(path string) (c *s3.Client, bucket, key *string) {
	names, owner := strings.SplitN(path, "/", 3), v.owners[""]
	return s3.New(s3Client(s3Endpoint{Access: procs.NewAccess("", nil)}).Options(), func(o *s3.Options) {
		o.BaseEndpoint = new("https://" + v.east.nodes[v.random.IntN(len(v.east.nodes))].s3)
		o.Credentials = credentials.NewStaticCredentialsProvider(owner.AccessKey, owner.SecretKey, "")
		o.HTTPClient, o.Retryer = v.east, aws.NopRetryer{}
	}), &names[1], &names[2]
}

func (v *visit) getObject(path string) (digest, error) {
	c, bucket, key := v.object(path)
	got, err := c.GetObject(v.t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: key})
	if _, absent := errors.AsType[*types.NoSuchKey](err); absent {
		return digest{}, nil
	}
	if err != nil {
		return digest{}, err
	}
	body, err := io.ReadAll(got.Body)
	return sha256.Sum256(body), err
}

// putObject sends content of more than 5 MiB in parts.
func (v *visit) putObject() error {
	return v.replace(func(path string, body []byte) error {
		ctx, parts := v.t.Context(), &types.CompletedMultipartUpload{}
		c, bucket, key := v.object(path)
		if len(body) <= 5*mib {
			_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: key, Body: bytes.NewReader(body)})
			return err
		}
		u, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: bucket, Key: key})
		if err != nil {
			return err
		}
		for chunk := range slices.Chunk(body, 5*mib) {
			number := new(int32(len(parts.Parts) + 1))
			part, err := c.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: bucket, Key: key, UploadId: u.UploadId, PartNumber: number, Body: bytes.NewReader(chunk),
			})
			if err != nil {
				return err
			}
			parts.Parts = append(parts.Parts, types.CompletedPart{PartNumber: number, ETag: part.ETag})
		}
		_, err = c.CompleteMultipartUpload(ctx,
			&s3.CompleteMultipartUploadInput{Bucket: bucket, Key: key, UploadId: u.UploadId, MultipartUpload: parts})
		return err
	})
}
