package sse

import (
	"cmp"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
)

const (
	fieldAlgorithm = "x-amz-server-side-encryption"
	fieldKeyName   = fieldAlgorithm + "-aws-kms-key-id"
	customerPrefix = fieldAlgorithm + "-customer-"
	sourcePrefix   = "x-amz-copy-source-server-side-encryption-customer-"
	aes256, kms    = "AES256", "aws:kms"
)

// IsField reports whether a header, by its lower-case name, is about encryption.
func IsField(name string) bool {
	return strings.HasPrefix(name, fieldAlgorithm) || strings.HasPrefix(name, sourcePrefix)
}

// Request is what the headers of a request say about encryption. The zero value is a request without them.
type Request struct {
	asked  model.Encryption // without a verifier
	source *[32]byte        // the customer's key for the source of a copy
}

func invalid(field, format string, args ...any) error {
	return s3err.InvalidArgument(field, "", format, args...)
}

// Parse reads the headers, which field returns by their lower-case names. reads is true for GET and HEAD. secure says
// whether the connection may carry a key.
func Parse(field func(name string) string, reads, secure bool) (r Request, err error) {
	key, badKey := parseKey(field, customerPrefix, secure)
	source, badSource := parseKey(field, sourcePrefix, secure)
	if err := cmp.Or(badKey, badSource); err != nil {
		return r, err
	}
	r.source = source
	algorithm := field(fieldAlgorithm)
	name := field(fieldKeyName)
	switch byServer := algorithm != "" || name != ""; {
	// byServer means SSE-S3 or SSE-KMS. A read finds that key from the object, so only writes may name it.
	case byServer && reads:
		err = invalid(fieldAlgorithm, "%s header is not supported for this operation.", fieldAlgorithm)
	case byServer && key != nil:
		err = invalid(fieldAlgorithm,
			"Server Side Encryption with Customer provided key is incompatible with the encryption method specified")
	case field(fieldAlgorithm+"-context") != "":
		err = s3err.Unsupported("an encryption context is not supported; leave %s-context out", fieldAlgorithm)
	case byServer:
		r.asked, err = serverKey(algorithm, name)
	case key != nil:
		r.asked = model.Encryption{Mode: model.WithCustomerKey, CustomerKey: key}
	}
	return r, err
}

// serverKey returns the encryption with a key of the keyring.
func serverKey(algorithm, name string) (e model.Encryption, _ error) {
	switch {
	case algorithm == kms && name == "":
		return e, invalid(fieldKeyName, "%s needs the name of a key; %s uses the default key", kms, aes256)
	case algorithm == kms:
		return model.Encryption{Mode: model.WithNamedKey, KeyName: strings.Clone(name)}, nil
	case name != "":
		return e, invalid(fieldKeyName, "the name of a key needs the algorithm %s", kms)
	case algorithm != aes256:
		return e, invalid(fieldAlgorithm, "The encryption method specified is not supported")
	}
	return model.Encryption{Mode: model.WithDefaultKey}, nil
}

// ForObject returns the encryption of a new object or upload. It has no mode if the request asks for none.
func (r Request) ForObject() model.Encryption {
	e := r.asked
	if e.CustomerKey != nil {
		e.Verifier = newVerifier(e.CustomerKey)
	}
	return e
}

// CheckUpload rejects a request that asks for another mode or another customer's key than its upload has. The name of
// a key counts only when the upload is created.
func (r Request) CheckUpload(upload model.Encryption) error {
	switch r.asked.Mode {
	// A request without encryption headers accepts that of the upload. A part that needs a customer's key and lacks it
	// is rejected by Key.
	case model.NotEncrypted:
		return nil
	// The modes agree. checkKey compares a customer's key, and accepts the other modes.
	case upload.Mode:
		return checkKey(r.asked.CustomerKey, upload)
	}
	return s3err.InvalidRequest("The encryption parameters do not match those with which the upload was created.")
}

// Key returns the customer's key for an object or an upload, or nil if that needs none. It rejects a key that is
// missing, wrong or not needed.
func (r Request) Key(stored model.Encryption) (*[32]byte, error) {
	return r.asked.CustomerKey, checkKey(r.asked.CustomerKey, stored)
}

// SourceKey is Key for the source of a copy.
func (r Request) SourceKey(stored model.Encryption) (*[32]byte, error) {
	return r.source, checkKey(r.source, stored)
}

// Describe calls set with each header that describes an encryption in the response.
func (r Request) Describe(e model.Encryption, set func(name, value string)) {
	switch e.Mode {
	case model.WithDefaultKey:
		set(fieldAlgorithm, aes256)
	case model.WithNamedKey:
		set(fieldAlgorithm, kms)
		set(fieldKeyName, e.KeyName)
	case model.WithCustomerKey:
		set(customerPrefix+"algorithm", aes256)
		if key := r.asked.CustomerKey; key != nil {
			set(customerPrefix+"key-MD5", keyMD5(key[:]))
		}
	}
}
