package files

import (
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// ChangeLock answers PUT /lock: 204.
func ChangeLock(c *request.Call) error {
	f := c.ReadObject("path", "version", "retention_mode", "retain_until", "legal_hold")
	bypass, err := c.BypassesGovernance()
	f.Check(err)
	path := f.Path("path", model.CheckStoredPath)
	f.Check(parse.CheckWritable(path))
	change := &messages.ChangeVersion{
		Action: messages.ChangeVersion_SET_LOCK, Tenant: c.Tenant(), Path: path, VersionId: f.Count("version"),
		Lock: messages.LockOf(decodeLock(f, c.Start)), SetRetention: f.Has("retention_mode"), BypassGovernance: bypass,
	}
	if f.Err != nil {
		return f.Err
	}
	if change.SetRetention {
		f.Check(c.Authorize(access.SetRetention, access.File, path))
	}
	if f.Has("legal_hold") {
		// Only an admin can release a hold that an admin has set.
		change.Lock.HoldByAdmin = access.Holds(c.Who, model.ActionAdmin)
		f.Check(c.Authorize(access.SetLegalHold, access.File, path))
	}
	if bypass {
		f.Check(c.Authorize(access.Bypass, access.File, path))
	}
	if f.Err != nil {
		return f.Err
	}
	_, err = c.Env.Gateway.ChangeVersion(c.Context(), change)
	return c.AnswerEmpty(err)
}

// decodeLock reads the retention and the legal hold of an api.LockChange.
func decodeLock(f *parse.Fields, now time.Time) (lock model.Lock) {
	f.Require(f.Has("legal_hold") || f.Has("retention_mode"), `give "retention_mode", "legal_hold", or both`)
	if f.Has("legal_hold") {
		lock.LegalHold = new(f.Flag("legal_hold"))
	}
	if lock.Mode = lockMode(f, "retention_mode"); lock.Mode == model.NoRetention {
		f.Require(!f.Has("retain_until"),
			`the field "retain_until" needs the "retention_mode" governance or compliance`)
		return lock
	}
	text, _ := f.Object["retain_until"].(string)
	until, err := time.Parse(time.RFC3339, text)
	f.Require(err == nil && until.After(now),
		`the field "retain_until" must be a time in the future, such as 2040-12-24T18:00:00Z`)
	lock.Until = until
	// The retention lasts at least this long, even if the master's clock is ahead of this node's.
	lock.Period = until.Sub(now)
	return lock
}

// lockMode returns a field that names a retention mode; absent or null is none.
func lockMode(f *parse.Fields, key string) model.LockMode {
	name, _ := f.Object[key].(string)
	mode, known := model.ParseLockMode(name)
	f.Require(known || !f.Has(key), `the field %q must be "governance", "compliance" or "none"`, key)
	return mode
}

// decodeLockRule reads the api.DirectoryLock of a versioning change. It returns nil if there is none.
func decodeLockRule(f *parse.Fields) *messages.LockRule {
	enabled := f.Flag("object_lock")
	mode := lockMode(f, "default_retention_mode")
	seconds := f.Count("default_retention_seconds")
	f.Require(enabled || !f.Has("object_lock"),
		`object lock cannot be disabled; "object_lock": true alone removes the default retention`)
	// A default retention is either absent or complete: a mode and a time, with object lock enabled.
	f.Require((mode == model.NoRetention && seconds == 0) ||
		(enabled && mode != model.NoRetention && seconds > 0 && seconds <= model.MaxKeepSeconds),
		`a default retention needs "object_lock": true, "default_retention_mode", and `+
			`"default_retention_seconds" of at most 100 years`)
	if !enabled {
		return nil
	}
	return &messages.LockRule{Mode: uint32(mode), Seconds: seconds}
}

func directoryLockOf(rule *messages.LockRule) api.DirectoryLock {
	out := api.DirectoryLock{ObjectLock: rule != nil, DefaultRetentionSeconds: rule.GetSeconds()}
	if rule.GetMode() != 0 {
		out.DefaultRetentionMode = model.LockMode(rule.Mode).String()
	}
	return out
}

func lockOf(row *messages.FileRow) api.Lock {
	out := api.Lock{LegalHold: row.Lock.GetLegalHold()}
	if mode, until := row.Lock.Retention(); mode != model.NoRetention {
		out.RetentionMode = mode.String()
		out.RetainUntil = render.OptionalTimestamp(until.UnixMilli())
	}
	return out
}

// lockHeaders sets the response headers that show the lock of a version.
func lockHeaders(row *messages.FileRow, h *fasthttp.ResponseHeader) {
	lock := lockOf(row)
	if lock.RetainUntil != nil {
		h.Set("X-Storage-Retention-Mode", lock.RetentionMode)
		h.Set("X-Storage-Retain-Until", string(*lock.RetainUntil))
	}
	if lock.LegalHold {
		h.Set("X-Storage-Legal-Hold", "on")
	}
}
