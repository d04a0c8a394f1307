package s3

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/s3/s3err"
	"tiercel/httpapi/s3/sts"
	"tiercel/internal/trust/permit"
)

// auditKinds classifies the mutating operations by their action in policies. Data access is recorded where it is
// authorized, and only under an audit rule.
var auditKinds = map[string]string{
	"CreateBucket": api.AuditChange, "DeleteBucket": api.AuditChange,
	"PutBucketPolicy": api.AuditChange, "DeleteBucketPolicy": api.AuditChange,
	"PutBucketAcl": api.AuditChange, "PutBucketPublicAccessBlock": api.AuditChange,
	"PutBucketCORS": api.AuditChange, "PutBucketOwnershipControls": api.AuditChange,
	"PutEncryptionConfiguration": api.AuditChange, "PutLifecycleConfiguration": api.AuditChange,
	"PutBucketVersioning": api.AuditChange, "PutBucketObjectLockConfiguration": api.AuditChange,
	"PutBucketTagging": api.AuditChange, putNotification: api.AuditChange,
	putObjectACL: api.AuditChange, putRetention: api.AuditChange, putLegalHold: api.AuditChange,

	putObjectTags: api.AuditRoutine, "DeleteObjectTagging": api.AuditRoutine, // policies can depend on tags

	putObject: api.AuditData, deleteObject: api.AuditData, "AbortMultipartUpload": api.AuditData,
}

// auditKind returns the kind of an operation's records. It returns "" for a mutating operation that is not classified,
// which counts as a change, and fails a test.
func (op *operation) auditKind() string {
	if method, _, _ := strings.Cut(op.route, " "); reads(method) || op.access == preflight {
		return api.AuditData
	}
	kind := auditKinds[op.action]
	if kind == "" &&
		slices.ContainsFunc(absentFeatures, func(f absentFeature) bool { return "Put"+f.action == op.action }) {
		return api.AuditData // it changes nothing
	}
	return kind
}

// maxAuditedBytes is the longest body that one record holds.
const maxAuditedBytes = int(document)

var indentation = regexp.MustCompile(`[ \t]*[\r\n]\s*`)

// beginAudit precedes an authorized operation, and rejects it if the audit log could not keep its records.
func (r *request) beginAudit() error {
	if r.op.auditKind() == api.AuditChange {
		a := r.auditRecord(r.object, nil)
		if err := r.admitAudit(a); err != nil {
			return err
		}
		if r.WithAuthor != nil {
			r.ctx = r.WithAuthor(r.ctx, r.Who, a)
		}
	}
	return r.issuePermits(r.object, true)
}

func (r *request) admitAudit(a api.AuditRecord) error {
	if r.AdmitAudit == nil {
		return nil
	}
	return r.AdmitAudit(r.Who, a)
}

// auditRequest records an authorized request if it changes access, locks or rules.
func (r *request) auditRequest(err error) {
	kind := r.op.auditKind()
	// issuePermits records data access. A write of an object also gets a record here if its headers set a lock or an
	// ACL.
	if r.Audit == nil || (kind == api.AuditData && r.op.action != putObject) {
		return
	}
	fields := r.auditedFields()
	body := r.document
	if kind == api.AuditData {
		kind = api.AuditRoutine
		body = nil
		if fields == "" {
			return
		}
	}
	a := r.auditRecord(r.object, err)
	a.Kind = cmp.Or(kind, api.AuditChange)
	a.Detail = fields
	if isDenial(a.Outcome) {
		return // report records it
	}
	if version := cmp.Or(string(r.http.Response.Header.Peek(headerVersion)), r.version); version != "" {
		a.Subject += "?version=" + version
	}
	// A long document takes several records, so that no rule can hide at its end. A request that was rejected with 4xx
	// gets only the first.
	for body = indentation.ReplaceAll(body, nil); ; {
		n := min(len(body), maxAuditedBytes)
		a.Body = string(body[:n])
		body = body[n:]
		r.Audit(r.Who, a)
		if len(body) == 0 || a.Status/100 == 4 {
			return
		}
	}
}

// issuePermits records the decision about an object or a listing, and about the source of a copy, if audit rules cover
// them. It sets their permits. After an error, the caller must not carry out the access.
func (r *request) issuePermits(o *object, allowed bool) (err error) {
	switch {
	case r.op == nil || r.op.access == preflight:
		return nil
	case o.key == "":
		// Of the operations on a bucket, only the three listings count as access to data. HeadBucket has the action
		// ListBucket, too, and is excluded by its method.
		if r.method == http.MethodGet && strings.HasPrefix(r.op.action, listBucket) {
			err = r.issuePermit(o, model.ActionRead, allowed)
		}
	case reads(r.method):
		err = r.issuePermit(o, model.ActionRead, allowed)
	case r.op.action == deleteObject:
		err = r.issuePermit(o, model.ActionDelete, allowed)
	default:
		err = r.issuePermit(o, model.ActionWrite, allowed)
	}
	if err == nil && r.source != nil {
		err = r.issuePermit(r.source, model.ActionRead, allowed)
	}
	return err
}

