package model

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Code is one of the error codes of docs/api.md. The set is closed; httpapi maps
// each to a status in one table.
type Code string

// The codes, in the order of docs/api.md "Errors". CodeVolumeSealed never leaves
// the cluster: a gateway that meets it writes again into another volume.
const (
	CodeInvalidArgument      Code = "invalid_argument"
	CodeUnauthenticated      Code = "unauthenticated"
	CodePermissionDenied     Code = "permission_denied"
	CodeLicenseDenied        Code = "license_denied"
	CodeNotFound             Code = "not_found"
	CodeMethodNotAllowed     Code = "method_not_allowed"
	CodeConflict             Code = "conflict"
	CodeCursorExpired        Code = "cursor_expired"
	CodePreconditionFailed   Code = "precondition_failed"
	CodeTooLarge             Code = "too_large"
	CodeRangeNotSatisfiable  Code = "range_not_satisfiable"
	CodeOverloaded           Code = "overloaded"
	CodeInternal             Code = "internal"
	CodeCorrupt              Code = "corrupt"
	CodeNoMaster             Code = "no_master"
	CodeStaleEpoch           Code = "stale_epoch"
	CodeInsufficientReplicas Code = "insufficient_replicas"
	CodeUnavailable          Code = "unavailable"
	CodeOutcomeUnknown       Code = "outcome_unknown"
	CodeDeadlineExceeded     Code = "deadline_exceeded"
	CodeQuotaExceeded        Code = "quota_exceeded"
	CodeClusterFull          Code = "cluster_full"

	CodeVolumeSealed Code = "volume_sealed"
)

// Codes lists every code a client can meet, for tests that walk the table.
var Codes = [...]Code{
	CodeInvalidArgument, CodeUnauthenticated, CodePermissionDenied, CodeLicenseDenied, CodeNotFound,
	CodeMethodNotAllowed, CodeConflict, CodeCursorExpired, CodePreconditionFailed, CodeTooLarge,
	CodeRangeNotSatisfiable, CodeOverloaded, CodeInternal, CodeCorrupt, CodeNoMaster, CodeStaleEpoch,
	CodeInsufficientReplicas, CodeUnavailable, CodeOutcomeUnknown, CodeDeadlineExceeded, CodeQuotaExceeded,
	CodeClusterFull,
}

// Error is the one error type: what failed (Op), how (Code), and what to do
// (Message, a sentence for a person). Details are small facts for programs.
type Error struct {
	Code       Code
	Op         string
	Message    string
	Details    map[string]string
	RetryAfter time.Duration // zero: the default of the code, if it has one
	Err        error         // cause, never shown to a client
}

// Error renders op, message, code and cause on one line for logs.
func (e *Error) Error() string {
	s := e.Message + " (" + string(e.Code) + ")"
	if e.Op != "" {
		s = e.Op + ": " + s
	}
	if e.Err != nil && !strings.HasSuffix(e.Message, e.Err.Error()) { // Errorf has put it there already
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// DetailComputedCRC is the key of the detail with the CRC-32C of a body that does not match PutRequest.Checksum.
const DetailComputedCRC = "computed_crc32c"

// DetailReason is the key of the detail that distinguishes errors with the same code. The other constants are some of
// its values. ReasonBehind means that this copy lacks the bytes of a read, and another copy may have them.
const (
	DetailReason = "reason"
	ReasonBehind = "behind"
	// ReasonStranded means that all copies are on workers that are down, so an immediate retry cannot succeed.
	ReasonStranded = "stranded"
	// ReasonNotDrained means that a disk cannot be removed yet, because it works and has content.
	ReasonNotDrained = "not_drained"
	// ReasonInUse means that another process has locked a data directory.
	ReasonInUse = "in_use"
	// ReasonRemoved means that the cluster rejects a node, because that node's membership has ended.
	ReasonRemoved = "removed"
	// ReasonReclaiming means that the disks are full, and that space is being freed.
	ReasonReclaiming = "reclaiming"
	// ReasonAbsent means that a copy cannot be repaired: it is missing here, and no other worker could supply it.
	ReasonAbsent = "absent"
	// ReasonNoFeed means that no change feed contains a prefix.
	ReasonNoFeed = "no_feed"
)

// DetailConsistency of an error is ConsistencyUnchecked when the error is based on one node's possibly stale catalog,
// because no quorum was reachable.
const (
	DetailConsistency    = "consistency"
	ConsistencyUnchecked = "unchecked"
)

// With adds a detail and returns e.
func (e *Error) With(key, value string) *Error {
	if e.Details == nil {
		e.Details = make(map[string]string, 4)
	}
	e.Details[key] = value
	return e
}

// Errorf makes an error with a message for a person. A %w operand becomes the cause.
func Errorf(code Code, op, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Code: code, Op: op, Message: err.Error(), Err: errors.Unwrap(err)}
}

// CodeOf returns the code of the first Error in err's chain: empty for nil,
// CodeInternal for an error that carries no code.
func CodeOf(err error) Code {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return CodeInternal
}

// ReasonOf returns the DetailReason of the first Error in err's chain, or "".
func ReasonOf(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Details[DetailReason]
	}
	return ""
}

// RemovedAdvice tells the operator of a removed node how to use its machine again.
const RemovedAdvice = "to add it again with its copies, run " +
	"'tiercel recover --worker --new-id --discard-log --data-dir DIR --yes', and start it with --join"

// NodeRemoved returns the error that rejects a removed node.
func NodeRemoved(code Code, op string, node NodeID) *Error {
	return Errorf(code, op, "the worker %s was permanently removed from this cluster; %s", node, RemovedAdvice).
		With(DetailReason, ReasonRemoved)
}
