package s3

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

// This file has the object lock of versions. The catalog enforces it.

const (
	fieldLockMode  = "x-amz-object-lock-mode"
	fieldLockUntil = "x-amz-object-lock-retain-until-date"
	fieldLegalHold = "x-amz-object-lock-legal-hold"

	getRetention, putRetention = "GetObjectRetention", "PutObjectRetention"
	getLegalHold, putLegalHold = "GetObjectLegalHold", "PutObjectLegalHold"

	// The record of an upload keeps the lock of its object in these attributes.
	metaLockMode  model.SystemKey = model.MetaHidden + "lock"
	metaLockUntil model.SystemKey = model.MetaHidden + "until" // unix milliseconds
	metaLegalHold model.SystemKey = model.MetaHidden + "hold"
	metaAdminHold model.SystemKey = model.MetaHidden + "admin" // set if the hold is an admin's
)

var (
	lockModes = map[string]model.LockMode{"GOVERNANCE": model.Governance, "COMPLIANCE": model.Compliance}
	holds     = map[string]*bool{"ON": new(true), "OFF": new(false)}

	errNoObjectLock = s3err.InvalidRequest("Bucket is missing Object Lock Configuration")
	errNotLocked    = s3err.New(http.StatusNotFound, "NoSuchObjectLockConfiguration",
		"The specified object does not have a ObjectLock configuration.")
)

type retention struct{ Mode, RetainUntilDate string }

type legalHold struct{ Status string }

func modeName(mode model.LockMode) string { return strings.ToUpper(mode.String()) }

// retentionOf returns the retention of a version, or the zero value.
func retentionOf(row *messages.FileRow) retention {
	if mode, until := row.Lock.Retention(); mode != model.NoRetention {
		return retention{modeName(mode), timestamp(until)}
	}
	return retention{}
}

// holdOf returns the status of a version's legal hold, or "" if it never had one.
func holdOf(row *messages.FileRow) string {
	switch {
	case row.Lock == nil || row.Lock.LegalHold == nil:
		return ""
	case *row.Lock.LegalHold:
		return "ON"
	}
	return "OFF"
}

// lockError returns S3's error if the catalog has rejected a request because of object lock, and otherwise err.
func lockError(err error) error {
	e, coded := errors.AsType[*model.Error](err)
	if !coded {
		return err
	}
	switch e.Details[model.DetailReason] {
	case model.ReasonLegalHold, model.ReasonGovernance, model.ReasonCompliance:
		return s3err.Denied("Access Denied because object protected by object lock.").With("Reason", e.Message)
	case model.ReasonNoObjectLock:
		return errNoObjectLock
	case model.ReasonLockedRule:
		return errBucketState("An Object Lock configuration is present on this bucket, so the versioning state " +
			"cannot be changed.")
	case model.ReasonNeedsVersions:
		return errBucketState(e.Message)
	}
	return err
}

// authorizeLock checks the actions of the lock that a write asks for. A lock needs a key, whatever the policy allows:
// nobody can undo a compliance retention.
func (r *request) authorizeLock() (err error) {
	retains := r.field(fieldLockMode) != "" || r.field(fieldLockUntil) != ""
	holds := r.field(fieldLegalHold) != ""
	if r.Who == nil && (retains || holds) {
		return s3err.AccessDenied
	}
	if retains {
		err = r.may(putRetention, "", r.object)
	}
	if err == nil && holds {
		err = r.may(putLegalHold, "", r.object)
	}
	return err
}

// retainUntil sets the date of a retention, which must be in the future.
func retainUntil(lock *model.Lock, date string) (err error) {
	if lock.Until, err = time.Parse(time.RFC3339, date); err != nil {
		return s3err.InvalidArgument(fieldLockUntil, date, "The retain until date must be provided in ISO 8601 format")
	}
	// A retention has both a date and a period, and ends only when both have passed (decision 36).
	if lock.Period = time.Until(lock.Until); lock.Period <= 0 {
		return s3err.InvalidArgument(fieldLockUntil, date, "The retain until date must be in the future!")
	}
	return nil
}