func (r *request) permitLog() permit.Log {
	return permit.Log{Watched: r.Watched, Admit: r.admitAudit, Write: func(a api.AuditRecord) { r.Audit(r.Who, a) }}
}

// auditListen records the beginning of a stream of events like a listing of its prefix, if an audit rule covers that.
func (r *request) auditListen(prefix string) error {
	use := permit.Use{Tenant: r.Tenant, Path: prefix, Tree: true, Actions: model.ActionRead, Allowed: true}
	log := r.permitLog()
	_, err := log.Issue(use, func() api.AuditRecord { return r.auditRecord(r.object, nil) })
	return err
}

// issuePermit is issuePermits for one action on one object, or on the request's listing.
func (r *request) issuePermit(o *object, action model.Actions, allowed bool) (err error) {
	log := r.permitLog()
	o.permit, err = log.Issue(permit.Use{
		Tenant: r.Tenant, Path: prefixOf(o.bucket, cmp.Or(o.key, r.prefix)), Tree: o.key == "", Actions: action,
		Content: o.mayGet, Allowed: allowed,
	}, func() api.AuditRecord {
		a := r.auditRecord(o, nil)
		// The record has the parsed version, not the client's text. An id of another store names nothing, and is left
		// out.
		if id, _ := parseVersion(o.version); id == model.NullVersion {
			a.Detail = "version=" + nullVersion
		} else if id != 0 && id != foreignVersion {
			a.Detail = "version=" + strconv.FormatUint(id, 10) // the request may have padded it
		}
		return a
	})
	return err
}

// auditedFields returns the headers of a request that set a lock or open access.
func (r *request) auditedFields() string {
	const maxValueBytes = 256 // so that one value cannot displace the others
	var set []string
	for _, f := range r.amz {
		switch f.Name {
		case fieldACL:
			if r.op.action == putObject &&
				slices.Contains([]string{"", "private", "bucket-owner-full-control"}, f.Value) {
				continue // tools send these defaults with each write
			}
		case fieldLockMode, fieldLockUntil, fieldLegalHold, "x-amz-bucket-object-lock-enabled",
			"x-amz-object-ownership",
			"x-amz-grant-read", "x-amz-grant-full-control":
		default:
			continue
		}
		set = append(set, f.Name+"="+f.Value[:min(len(f.Value), maxValueBytes)])
	}
	return strings.Join(set, " ")
}

// auditRecord returns the record of a request about an object, without its caller. It is safe for concurrent use.
func (r *request) auditRecord(o *object, err error) api.AuditRecord {
	a := api.AuditRecord{
		RequestID: r.front.ID(), Remote: r.http.RemoteAddr().String(), Affected: r.Tenant, Method: r.method,
		Route:   "s3",
		Subject: "/" + o.bucket, Outcome: "done",
	}
	if o.key != "" {
		a.Subject += "/" + o.key[:min(len(o.key), model.MaxS3KeyBytes)]
	}
	if key, token := r.signer(); token != "" {
		a.Session = strings.Clone(key) // the original shares its memory with all headers
	}
	if r.op != nil {
		a.Operation = r.op.name
	}
	if err != nil {
		e := s3err.From(lockError(err))
		a.Outcome = e.Code
		a.Status = e.Status
	}
	return a
}

func isDenial(code string) bool {
	switch code {
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "RequestTimeTooSkewed", "ExpiredToken",
		"InvalidToken", "InvalidIdentityToken", "InvalidClientTokenId", "MissingAuthenticationToken",
		"ExpiredTokenException":
		return true
	}
	return false
}

// reportSTS audits a new session or a denial, and logs an internal error.
func (r *request) reportSTS(o sts.Outcome) {
	a := r.auditRecord(r.object, nil)
	a.Operation = o.Action
	a.Detail = o.Session
	a.Body = o.Policy
	if o.Who != nil {
		a.Affected = cmp.Or(o.Who.Tenant, model.DefaultTenant)
	}
	switch {
	case o.Session != "" && r.Audit != nil:
		a.Kind = api.AuditRoutine
		r.Audit(o.Who, a)
	// Sent is the error that the client got. Without one and without a new session, there is nothing to record.
	case o.Sent == nil:
	case o.Sent.Status == http.StatusInternalServerError && r.ctx.Err() == nil:
		r.Log.Error("an STS request failed", "request_id", r.front.ID(), "error", o.Cause)
	case isDenial(o.Sent.Code) && r.Refused != nil:
		a.Outcome = o.Sent.Code
		a.Status = o.Sent.Status
		r.Refused(o.Who, a)
	}
}

// report logs an internal error, audits a denial of access to an object, and returns the error in S3's form.
func (r *request) report(o *object, err error) *s3err.Error {
	e := s3err.From(lockError(err))
	switch {
	// A cancelled request also ends as InternalError, which is not worth logging.
	case e.Code == s3err.InternalError.Code && r.ctx.Err() == nil:
		r.Log.Error("an S3 request failed", "request_id", r.front.ID(), "error", err)
	case isDenial(e.Code) && r.Refused != nil:
		r.Refused(r.Who, r.auditRecord(o, err))
		if r.Who != nil { // strangers must not fill a tenant's files
			_ = r.issuePermits(o, false) // it fails only for an allowed access
		}
	}
	return e
}
