package registry

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	distribution "github.com/opencontainers/distribution-spec/specs-go/v1"

	"tiercel/cluster/model"
	"tiercel/httpapi/request"
	"tiercel/internal/data/images"
)

// The codes of the specification, "Error Codes", that a handler chooses.
const (
	codeBlobUnknown     = "BLOB_UNKNOWN"
	codeDigestInvalid   = "DIGEST_INVALID"
	codeManifestUnknown = "MANIFEST_UNKNOWN"
	codeNameInvalid     = "NAME_INVALID"
	codeNameUnknown     = "NAME_UNKNOWN"
	codeUnsupported     = "UNSUPPORTED"
)

// detailCode is the detail of an error with one of these.
const detailCode = "registry_code"

// codesByReason and then codesByClass give the code of any other error. The specification has none for a failure of
// the server, so UNAVAILABLE and UNKNOWN are those of Docker's registry.
var (
	codesByReason = map[string]string{
		images.ReasonAmbiguous: codeNameInvalid, images.ReasonImpossible: "MANIFEST_INVALID",
		model.ReasonPartlyMirrored: "MANIFEST_INVALID", model.ReasonAmbiguousRef: "MANIFEST_INVALID",
	}
	codesByClass = map[model.Code]string{
		model.CodeUnauthenticated: "UNAUTHORIZED", model.CodePermissionDenied: "DENIED",
		model.CodeOverloaded: "TOOMANYREQUESTS", model.CodeUnavailable: "UNAVAILABLE",
		model.CodeRangeNotSatisfiable: "SIZE_INVALID", model.CodeInvalidArgument: codeUnsupported,
		model.CodeConflict: codeUnsupported, model.CodeNotFound: codeNameUnknown,
	}
)

func failure(code string, class model.Code, format string, args ...any) error {
	return model.Errorf(class, "pull", format, args...).With(detailCode, code)
}

func unsupported(class model.Code, format string, args ...any) error {
	return failure(codeUnsupported, class, format, args...)
}

// maxStatusBytes limits the message in the status line.
const maxStatusBytes = 400

// appendError is the request.Route.AppendError of the registry.
func appendError(c *request.Call, dst []byte, e *model.Error) []byte {
	setVersion(c)
	h := &c.HTTP.Response.Header
	message := e.Message
	if e.Code == model.CodeUnauthenticated {
		h.Set("WWW-Authenticate", challenge(c))
		if c.Headers.Authorization == nil {
			message = "a token is needed; log in with any user name, and a Tiercel token as the password"
		}
	}
	// containerd resolves a tag with HEAD, and shows only the status line, also in the events of a pod.
	if reason := e.Details[model.DetailReason]; codesByReason[reason] != "" || reason == images.ReasonBuilding {
		quoted := strings.Trim(strconv.QuoteToASCII(message), `"`)
		h.SetStatusMessage([]byte(quoted[:min(len(quoted), maxStatusBytes)]))
	}
	code := cmp.Or(e.Details[detailCode], codesByReason[e.Details[model.DetailReason]], codesByClass[e.Code], "UNKNOWN")
	text, err := json.Marshal(distribution.ErrorResponse{Errors: []distribution.ErrorInfo{
		{Code: code, Message: message, Detail: "request " + string(c.RequestID)},
	}})
	if err != nil { // it has only strings
		return dst
	}
	return append(append(dst, text...), '\n')
}
