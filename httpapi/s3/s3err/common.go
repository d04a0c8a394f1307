package s3err

import "net/http"

// The errors that more than one operation or package returns. The others are declared where they are returned.
var (
	AccessDenied       = Denied("Access Denied.")
	InvalidAccessKeyID = New(http.StatusForbidden, "InvalidAccessKeyId",
		"The AWS Access Key Id you provided does not exist in our records.")
	NoSuchBucket       = New(http.StatusNotFound, "NoSuchBucket", "The specified bucket does not exist.")
	NoSuchKey          = New(http.StatusNotFound, "NoSuchKey", "The specified key does not exist.")
	PreconditionFailed = New(http.StatusPreconditionFailed, "PreconditionFailed",
		"At least one of the pre-conditions you specified did not hold.")
	MethodNotAllowed = New(http.StatusMethodNotAllowed, "MethodNotAllowed",
		"The specified method is not allowed against this resource.")
	MalformedXML = New(http.StatusBadRequest, "MalformedXML",
		"The XML you provided was not well-formed or did not validate against our published schema.")
	MissingContentLength = New(http.StatusLengthRequired, "MissingContentLength",
		"You must provide the Content-Length HTTP header.")
	IncompleteBody = New(http.StatusBadRequest, "IncompleteBody", "The request body terminated unexpectedly")
	EntityTooSmall = New(http.StatusBadRequest, "EntityTooSmall",
		"Your proposed upload is smaller than the minimum allowed size")
	EntityTooLarge = New(http.StatusBadRequest, "EntityTooLarge",
		"Your proposed upload exceeds the maximum allowed object size.")
	InternalError = New(http.StatusInternalServerError, "InternalError",
		"We encountered an internal error, please try again.")
	// OutcomeUnknown has the only code of S3 after which a request may have taken effect.
	OutcomeUnknown = New(http.StatusInternalServerError, "InternalError",
		"The time ran out before the outcome was known. The request may have taken effect.")
)
