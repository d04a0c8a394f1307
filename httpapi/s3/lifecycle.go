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

// serveLifecycle replaces the library's response to a request for a bucket's lifecycle configuration. The library
// checks the signature, has the backend authorize the request (which sets r.caller), and then answers NotImplemented.
func (f *files) serveLifecycle(r *request) {
	response := &r.http.Response
	if r.subresource != "lifecycle" || r.caller == nil || response.StatusCode() != http.StatusNotImplemented {
		return
	}
	var err error
	if r.reads() {
		err = f.getLifecycle(r)
	} else {
		err = f.changeLifecycle(r)
	}
	if unsupported, ok := errors.AsType[unsupportedError](err); ok {
		err = notImplemented(unsupported.Error())
	} else if malformed, ok := errors.AsType[malformedError](err); ok {
		err = s3err.APIError{
			Code: "MalformedXML", Description: malformed.Error(), HTTPStatusCode: http.StatusBadRequest,
		}
	}
	if err != nil {
		f.audit(r.http, "/"+r.bucket, err)
		Refuse(response, f.failure(err))
	}
}

func (f *files) getLifecycle(r *request) error {
	c, err := f.bucket(r.http, r.bucket)
	if err != nil {
		return err
	}
	dir := "/" + r.bucket + "/"
	rules, err := f.Store.Lifecycle(r.http, c.tenant, dir)
	if err != nil {
		return err
	}
	config := lifecycleConfiguration{
		Namespace: "http://s3.amazonaws.com/doc/2006-03-01/", Rules: toConfiguration(dir, rules),
	}
	if len(config.Rules) == 0 {
		return s3err.APIError{
			Code: "NoSuchLifecycleConfiguration", Description: "The lifecycle configuration does not exist",
			HTTPStatusCode: http.StatusNotFound,
		}
	}
	text, err := xml.Marshal(config)
	writeXML(&r.http.Response, http.StatusOK, append([]byte(xml.Header), text...))
	return err
}

// changeLifecycle serves PUT, and DELETE as a PUT without rules.
func (f *files) changeLifecycle(r *request) error {
	c, err := f.caller(r.http, model.RoleReadWrite)
	if err != nil {
		return err
	}
	if _, err := c.readRecord(r.http, r.bucket); err != nil { // a cached record may be that of a deleted bucket
		return err
	}
	var config []bucketRule
	status := http.StatusNoContent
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
		status = http.StatusOK
	}
	writeXML(&r.http.Response, status, nil)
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
