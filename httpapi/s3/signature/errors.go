package signature

import (
	"bytes"
	"fmt"
	"net/http"
	"time"

	"tiercel/httpapi/s3/s3err"
)

var (
	errTwoMechanisms = s3err.New(http.StatusBadRequest, "InvalidArgument", "Only one auth mechanism allowed; only the "+
		"X-Amz-Algorithm query parameter, Signature query string parameter or the Authorization header should be "+
		"specified")
	errNoDate    = s3err.Denied("AWS authentication requires a valid Date or x-amz-date header.")
	errExpired   = s3err.Denied("Request has expired.")
	errNotSigned = s3err.Denied("There were headers present in the request which were not signed")
	errSkewed    = s3err.New(http.StatusForbidden, "RequestTimeTooSkewed",
		"The difference between the request time and the current time is too large.")
	errMismatch = s3err.New(http.StatusForbidden, "SignatureDoesNotMatch", "The request signature we calculated does "+
		"not match the signature you provided. Check your key and signing method.")

	errWrongHash = s3err.New(http.StatusBadRequest, "XAmzContentSHA256Mismatch",
		"The provided 'x-amz-content-sha256' header does not match what was computed.")
	errWrongLength = s3err.New(http.StatusBadRequest, "IncompleteBody",
		"You did not provide the number of bytes specified by the Content-Length HTTP header")
	errTrailer = s3err.New(http.StatusBadRequest, "MalformedTrailerError",
		"The request contained trailing data that was not well-formed or did not conform to our published schema.")
	errSmallChunk = s3err.New(http.StatusBadRequest, "InvalidChunkSizeError",
		"Only the last chunk is allowed to have a size less than %d bytes", minChunkBytes)
)

func malformedHeader(format string, args ...any) error {
	return s3err.New(http.StatusBadRequest, "AuthorizationHeaderMalformed",
		"The authorization header is malformed; %s", fmt.Sprintf(format, args...))
}

func malformedQuery(format string, args ...any) error {
	return s3err.New(http.StatusBadRequest, "AuthorizationQueryParametersError", format, args...)
}

// mismatch returns SignatureDoesNotMatch with the details that help to debug a client.
func mismatch(access, provided string, stringToSign []byte) *s3err.Error {
	return withText(errMismatch.With("AWSAccessKeyId", access).With("SignatureProvided", provided),
		"StringToSign", stringToSign)
}

func withText(e *s3err.Error, name string, text []byte) *s3err.Error {
	if bytes.Contains(bytes.ToLower(text), []byte("-encryption-customer-key")) {
		return e // clients log errors, and the text has a key
	}
	text = text[:min(len(text), 2<<10)] // a response holds no more of a detail
	return e.With(name, string(text)).With(name+"Bytes", fmt.Sprintf("% x", text))
}

func isoTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
