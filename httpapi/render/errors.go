package render

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
)

// Status is how an error code is sent over HTTP.
type Status struct {
	Code       int
	retryAfter time.Duration // default Retry-After; zero: none
}

// Statuses is the one table from error code to status (docs/api.md "Errors"). A test
// walks it against model.Codes.
var Statuses = map[model.Code]Status{
	model.CodeInvalidArgument:      {Code: 400},
	model.CodeUnauthenticated:      {Code: 401},
	model.CodePermissionDenied:     {Code: 403},
	model.CodeLicenseDenied:        {Code: 403},
	model.CodeNotFound:             {Code: 404},
	model.CodeMethodNotAllowed:     {Code: 405},
	model.CodeConflict:             {Code: 409},
	model.CodeCursorExpired:        {Code: 410},
	model.CodePreconditionFailed:   {Code: 412},
	model.CodeTooLarge:             {Code: 413},
	model.CodeRangeNotSatisfiable:  {Code: 416},
	model.CodeOverloaded:           {Code: 429, retryAfter: time.Second},
	model.CodeInternal:             {Code: 500},
	model.CodeCorrupt:              {Code: 500},
	model.CodeNoMaster:             {Code: 503, retryAfter: time.Second},
	model.CodeStaleEpoch:           {Code: 503, retryAfter: time.Second},
	model.CodeInsufficientReplicas: {Code: 503, retryAfter: 5 * time.Second},
	model.CodeUnavailable:          {Code: 503, retryAfter: time.Second},
	model.CodeOutcomeUnknown:       {Code: 503, retryAfter: time.Second},
	model.CodeDeadlineExceeded:     {Code: 504},
	model.CodeQuotaExceeded:        {Code: 507},
	model.CodeClusterFull:          {Code: 507},
}

// ClientError is the error a client may see: one of the codes of the table, and
// for anything unexpected a message without its cause.
func ClientError(err error) *model.Error {
	var e *model.Error
	switch {
	case errors.As(err, &e):
		if _, known := Statuses[e.Code]; known {
			return e
		}
	case errors.Is(err, context.DeadlineExceeded):
		return &model.Error{Code: model.CodeDeadlineExceeded, Err: err,
			Message: "the request was not finished in its time; a write may still take effect, " +
				"so read before trying again"}
	case errors.Is(err, context.Canceled):
		return &model.Error{Code: model.CodeUnavailable, Err: err,
			Message: "this node is shutting down; try another one, or again later"}
	}
	return &model.Error{Code: model.CodeInternal, Err: err,
		Message: "internal error; the log of this node says more under the request id"}
}

// AppendError appends the JSON form of e: {"error":{code,message,request_id,details}}.
func AppendError(dst []byte, e *model.Error, requestID []byte) []byte {
	return append(AppendErrorMember(append(dst, '{'), e, requestID), "}\n"...)
}

// AppendErrorMember appends the error as the member of an object.
func AppendErrorMember(dst []byte, e *model.Error, requestID []byte) []byte {
	dst = append(dst, `"error":{"code":`...)
	dst = AppendJSONString(dst, string(e.Code))
	dst = append(dst, `,"message":`...)
	dst = AppendJSONString(dst, e.Message)
	dst = append(dst, `,"request_id":`...)
	dst = AppendJSONString(dst, string(requestID))
	dst = append(dst, `,"details":`...)
	dst = appendJSONMap(dst, e.Details)
	return append(dst, '}')
}

// RetryAfterSeconds returns the value of Retry-After for e in whole seconds, rounded up. It returns "" for a code
// without a default in Statuses, even if e has its own RetryAfter.
func RetryAfterSeconds(e *model.Error) string {
	a := Statuses[e.Code]
	if a.retryAfter == 0 {
		return ""
	}
	wait := a.retryAfter
	if e.RetryAfter > 0 {
		wait = e.RetryAfter
	}
	return strconv.FormatInt(int64((wait+time.Second-1)/time.Second), 10)
}

// WriteError sets status, headers and body of an error answer.
func WriteError(resp *fasthttp.Response, e *model.Error, body []byte) {
	resp.SetStatusCode(Statuses[e.Code].Code)
	resp.Header.SetContentTypeBytes(TypeJSON)
	if wait := RetryAfterSeconds(e); wait != "" {
		resp.Header.Set("Retry-After", wait)
	}
	if size, ok := e.Details["size_bytes"]; ok && e.Code == model.CodeRangeNotSatisfiable {
		resp.Header.Set("Content-Range", "bytes */"+size)
	}
	resp.SetBody(body)
}

// Header names and values that most responses have.
var (
	HeaderRequestID = []byte("X-Request-Id")
	TypeJSON        = []byte("application/json")
)
