package s3

import (
	"cmp"
	"net/http"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/sse"
	"tiercel/httpapi/s3/storageclass"
	"tiercel/internal/data/changes/s3event"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

// System attributes of an object.
const (
	metaRedirect model.SystemKey = model.MetaHidden + "redirect" // website redirect; stored but not served
	metaTags     model.SystemKey = model.MetaTags                // as a query
	metaUpload   model.SystemKey = multipart.MetaUpload
)

// contentKeys are the system attributes that describe the content of an object.
var contentKeys = []model.SystemKey{metaUpload, metaPartSize, metaPartSizes, metaPartExtents, metaPartSums}

const (
	fieldStorageClass = "x-amz-storage-class"
	fieldRedirect     = "x-amz-website-redirect-location"
	userPrefix        = "x-amz-meta-"
	defaultType       = "binary/octet-stream"
	// maxUserBytes is S3's limit on the names and values of user metadata. It leaves room for system attributes.
	maxUserBytes = 2 << 10
)

// attributes are what a request says about the object that it writes.
type attributes struct {
	path        string
	tier        model.Tier // as in model.PutRequest
	placed      model.Tier
	contentType string
	meta        model.Meta
	lock        model.Lock
	public      bool
	encryption  model.Encryption
}

// attributes reads and validates the attributes of a new object, from headers or from the fields of a form.
func (r *request) attributes() (a *attributes, err error) {
	a = &attributes{contentType: cmp.Or(r.field("content-type"), defaultType), encryption: r.sse.ForObject()}
	if a.path, err = pathOf(r.bucket, r.key); err != nil {
		return nil, err
	}
	if err = r.addClass(a); err != nil {
		return nil, err
	}
	for _, f := range r.amz {
		if name, user := strings.CutPrefix(f.Name, userPrefix); user {
			if a.meta.User == nil {
				a.meta.User = make(map[string]string)
			}
			a.meta.User[name] = f.Value
		}
	}
	if size := model.MetaBytes(a.meta.User); size > maxUserBytes {
		return nil, s3err.New(http.StatusBadRequest, "MetadataTooLarge",
			"Your metadata headers exceed the maximum allowed metadata size").
			With("Size", size).With("MaxSizeAllowed", maxUserBytes)
	}
	for i, name := range model.HeaderNames {
		a.meta.Headers[i] = r.field(name)
	}
	a.meta.Headers[model.ContentEncoding] = plainEncoding(a.meta.Headers[model.ContentEncoding])
	if err := model.CheckContentType(a.contentType); err != nil {
		return a, err
	}
	if err := r.addRedirect(a); err != nil {
		return a, err
	}
	if err := r.addTags(a); err != nil {
		return a, err
	}
	if err := r.addACL(a); err != nil {
		return a, err
	}
	if err := r.addLock(a); err != nil {
		return a, err
	}
	return a, r.checkKeyOf(a)
}

// request returns a write of an empty file with these attributes.
func (a *attributes) request() (*model.PutRequest, error) {
	meta, err := a.meta.Encode()
	return &model.PutRequest{
		Path: a.path, Tier: a.tier, ContentType: a.contentType, Meta: meta, Lock: a.lock, Public: a.public,
		Placed: a.placed, Encryption: a.encryption,
	}, err
}

// namedTier returns the tier that the request's storage class gives the object, or TierUnset if it names no class.
func (a *attributes) namedTier() model.Tier { return cmp.Or(a.tier, a.placed) }

// addClass sets the tier for the request's storage class. The store returns it either as tier, an explicit choice that
// needs a licence, or as placed, which needs none. STANDARD is always the latter, because clients send it by default.
func (r *request) addClass(a *attributes) error {
	class, err := storageclass.Tier(r.field(fieldStorageClass))
	if err != nil || class == model.TierUnset {
		return err
	}
	a.tier, a.placed, err = r.Store.PlaceClass(r.ctx, a.path, class)
	return err
}

func (r *request) addRedirect(a *attributes) error {
	to := r.field(fieldRedirect)
	if to == "" {
		return nil
	}
	if (!strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "http://") && !strings.HasPrefix(to, "https://")) ||
		!isHeaderValue(to) {
		return s3err.New(http.StatusBadRequest, "InvalidRedirectLocation",
			"The website redirect location must have a prefix of 'http://' or 'https://' or '/'.")
	}
	a.meta.Set(metaRedirect, to)
	return nil
}

// checkFields reads the headers about encryption, and rejects those that ask for a feature that does not exist here.
func (r *request) checkFields() (err error) {
	encrypts := false
	for _, f := range r.amz {
		if f.Name == "x-amz-write-offset-bytes" || f.Name == "x-amz-rename-source" {
			return s3err.Unsupported("the header %s is not supported; nothing was changed", f.Name)
		}
		encrypts = encrypts || sse.IsField(f.Name)
	}
	if encrypts {
		// A customer's key is accepted only over TLS, or from the node's own machine.
		r.sse, err = sse.Parse(r.field, reads(r.method), r.http.IsTLS() || r.http.RemoteIP().IsLoopback())
	}
	return err
}

// describeEncryption sets the headers that say how an object, an upload or a part is encrypted.
func (r *request) describeEncryption(row *messages.FileRow) {
	r.sse.Describe(row.Encryption.Request(), r.setHeader)
}

// plainEncoding leaves out aws-chunked, which is how the content travels and not how it is stored.
func plainEncoding(value string) string {
	if !strings.Contains(strings.ToLower(value), "aws-chunked") {
		return value
	}
	var kept []string
	for coding := range strings.SplitSeq(value, ",") {
		if coding = strings.TrimSpace(coding); coding != "" && !strings.EqualFold(coding, "aws-chunked") {
			kept = append(kept, coding)
		}
	}
	return strings.Join(kept, ",")
}

// etagOf returns the ETag of a file, in quotes.
func etagOf(row *messages.FileRow) string { return `"` + s3event.ETag(row) + `"` }
