package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"net/http"

	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// serveLifecycle answers a request for a bucket's lifecycle configuration, in place of the library's NotImplemented.
func (c *caller) serveLifecycle(r *request) (err error) {
	answer := []byte{}
	if r.reads() {
		answer, err = c.getLifecycle(r)
	} else {
		err = c.changeLifecycle(r)
	}
	if unsupported, ok := errors.AsType[unsupportedError](err); ok {
		return notImplemented(unsupported.Error())
	}
	if malformed, ok := errors.AsType[malformedError](err); ok {
		return s3err.APIError{
			Code: "MalformedXML", Description: malformed.Error(), HTTPStatusCode: http.StatusBadRequest,
		}
	}
	if err == nil {
		r.answer = answer
	}
	return err
}

func (c *caller) getLifecycle(r *request) ([]byte, error) {
	dir := "/" + r.bucket + "/"
	rules, err := c.Store.Lifecycle(r.http, c.tenant, dir)
	if err != nil {
		return nil, err
	}
	config := lifecycleConfiguration{
		Namespace: "http://s3.amazonaws.com/doc/2006-03-01/", Rules: toConfiguration(dir, rules),
	}
	if len(config.Rules) == 0 {
		return nil, s3err.APIError{
			Code: "NoSuchLifecycleConfiguration", Description: "The lifecycle configuration does not exist",
			HTTPStatusCode: http.StatusNotFound,
		}
	}
	text, err := xml.Marshal(config)
	return append([]byte(xml.Header), text...), err
}

// changeLifecycle serves PUT, and DELETE as a PUT without rules.
func (c *caller) changeLifecycle(r *request) (err error) {
	if _, err := c.files.caller(r.http, model.RoleReadWrite); err != nil {
		return err
	}
	if _, err := c.readRecord(r.http, r.bucket); err != nil { // a cached record may be that of a deleted bucket
		return err
	}
	var config []bucketRule
	if r.method == "PUT" {
		text := r.http.Request.Body()
		sum := md5.Sum(text)
		if given := r.header("Content-Md5"); given != "" && given != base64.StdEncoding.EncodeToString(sum[:]) {
			return s3err.APIError{
				Code: "BadDigest", Description: "Content-MD5 does not match the body",
				HTTPStatusCode: http.StatusBadRequest,
			}
		}
		if config, err = parseLifecycle(text); err != nil {
			return err
		}
	}
	return c.replaceLifecycle(r.http, r.bucket, func(dir string, old lifecycleRules) (lifecycleRules, error) {
		return toRules(dir, config, old)
	})
}

type lifecycleRules = []*messages.LifecycleRule

// replaceLifecycle replaces all lifecycle rules within a bucket with the result of change. nil removes them.
func (c *caller) replaceLifecycle(
	ctx context.Context, bucket string, change func(dir string, old lifecycleRules) (lifecycleRules, error),
) error {
	set := &messages.SetLifecycle{Tenant: c.tenant, Prefix: "/" + bucket + "/", Below: true}
	old, err := c.Store.Lifecycle(ctx, c.tenant, set.Prefix)
	if err == nil && change != nil {
		set.Rules, err = change(set.Prefix, old)
	}
	if err == nil && len(old)+len(set.Rules) > 0 { // before cluster version 5 even an empty change fails
		_, err = c.Store.SetLifecycle(ctx, set)
	}
	return err
}