// addLock reads the lock of a new object. It checks the bucket here, so that no content is stored in vain.
func (r *request) addLock(a *attributes) error {
	const both = fieldLockUntil + " and " + fieldLockMode + " must both be supplied."
	mode := r.field(fieldLockMode)
	date := r.field(fieldLockUntil)
	hold := r.field(fieldLegalHold)
	switch a.lock = (model.Lock{Mode: lockModes[mode], LegalHold: holds[hold]}); {
	case mode == "" && date == "" && hold == "":
		return nil
	case mode != "" && date == "":
		return s3err.InvalidArgument(fieldLockUntil, "", both)
	case mode == "" && date != "":
		return s3err.InvalidArgument(fieldLockMode, "", both)
	case mode != "" && a.lock.Mode == model.NoRetention:
		return s3err.InvalidArgument(fieldLockMode, mode, "Unknown wormMode directive.")
	case hold != "" && a.lock.LegalHold == nil:
		return s3err.InvalidArgument(fieldLegalHold, hold, "Legal Hold must be either of 'ON' or 'OFF'")
	case date != "":
		if err := retainUntil(&a.lock, date); err != nil {
			return err
		}
	}
	rule, err := r.bucketRule()
	if err == nil && rule.GetLock() == nil {
		return s3err.InvalidRequest("Bucket is missing ObjectLockConfiguration")
	}
	// A legal hold that an admin sets is a guard.
	a.lock.HoldByAdmin = hold == "ON" && r.isAdmin()
	if err != nil {
		return err
	}
	return r.checkRetentionOf(a)
}

// checkRetentionOf rejects a new object that asks for a weaker retention than the default of an admin's rule.
func (r *request) checkRetentionOf(a *attributes) error {
	if a.lock.Mode == model.NoRetention || r.isAdmin() {
		return nil
	}
	reply, err := messages.Ask(r.ctx, r.Store, r.Tenant, &messages.VersioningQuery{Prefix: a.path})
	// The client has computed its date on its own clock, so the period may fall short of the default by SkewSeconds.
	asked := &messages.LockRule{Mode: uint32(a.lock.Mode), Seconds: uint64(a.lock.Period.Seconds() + lock.SkewSeconds)}
	// The first rule is the one that applies to the path.
	if rules := reply.GetRules(); len(rules) > 0 {
		return r.mayLift(rules[0].ByAdmin && lock.Weaker(asked, rules[0].Lock), "default retention")
	}
	return err
}

// deferLock moves the lock of an upload's object into the attributes of its record. The lock must not apply to the
// upload itself. The completion gives it to the object (deferredLock).
func (r *request) deferLock(a *attributes) {
	a.meta.Set(metaLegalHold, r.field(fieldLegalHold))
	if a.lock.Mode != model.NoRetention {
		a.meta.Set(metaLockMode, modeName(a.lock.Mode))
		a.meta.Set(metaLockUntil, strconv.FormatInt(messages.LockOf(a.lock).UntilUnixMs, 10))
	}
	if a.lock.HoldByAdmin {
		a.meta.Set(metaAdminHold, "true")
	}
	a.lock = model.Lock{}
}

// deferredLock returns the lock that deferLock has stored, or nil.
func deferredLock(upload *messages.FileRow) *messages.ObjectLock {
	unixMs, _ := strconv.ParseInt(metaLockUntil.In(upload.Meta), 10, 64) // missing only without a mode
	until := time.UnixMilli(unixMs)
	return messages.LockOf(model.Lock{
		Mode: lockModes[metaLockMode.In(upload.Meta)], Until: until, Period: time.Until(until),
		LegalHold: holds[metaLegalHold.In(upload.Meta)], HoldByAdmin: metaAdminHold.In(upload.Meta) != "",
	})
}

