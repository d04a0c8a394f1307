package sweep

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

func TestSweep_Publish(t *testing.T) {
	old, next := files{"a": "old", "gone": "old"}, files{"a": "new", "dir/b": "new"}
	sweep(t, operation{
		prepare: withRelease(old, false), want: published(next, old),
		do: func(r *run) error { return r.publish("second", next, tiercel.PutOptions{}) },
	})
}

func TestSweep_Copy(t *testing.T) {
	old := files{"from": "new", "to": "old"}
	want := state{Plain: old.with(files{"to": "new"})}
	t.Run("that shares records", func(t *testing.T) {
		sweep(t, operation{prepare: withFiles(old), want: want, do: func(r *run) error {
			return r.client.Copy(r.ctx, r.dir+"from", r.dir+"to", 3, true)
		}})
	})
	t.Run("by S3", func(t *testing.T) {
		sweep(t, operation{prepare: withFiles(old), want: want, do: func(r *run) error {
			_, err := r.s3("PUT", "to", "", "X-Amz-Copy-Source", r.dir+"from")
			return err
		}})
	})
	t.Run("of a large file from another tier", func(t *testing.T) {
		large := content(1, 2<<20+1)
		sweep(t, operation{
			prepare: func(r *run) { // a move keeps the tier
				require.NoError(r.t, r.put("/cache/", files{"from": large}, tiercel.PutOptions{}))
				require.NoError(r.t, r.client.Move(r.ctx, "/cache/from", r.dir+"from", false))
			},
			do:   func(r *run) error { return r.client.Copy(r.ctx, r.dir+"from", r.dir+"to", 0, true) },
			want: state{Plain: files{"from": large, "to": large}},
		})
	})
}

func TestSweep_MultipartByREST(t *testing.T) {
	sweep(t, operation{
		prepare: withFiles(files{"a": "old"}), want: state{Plain: files{"a": "onetwo"}},
		do: func(r *run) error {
			u, err := r.client.BeginUpload(r.ctx, r.dir+"a", "key", tiercel.PutOptions{})
			if err != nil {
				return err
			}
			stored, _ := u.Stored()
			for i, part := range []string{"one", "two"}[stored:] {
				if err := u.PutPart(r.ctx, stored+i+1, tiercel.BytesSource([]byte(part))); err != nil {
					return err
				}
			}
			_, err = u.CompleteWithHash(r.ctx, 2, oidOf("onetwo"))
			return err
		},
	})
}

type s3Result struct {
	XMLName  xml.Name
	UploadID string `xml:"UploadId"`
	ETag     string
}

// s3 sends a request for a key of the directory. headers has names and values.
func (r *run) s3(method, key, body string, headers ...string) (result s3Result, _ error) {
	const payload = "UNSIGNED-PAYLOAD"
	req := r.request(method, "http://"+s3Host+r.dir+key, body)
	for pair := range slices.Chunk(append(headers, "X-Amz-Content-Sha256", payload), 2) {
		req.Header.Set(pair[0], pair[1])
	}
	signer := aws.Credentials{AccessKeyID: "key", SecretAccessKey: "key"}
	require.NoError(r.t, v4.NewSigner().SignHTTP(r.ctx, signer, req, payload, "s3", s3.Region, time.Now()))
	response, header, err := r.send(req)
	result.ETag = header.Get("ETag")
	if len(response) > 0 {
		require.NoError(r.t, xml.Unmarshal(response, &result))
		require.NotEqual(r.t, "Error", result.XMLName.Local, "%s", response)
	}
	return result, err
}

// The first part is sent but left out, because it is too small, and the second is copied. A retry after the parts
// repeats only the completion.
func TestSweep_MultipartByS3(t *testing.T) {
	old, completion := files{"a": "old", "from": "copied"}, ""
	sendParts := func(r *run) error {
		begun, err := r.s3("POST", "a?uploads", "")
		if err != nil {
			return err
		}
		upload := "a?uploadId=" + begun.UploadID
		if _, err := r.s3("PUT", upload+"&partNumber=1", "sent"); err != nil {
			return err
		}
		copied, err := r.s3("PUT", upload+"&partNumber=2", "", "X-Amz-Copy-Source", r.dir+"from")
		if err != nil {
			return err
		}
		r.resumed, completion = upload, "<Part><PartNumber>2</PartNumber><ETag>"+copied.ETag+"</ETag></Part>"
		return nil
	}
	sweep(t, operation{
		prepare: withFiles(old), want: state{Plain: old.with(files{"a": "copied"})},
		do: func(r *run) (err error) {
			if r.resumed == "" {
				err = sendParts(r)
			}
			if err == nil {
				_, err = r.s3("POST", r.resumed, "<CompleteMultipartUpload>"+completion+"</CompleteMultipartUpload>")
			}
			return err
		},
	})
}

// The source has a record for each word. The range cuts two of them, so the part is joined from three pieces.
func TestSweep_PartCopyThatSharesSomeRecords(t *testing.T) {
	old := files{"a": "old", "from": "onetwothree"}
	completion := ""
	prepare := func(r *run) {
		withFiles(files{"a": "old"})(r)
		u := &multipart.Upload{Store: r.edge, Tenant: model.DefaultTenant, Name: "source"}
		file := &messages.FileAttributes{Path: r.dir + "from", Tier: uint32(model.TierCritical)}
		_, err := u.Begin(r.ctx, multipart.Target{File: file})
		require.NoError(r.t, err)
		var parts multipart.Parts
		for i, word := range []string{"one", "two", "three"} {
			name := multipart.PartName(int32(i))
			row, err := u.PutPart(r.ctx, name, &model.PutRequest{Body: strings.NewReader(word), Size: int64(len(word))})
			require.NoError(r.t, err)
			parts = append(parts, &messages.ListedFile{Path: name, Row: row})
		}
		_, err = u.Join(r.ctx, multipart.FileOf(u.Row), parts)
		require.NoError(r.t, err)
	}
	copyPart := func(r *run) error {
		begun, err := r.s3("POST", "a?uploads", "")
		if err != nil {
			return err
		}
		upload := "a?uploadId=" + begun.UploadID
		copied, err := r.s3("PUT", upload+"&partNumber=1", "",
			"X-Amz-Copy-Source", r.dir+"from", "X-Amz-Copy-Source-Range", "bytes=1-7")
		if err == nil {
			r.resumed = upload
			completion = "<Part><PartNumber>1</PartNumber><ETag>" + copied.ETag + "</ETag></Part>"
		}
		return err
	}
	sweep(t, operation{
		prepare: prepare, want: state{Plain: old.with(files{"a": "netwoth"})},
		do: func(r *run) (err error) {
			if r.resumed == "" {
				err = copyPart(r)
			}
			if err == nil {
				_, err = r.s3("POST", r.resumed, "<CompleteMultipartUpload>"+completion+"</CompleteMultipartUpload>")
			}
			return err
		},
	})
}
