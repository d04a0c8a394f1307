package s3err

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"tiercel/cluster/model"
)

// Error is an error response. It is never modified.
type Error struct {
	Status        int
	Code, Message string
	Details       []Detail
}

// Detail is a further element of an error response, such as BucketName.
type Detail struct{ Name, Value string }

// maxTextBytes limits the message and each detail, which may quote the request.
const maxTextBytes = 2 << 10

// New returns an error with a formatted message.
func New(status int, code, format string, args ...any) *Error {
	return &Error{Status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

// InvalidArgument returns the error for a header, parameter or form field that has a bad value.
func InvalidArgument(name, value, format string, args ...any) *Error {
	return New(http.StatusBadRequest, "InvalidArgument", format, args...).
		With("ArgumentName", name).With("ArgumentValue", value)
}

// InvalidRequest returns the error for a request whose parts do not fit together.
func InvalidRequest(format string, args ...any) *Error {
	return New(http.StatusBadRequest, "InvalidRequest", format, args...)
}

// Denied returns AccessDenied with a reason.
func Denied(format string, args ...any) *Error {
	return New(http.StatusForbidden, "AccessDenied", format, args...)
}

// Unsupported returns NotImplemented with a reason.
func Unsupported(format string, args ...any) *Error {
	return New(http.StatusNotImplemented, "NotImplemented", format, args...)
}

// Error implements error.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

// With returns a copy that has one more detail.
func (e *Error) With(name string, value any) *Error {
	more := *e
	more.Details = append(slices.Clip(e.Details), Detail{name, fmt.Sprint(value)})
	return &more
}

// XML returns the body of the response.
func (e *Error) XML(requestID string) []byte {
	out := bytes.NewBufferString(xml.Header + "<Error>")
	for _, d := range slices.Concat([]Detail{{"Code", e.Code}, {"Message", e.Message}}, e.Details,
		[]Detail{{"RequestId", requestID}}) {
		out.WriteString("<" + d.Name + ">")
		_ = xml.EscapeText(out, []byte(d.Value[:min(len(d.Value), maxTextBytes)])) // a buffer takes every write
		out.WriteString("</" + d.Name + ">")
	}
	out.WriteString("</Error>")
	return out.Bytes()
}

// codes maps our error codes to S3's. Clients retry a status of 500 or more.
var codes = map[model.Code]Error{
	model.CodeInvalidArgument:      {Code: "InvalidArgument", Status: http.StatusBadRequest},
	model.CodeTooLarge:             {Code: "EntityTooLarge", Status: http.StatusBadRequest},
	model.CodeUnauthenticated:      {Code: "InvalidAccessKeyId", Status: http.StatusForbidden},
	model.CodePermissionDenied:     {Code: "AccessDenied", Status: http.StatusForbidden},
	model.CodeLicenseDenied:        {Code: "AccessDenied", Status: http.StatusForbidden},
	model.CodeQuotaExceeded:        {Code: "QuotaExceeded", Status: http.StatusForbidden},
	model.CodeConflict:             {Code: "OperationAborted", Status: http.StatusConflict},
	model.CodeOverloaded:           {Code: "SlowDown", Status: http.StatusServiceUnavailable},
	model.CodeNoMaster:             {Code: "ServiceUnavailable", Status: http.StatusServiceUnavailable},
	model.CodeUnavailable:          {Code: "ServiceUnavailable", Status: http.StatusServiceUnavailable},
	model.CodeInsufficientReplicas: {Code: "ServiceUnavailable", Status: http.StatusServiceUnavailable},
	model.CodeDeadlineExceeded:     {Code: "RequestTimeout", Status: http.StatusServiceUnavailable},
	model.CodeClusterFull:          {Code: "InsufficientStorage", Status: http.StatusInsufficientStorage},
}

// From returns the S3 error for any error that is not nil. An error without a known code is InternalError.
func From(err error) *Error {
	if own, ok := errors.AsType[*Error](err); ok {
		return own
	}
	coded, ok := errors.AsType[*model.Error](err)
	switch {
	case !ok:
		return InternalError
	case coded.Code == model.CodeNotFound:
		return NoSuchKey
	case coded.Code == model.CodeOutcomeUnknown: // our message recommends an Idempotency-Key, which S3 does not have
		return OutcomeUnknown
	case coded.Code == model.CodePreconditionFailed: // our message names versions, which S3 does not compare
		return PreconditionFailed
	}
	e, known := codes[coded.Code]
	if !known {
		return InternalError
	}
	e.Message = coded.Message
	return &e
}

// Code returns the S3 code of an error, or "" for nil.
func Code(err error) string {
	if err == nil {
		return ""
	}
	return From(err).Code
}