// describeLock sets the headers with those parts of a version's lock that the caller may read.
func (r *request) describeLock(row *messages.FileRow) {
	if kept := retentionOf(row); kept.Mode != "" && r.may(getRetention, "", r.object) == nil {
		r.setHeader(fieldLockMode, kept.Mode)
		r.setHeader(fieldLockUntil, kept.RetainUntilDate)
	}
	if hold := holdOf(row); hold != "" && r.may(getLegalHold, "", r.object) == nil {
		r.setHeader(fieldLegalHold, hold)
	}
}

func (r *request) getRetention() error {
	row, err := r.existing(r.object)
	if err != nil {
		return err
	}
	return r.replyLock("Retention", retentionOf(row), retentionOf(row).Mode != "")
}

func (r *request) getLegalHold() error {
	row, err := r.existing(r.object)
	if err != nil {
		return err
	}
	return r.replyLock("LegalHold", legalHold{holdOf(row)}, holdOf(row) != "")
}

// replyLock responds with a part of a lock, or with the reason why it is not set.
func (r *request) replyLock(root string, value any, set bool) error {
	if set {
		return r.reply(root, value)
	}
	switch rule, err := r.bucketRule(); {
	case err != nil:
		return err
	case rule.GetLock() == nil:
		return errNoObjectLock
	}
	return errNotLocked
}

// putRetention sets the retention of a version. An empty document removes it.
func (r *request) putRetention() error {
	var in retention
	if err := r.decode("Retention", &in); err != nil {
		return err
	}
	lock := model.Lock{Mode: lockModes[in.Mode]}
	switch {
	case in == retention{}:
	case lock.Mode == model.NoRetention || in.RetainUntilDate == "":
		return s3err.MalformedXML
	default:
		if err := retainUntil(&lock, in.RetainUntilDate); err != nil {
			return err
		}
	}
	return r.changeLock(&messages.ChangeVersion{
		Lock: messages.LockOf(lock), SetRetention: true, BypassGovernance: r.bypasses(r.object),
	})
}

func (r *request) putLegalHold() error {
	var in legalHold
	if r.decode("LegalHold", &in) != nil || holds[in.Status] == nil {
		return s3err.MalformedXML
	}
	hold := model.Lock{LegalHold: holds[in.Status], HoldByAdmin: r.isAdmin()}
	return r.changeLock(&messages.ChangeVersion{Lock: messages.LockOf(hold)})
}

// changeLock applies a change to the version by which the request was authorized.
func (r *request) changeLock(change *messages.ChangeVersion) error {
	row, err := r.existing(r.object)
	if err != nil {
		return err
	}
	change.Tenant = r.Tenant
	change.Path = r.path
	change.VersionId = row.VersionID()
	change.Action = messages.ChangeVersion_SET_LOCK
	if _, err = r.changeVersion(change); err == nil {
		r.setHeader(headerVersion, versionHeader(row))
	}
	return r.versionError(r.object, err)
}

// The rest of this file decides who may bypass a governance retention, and audits each bypass.

const bypassGovernance = "BypassGovernanceRetention"

func (r *request) isAdmin() bool { return access.Holds(r.Who, model.ActionAdmin) }

// bypasses reports whether the request asks to bypass the governance retention of an object, and may. Without the
// permission the header has no effect: tools send it with every delete.
func (r *request) bypasses(o *object) bool {
	return r.Who != nil && strings.EqualFold(r.field("x-amz-bypass-governance-retention"), "true") &&
		r.may(bypassGovernance, "", o) == nil
}

// changeVersion applies a change, and audits it if it bypasses governance. It is safe for concurrent use.
func (r *request) changeVersion(change *messages.ChangeVersion) (*messages.CommandResult, error) {
	if change.BypassGovernance {
		if err := r.admitAudit(r.auditRecord(r.object, nil)); err != nil {
			return nil, err
		}
	}
	result, err := r.Store.ChangeVersion(r.ctx, change)
	// Missing versions are left out: one request can name a thousand of them, and would flood the log.
	if change.BypassGovernance && !isNotFound(err) && r.Audit != nil {
		a := r.auditRecord(r.object, err)
		a.Subject = fmt.Sprintf("%s?version=%d&bypass_governance=true", change.Path, change.VersionId)
		r.Audit(r.Who, a)
	}
	return result, err
}
