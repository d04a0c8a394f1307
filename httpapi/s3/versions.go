package s3

import (
	"net/http"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

const rootVersioning = "VersioningConfiguration"

type versioning struct {
	Status, MfaDelete string `xml:",omitempty"`
}

// versioningRules returns the versioning rules at and below the bucket. The first may be that of the whole tenant.
func (r *request) versioningRules() ([]*messages.VersioningRow, error) {
	reply, err := messages.Ask(r.ctx, r.Store, r.Tenant, &messages.VersioningQuery{Prefix: "/" + r.bucket + "/"})
	return reply.GetRules(), err
}

// bucketRule returns the versioning rule that applies to the whole bucket, or nil.
func (r *request) bucketRule() (*messages.VersioningRow, error) {
	rules, err := r.versioningRules()
	// If no rule covers the whole bucket, the first one is for a directory within it.
	if len(rules) == 0 || !strings.HasPrefix("/"+r.bucket+"/", rules[0].Prefix) {
		return nil, err
	}
	return rules[0], err
}

func (r *request) getVersioning() error {
	var out versioning
	switch rule, err := r.bucketRule(); {
	case err != nil:
		return err
	case rule == nil:
	case rule.State == messages.VersioningState_VERSIONING_ENABLED:
		out.Status = "Enabled"
	default:
		out.Status = "Suspended"
	}
	return r.reply(rootVersioning, out)
}

// putVersioning enables or suspends versioning. It applies to the next write, on every node.
func (r *request) putVersioning() error {
	var in versioning
	if err := r.decode(rootVersioning, &in); err != nil {
		return err
	}
	rule := &messages.SetVersioning{Tenant: r.Tenant, Prefix: "/" + r.bucket + "/", ByAdmin: r.isAdmin()}
	switch {
	case in.MfaDelete != "" && in.MfaDelete != "Disabled":
		return s3err.Unsupported("MfaDelete is not supported; nothing was changed")
	case in.Status == "Enabled":
		rule.State = messages.VersioningState_VERSIONING_ENABLED
	case in.Status == "Suspended":
		rule.State = messages.VersioningState_VERSIONING_SUSPENDED
	default:
		return s3err.MalformedXML
	}
	return r.Store.SetVersioning(r.ctx, rule)
}

// The rest of this file has the object lock of buckets. It is a part of their versioning rule. A LockRule without a
// mode enables object lock, and has no default retention.

const (
	rootLock    = "ObjectLockConfiguration"
	daySeconds  = 24 * 3600
	yearSeconds = 365 * daySeconds
)

type lockConfiguration struct {
	ObjectLockEnabled string
	Rule              *struct{ DefaultRetention defaultRetention }
}

type defaultRetention struct {
	Mode        string
	Days, Years *int64
}

func errBucketState(message string) error {
	return s3err.New(http.StatusConflict, "InvalidBucketState", "%s", message)
}

func (r *request) getLockConfiguration() error {
	rule, err := r.bucketRule()
	if err != nil {
		return err
	}
	lock := rule.GetLock()
	out := lockConfiguration{ObjectLockEnabled: "Enabled"}
	if lock == nil {
		return r.errNotConfigured("ObjectLockConfigurationNotFoundError",
			"Object Lock configuration does not exist for this bucket.")
	}
	if lock.Mode != 0 {
		kept := defaultRetention{Mode: modeName(model.LockMode(lock.Mode))}
		if seconds := int64(lock.Seconds); lock.InYears {
			kept.Years = new(seconds / yearSeconds)
		} else {
			kept.Days = new((seconds + daySeconds - 1) / daySeconds) // the HTTP API can set parts of a day
		}
		out.Rule = &struct{ DefaultRetention defaultRetention }{kept}
	}
	return r.reply(rootLock, out)
}

func (r *request) putLockConfiguration() (err error) {
	if len(r.document) == 0 {
		return s3err.New(http.StatusBadRequest, "MissingRequestBodyError", "Request Body is empty")
	}
	var in lockConfiguration
	if r.decode(rootLock, &in) != nil || in.ObjectLockEnabled != "Enabled" {
		return s3err.MalformedXML
	}
	lock := &messages.LockRule{}
	if in.Rule != nil {
		if lock, err = in.Rule.DefaultRetention.rule(); err != nil {
			return err
		}
	}
	switch rule, err := r.bucketRule(); {
	case err != nil:
		return err
	case rule.GetState() != messages.VersioningState_VERSIONING_ENABLED:
		return errBucketState("Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration")
	}
	return r.setLockRule(lock)
}

func (d defaultRetention) rule() (*messages.LockRule, error) {
	name := "Days"
	count := d.Days
	unit := int64(daySeconds)
	if d.Years != nil {
		name = "Years"
		count = d.Years
		unit = yearSeconds
	}
	switch {
	case lockModes[d.Mode] == model.NoRetention || (d.Days == nil) == (d.Years == nil):
		return nil, s3err.MalformedXML
	case *count < 1:
		return nil, s3err.New(http.StatusBadRequest, "InvalidRetentionPeriod",
			"Default retention period must be a positive integer value.")
	case *count > model.MaxKeepSeconds/unit:
		return nil, s3err.InvalidArgument(name, strconv.FormatInt(*count, 10), "Default retention period too large.")
	}
	return &messages.LockRule{
		Mode: uint32(lockModes[d.Mode]), Seconds: uint64(*count * unit), InYears: d.Years != nil,
	}, nil
}

func (r *request) setLockRule(lock *messages.LockRule) error {
	return r.Store.SetVersioning(r.ctx, &messages.SetVersioning{
		Tenant: r.Tenant, Prefix: "/" + r.bucket + "/", State: messages.VersioningState_VERSIONING_ENABLED, Lock: lock,
		ByAdmin: r.isAdmin(),
	})
}

func (r *request) asksForLock() bool {
	return strings.EqualFold(r.field("x-amz-bucket-object-lock-enabled"), "true")
}

// lockNewBucket enables object lock if CreateBucket asks for it. A default retention that the directory has already
// stays. After an error it removes the bucket's record, so that a retry does not find a bucket without object lock.
func (r *request) lockNewBucket() error {
	if !r.asksForLock() {
		return nil
	}
	rule, err := r.bucketRule()
	// setLockRule also enables versioning, which object lock needs.
	if err == nil && rule.GetLock() == nil {
		err = r.setLockRule(&messages.LockRule{})
	}
	if err != nil {
		_ = r.writeBucket(nil, nil) // the client gets the first error
	}
	return err
}
