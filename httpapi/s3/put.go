package s3

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/checksum"
	"tiercel/httpapi/s3/form"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/signature"
	"tiercel/messages"
)

// maxFormBytes is S3's limit on an HTML form.
const maxFormBytes = 5 << 30

func (r *request) putObject() error {
	_, err := r.storeObject()
	return err
}

// storeObject stores the content of a PUT or a form, and sets the headers of the response.
func (r *request) storeObject() (*messages.FileRow, error) {
	a, err := r.attributes()
	if err != nil {
		return nil, err
	}
	// An empty object whose key ends with "/" is a directory marker. It gets this type whatever the client has sent.
	if strings.HasSuffix(r.key, "/") && r.content.size == 0 {
		a.contentType = "application/x-directory"
	}
	req, err := a.request()
	if err == nil {
		err = r.addConditions(req)
	}
	if err != nil {
		return nil, err
	}
	// Every object gets a checksum: that of the client's algorithm, or else the default one.
	r.content.begin(checksum.Default)
	row, err := r.putContent(r.content, req)
	if err != nil {
		return nil, err
	}
	stored := storedSum(row)
	r.setSum(stored, stored.kind())
	r.describeEncryption(row)
	r.setHeader("ETag", etagOf(row))
	r.setHeader(headerVersion, versionHeader(row))
	r.setHeader("x-amz-object-size", strconv.FormatUint(row.SizeBytes, 10))
	return row, nil
}

func (r *request) putContent(c *content, req *model.PutRequest) (*messages.FileRow, error) {
	req, err := c.into(req)
	if err != nil {
		return nil, err
	}
	row, err := r.put(req)
	return row, c.failure(err)
}

// readForm reads the fields of an HTML form, which take the place of headers, and verifies its signature and policy.
func (r *request) readForm() (err error) {
	// The limit is checked against the declared length, so a chunked form (-1), which has none, is rejected.
	if size := r.http.Request.Header.ContentLength(); int64(size) > maxFormBytes {
		return s3err.EntityTooLarge.With("ProposedSize", size).With("MaxSizeAllowed", int64(maxFormBytes))
	} else if size == -1 {
		return s3err.MissingContentLength
	}
	if err := r.front.Reserve(form.MaxFieldsBytes); err != nil {
		return err
	}
	if r.form, err = form.Read(r.front.Body(), string(r.http.Request.Header.ContentType())); err != nil {
		return err
	}
	now := time.Now()
	fields := r.form.Fields
	if r.key = fields["key"]; r.key == "" {
		return s3err.InvalidArgument("key", "", "Bucket POST must contain a field named 'key'. If it is specified, "+
			"please check the order of the fields.")
	}
	// The signature covers only the form's policy, which in turn restricts the fields. An unsigned form has no policy,
	// and is authorized like any other anonymous write.
	if r.signed, err = r.verifier.VerifyForm(fields, now); r.signed != nil {
		err = r.form.CheckPolicy(r.bucket, now)
	}
	if err != nil {
		return err
	}
	// Handlers and policies read r.amz. A form has other names for two headers: acl, and tagging, which is XML. Each
	// takes precedence over a field with the header's name, and is added below under that name.
	for name, value := range fields {
		if isAmz(name) && name != fieldACL && name != fieldTagging {
			r.amz = append(r.amz, signature.Param{Name: name, Value: value})
		}
	}
	var all tags
	if text := fields["tagging"]; text != "" {
		all, err = decodeTags([]byte(text), maxObjectTags)
	}
	r.amz = append(r.amz, signature.Param{Name: fieldACL, Value: cmp.Or(fields["acl"], fields[fieldACL])},
		signature.Param{Name: fieldTagging, Value: cmp.Or(all.encode(), fields[fieldTagging])})
	return err
}

func (r *request) postObject() error {
	row, err := r.storeObject()
	if err != nil {
		return err
	}
	r.setHeader("Location", r.location())
	to, err := url.Parse(cmp.Or(r.field("success_action_redirect"), r.field("redirect")))
	switch status := r.field("success_action_status"); {
	case err == nil && (to.Scheme == "http" || to.Scheme == "https"):
		to.RawQuery = strings.TrimPrefix(to.RawQuery+"&bucket="+r.bucket+"&key="+url.QueryEscape(r.key)+
			"&etag="+url.QueryEscape(etagOf(row)), "&")
		r.setHeader("Location", to.String())
		r.http.SetStatusCode(http.StatusSeeOther)
	case status == "201":
		r.http.SetStatusCode(http.StatusCreated)
		return r.reply("PostResponse", struct{ Location, Bucket, Key, ETag string }{
			r.location(), r.bucket, r.key, etagOf(row),
		})
	// As in S3, any other value, or none, means 204.
	case status != "200":
		r.http.SetStatusCode(http.StatusNoContent)
	}
	return nil
}

// location returns the URL of the request's object.
func (r *request) location() string {
	at := url.URL{Scheme: "http", Host: r.wire.Host, Path: "/" + r.key}
	if r.http.IsTLS() {
		at.Scheme = "https"
	}
	if r.wire.HostBucket == "" {
		at.Path = "/" + r.bucket + at.Path
	}
	return at.String()
}
