package s3

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"tiercel/cluster/access/policy"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

// fact returns the value of a condition key of policies, such as aws:SourceIp, for a request about an object. found is
// false if the request does not have that key. After an error, the request cannot be decided.
func (r *request) fact(key string, o *object) (value string, found bool, err error) {
	// The keys for prefix, delimiter and max-keys exist in every listing, also if it omits them, and in no other
	// request.
	listing := r.op.action == listBucket || r.op.action == listVersions
	copies := r.op.access == copiesObject
	switch key {
	case policy.KeySourceIP:
		return r.http.RemoteIP().String(), true, nil
	case policy.KeySecureTransport:
		return strconv.FormatBool(r.http.IsTLS()), true, nil
	case policy.KeyReferer:
		value = string(r.http.Referer())
	case policy.KeyUserAgent:
		value = string(r.http.UserAgent())
	case policy.KeyPrefix:
		return policyKey(r.bucket, r.prefix), listing, nil
	case policy.KeyDelimiter:
		return r.param("delimiter"), listing, nil
	case policy.KeyMaxKeys:
		return cmp.Or(r.param("max-keys"), strconv.Itoa(maxListed)), listing, nil
	case policy.KeyVersionID:
		value, err = r.versionFact(o)
	case policy.KeyACL:
		value, err = r.aclFact()
	case policy.KeyStorageClass:
		value = r.field(fieldStorageClass)
	case policy.KeyEncryption, policy.KeyEncryptionKey, policy.KeyCustomerAlgorithm:
		value, err = r.encryptionFact(strings.TrimPrefix(key, "s3:"))
	case policy.KeyMetadataDirective:
		return r.field("x-amz-metadata-directive"), copies && r.field("x-amz-metadata-directive") != "", nil
	case policy.KeyCopySource: // decoded, so that another spelling does not get around a condition
		if source, unknown := r.copySource(); source != nil && copies {
			value = source.bucket + "/" + policyKey(source.bucket, source.key)
			err = unknown
		}
	default:
		return r.tagFact(key, o)
	}
	return value, value != "", err
}

// tagFact is fact for a tag that the request sets, or that the object has. It uses the tags that would really be
// stored: those in the body of PutObjectTagging, those of the source of a copy, or else those in the header. Otherwise
// a request could get around a condition on tags by sending them in another way.
func (r *request) tagFact(key string, o *object) (value string, found bool, err error) {
	var all tags
	name, requested := strings.CutPrefix(key, policy.KeyRequestTag)
	switch {
	case requested && r.op.action == putObjectTags:
		if err = r.openBody(); err == nil {
			all, err = r.tagsInBody(maxObjectTags)
		}
	case requested && r.copiesTags():
		if r.source == nil {
			err = r.authorizeSource()
		}
		if err == nil { // the copy gets the tags of its source
			all, err = r.tagsOf(r.source)
		}
	case requested:
		all, err = parseTags(r.field(fieldTagging))
	case o.key != "":
		name = strings.TrimPrefix(key, policy.KeyExistingTag)
		all, err = r.tagsOf(r.taggable(o))
	}
	value, found = all[name]
	return value, found, err
}

// taggable returns the object whose tags a policy sees. Those of a release cannot change, so for an address it is the
// plain file, if that has the same content.
func (r *request) taggable(o *object) *object {
	if o.address == nil {
		return o
	}
	plain := &object{bucket: o.bucket, key: o.key}
	released, _ := r.stat(o) // tagsOf gets the error again
	if row, err := r.stat(plain); row.SameContent(released) || (err != nil && !isNotFound(err)) {
		return plain
	}
	return o
}

// tagsOf returns the tags of an object. One that does not exist has none.
func (r *request) tagsOf(o *object) (tags, error) {
	row, err := r.stat(o)
	if isNotFound(err) {
		return nil, nil
	}
	return storedTags(metaTags.In(row.GetMeta())), err
}

// versionFact returns the id of the version that a request names, as listings show it. A version has other spellings.
func (r *request) versionFact(o *object) (string, error) {
	if o.version == "" {
		return "", nil
	}
	row, err := r.stat(o)
	switch {
	case isNotFound(err):
		return cmp.Or(markerIn(err), o.version), nil
	case err != nil:
		return "", err
	}
	return versionName(row), nil
}

// aclFact returns the canned ACL of a request, or the one that is equal to the ACL in its body.
func (r *request) aclFact() (string, error) {
	canned := r.field(fieldACL)
	if canned != "" || r.method != http.MethodPut || !strings.HasSuffix(r.op.route, "?acl") {
		return canned, nil
	}
	if err := r.openBody(); err != nil {
		return "", err
	}
	// nil: the bucket's settings do not change what the request asks for. The handler checks them.
	if public, err := r.aclInRequest(nil); !public {
		return "private", err
	}
	return publicRead, nil
}

// encryptionFact returns a header about encryption. Parts and completions have that of their upload.
func (r *request) encryptionFact(field string) (value string, _ error) {
	if !strings.HasSuffix(r.op.route, "?uploadId") {
		return r.field(field), nil
	}
	row, err := r.uploadedFile()
	r.sse.Describe(row.GetEncryption().Request(), func(name, text string) {
		if name == field {
			value = text
		}
	})
	return value, err
}

// uploadedFile returns the attributes of the request's upload, or the object that it has become, or nil.
func (r *request) uploadedFile() (*messages.FileRow, error) {
	u, err := r.findUpload()
	if err == nil {
		return u.Row.File, nil
	}
	if s3err.Code(err) != "NoSuchUpload" {
		return nil, err
	}
	// A repeated completion finds no upload any more. It is judged by the object that has the upload's id.
	row, err := r.stat(r.object)
	if isNotFound(err) || (err == nil && (r.uploadID() == "" || metaUpload.In(row.Meta) != r.uploadID())) {
		return nil, nil
	}
	return row, err
}
