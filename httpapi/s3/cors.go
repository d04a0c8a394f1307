package s3

import (
	"bytes"
	"cmp"
	"context"
	"strings"

	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3err"
)

// GetBucketCors returns the CORS rules of a bucket. The library also calls it for a preflight and for each request with
// an Origin, in some cases before it checks the signature. The rules then only choose headers of the response.
func (f *files) GetBucketCors(ctx context.Context, bucket string) ([]byte, error) {
	r := requestOf(ctx)
	if r.action == auth.GetBucketCorsAction {
		text, err := f.bucketSetting(ctx, bucket, metaCORS, s3err.ErrNoSuchCORSConfiguration)
		return []byte(text), err
	}
	c, err := f.identify(cmp.Or(accessKey(ctx), r.claimedKey()), r.query(tenantParameter))
	if err != nil {
		return nil, s3err.GetAPIError(s3err.ErrNoSuchCORSConfiguration)
	}
	record, err := c.record(ctx, bucket)
	switch {
	case codeOf(err) == "NoSuchBucket" || err == nil && record.setting(metaCORS) == "":
		return nil, s3err.GetAPIError(s3err.ErrNoSuchCORSConfiguration)
	case err != nil:
		return nil, f.failure(err)
	}
	return []byte(record.setting(metaCORS)), nil
}

// addCORSNamespace adds the XML namespace that the library leaves out of a bucket's rules.
func (r *request) addCORSNamespace() {
	if response := &r.http.Response; r.action == auth.GetBucketCorsAction {
		const root = `<CORSConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`
		body := bytes.Replace(response.Body(), []byte("<CORSConfiguration>"), []byte(root), 1)
		writeXML(response, response.StatusCode(), body)
	}
}

// claimedKey returns the access key that a request names, or "". The signature may be wrong.
func (r *request) claimedKey() string {
	_, credential, _ := strings.Cut(r.header("Authorization"), "Credential=")
	access, _, _ := strings.Cut(cmp.Or(r.query("X-Amz-Credential"), r.query("AWSAccessKeyId"), credential), "/")
	return access
}

// PutBucketCors replaces the CORS rules of a bucket. The library has checked them.
func (f *files) PutBucketCors(ctx context.Context, bucket string, rules []byte) error {
	return f.setBucketSetting(ctx, bucket, metaCORS, string(rules))
}

// DeleteBucketCors removes the CORS rules of a bucket.
func (f *files) DeleteBucketCors(ctx context.Context, bucket string) error {
	return f.setBucketSetting(ctx, bucket, metaCORS, "")
}
