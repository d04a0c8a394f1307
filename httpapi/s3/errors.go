package s3

import (
	"errors"
	"log/slog"
	"net/http"

	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3err"

	"tiercel/cluster/model"
)

// codes maps our error codes to S3's. Clients retry a status of 500 or more.
var codes = map[model.Code]struct {
	code   string
	status int
}{
	model.CodeInvalidArgument:      {"InvalidArgument", http.StatusBadRequest},
	model.CodeTooLarge:             {"EntityTooLarge", http.StatusBadRequest},
	model.CodeUnauthenticated:      {"InvalidAccessKeyId", http.StatusForbidden},
	model.CodePermissionDenied:     {"AccessDenied", http.StatusForbidden},
	model.CodeLicenseDenied:        {"AccessDenied", http.StatusForbidden},
	model.CodeQuotaExceeded:        {"QuotaExceeded", http.StatusForbidden},
	model.CodeConflict:             {"OperationAborted", http.StatusConflict},
	model.CodeOverloaded:           {"SlowDown", http.StatusServiceUnavailable},
	model.CodeNoMaster:             {"ServiceUnavailable", http.StatusServiceUnavailable},
	model.CodeUnavailable:          {"ServiceUnavailable", http.StatusServiceUnavailable},
	model.CodeInsufficientReplicas: {"ServiceUnavailable", http.StatusServiceUnavailable},
	model.CodeDeadlineExceeded:     {"RequestTimeout", http.StatusServiceUnavailable},
	model.CodeClusterFull:          {"InsufficientStorage", http.StatusInsufficientStorage},
}

// failure converts an error to an S3 error. The library's own errors, such as a checksum mismatch, pass unchanged.
func (f *files) failure(err error) error {
	if err == nil {
		return nil
	}
	translated := translate(err)
	if translated.StatusCode() == http.StatusInternalServerError {
		f.Log.Error("an S3 request failed", slog.Any("error", err))
	}
	return translated
}

func translate(err error) s3err.S3Error {
	var own s3err.S3Error
	var coded *model.Error
	switch {
	case errors.As(err, &own):
		return own
	case isNotFound(err):
		return s3err.GetAPIError(s3err.ErrNoSuchKey)
	case model.CodeOf(err) == model.CodePreconditionFailed: // our message names versions, which S3 does not compare
		return s3err.GetAPIError(s3err.ErrPreconditionFailed)
	case errors.As(err, &coded):
		if c, known := codes[coded.Code]; known {
			return s3err.APIError{Code: c.code, Description: coded.Message, HTTPStatusCode: c.status}
		}
	}
	return s3err.GetAPIError(s3err.ErrInternalError)
}

// codeOf returns the code that S3 has for an error; "" for nil.
func codeOf(err error) string {
	if err == nil {
		return ""
	}
	return translate(err).BaseError().Code
}

// Refuse answers with an error in the form of S3.
func Refuse(response *fasthttp.Response, err error) {
	e := translate(err)
	writeXML(response, e.StatusCode(), e.XMLBody("", ""))
}

func writeXML(response *fasthttp.Response, status int, body []byte) {
	response.SetStatusCode(status)
	response.Header.SetContentType("application/xml")
	response.Header.SetContentLength(len(body))
	response.SetBody(body)
}

func isNotFound(err error) bool { return model.CodeOf(err) == model.CodeNotFound }

// changed reports whether a write was refused because a file that it needs is gone or at another version.
func changed(err error) bool {
	var e *model.Error
	return errors.As(err, &e) && e.Details[model.DetailReason] == "source_changed"
}
