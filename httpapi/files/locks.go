package files

import (
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// ChangeLock answers PUT /lock: 204.
func ChangeLock(c *request.Call) (err error) {
	change := &messages.ChangeVersion{Action: messages.ChangeVersion_SET_LOCK}
	if change.Tenant, err = parse.Tenant(c.Headers.Tenant); err != nil {
		return err
	}
	obj, err := c.ReadObject("path", "version", "retention_mode", "retain_until", "legal_hold")
	if err != nil {
		return err
	}
	if change.BypassGovernance, err = c.BypassesGovernance(); err != nil {
		return err
	}
	if change.Path, err = obj.Path("path", model.CheckStoredPath); err != nil {
		return err
	}
	if err := parse.CheckWritable(change.Path); err != nil {
		return err
	}
	if change.VersionId, err = obj.Count("version"); err != nil {
		return err
	}
	lock, err := decodeLock(obj, c.Start)
	if err != nil {
		return err
	}
	change.Lock, change.SetRetention = messages.LockOf(lock), obj["retention_mode"] != nil
	ctx, cancel := c.Context(c.Env.Config.RequestTimeout)
	defer cancel()
	_, err = c.Env.Gateway.ChangeVersion(ctx, change)
	c.HTTP.Response.SetStatusCode(fasthttp.StatusNoContent)
	return err
}

// decodeLock reads the retention and the legal hold of an api.LockChange.
func decodeLock(obj parse.Object, now time.Time) (lock model.Lock, err error) {
	if obj["legal_hold"] != nil {
		hold, err := obj.Flag("legal_hold")
		if lock.LegalHold = &hold; err != nil {
			return lock, err
		}
	} else if obj["retention_mode"] == nil {
		return lock, parse.BadJSON(`give "retention_mode", "legal_hold", or both`)
	}
	if lock.Mode, err = lockMode(obj, "retention_mode"); err != nil {
		return lock, err
	}
	if lock.Mode == model.NoRetention {
		if obj["retain_until"] != nil {
			err = parse.BadJSON(`the field "retain_until" needs the "retention_mode" governance or compliance`)
		}
		return lock, err
	}
	until, _ := obj["retain_until"].(string)
	if lock.Until, err = time.Parse(time.RFC3339, until); err != nil || !lock.Until.After(now) {
		return lock,
			parse.BadJSON(`the field "retain_until" must be a time in the future, such as 2040-12-24T18:00:00Z`)
	}
	lock.Period = lock.Until.Sub(now)
	return lock, nil
}

// lockMode returns a field that names a retention mode; absent or null is none.
func lockMode(o parse.Object, key string) (model.LockMode, error) {
	name, _ := o[key].(string)
	mode, known := model.ParseLockMode(name)
	if !known && o[key] != nil {
		return 0, parse.BadJSON(`the field %q must be "governance", "compliance" or "none"`, key)
	}
	return mode, nil
}

// decodeLockRule reads the api.DirectoryLock of a versioning change. It returns nil if there is none.
func decodeLockRule(obj parse.Object) (*messages.LockRule, error) {
	enabled, err := obj.Flag("object_lock")
	if err != nil {
		return nil, err
	}
	mode, err := lockMode(obj, "default_retention_mode")
	if err != nil {
		return nil, err
	}
	seconds, err := obj.Count("default_retention_seconds")
	switch {
	case err != nil:
		return nil, err
	case !enabled && obj["object_lock"] != nil:
		return nil,
			parse.BadJSON(`object lock cannot be disabled; "object_lock": true alone removes the default retention`)
	case (mode == model.NoRetention) != (seconds == 0), seconds > 0 && !enabled, seconds > model.MaxKeepSeconds:
		return nil, parse.BadJSON(`a default retention needs "object_lock": true, "default_retention_mode", and ` +
			`"default_retention_seconds" of at most 100 years`)
	case !enabled:
		return nil, nil
	}
	return &messages.LockRule{Mode: uint32(mode), Seconds: seconds}, nil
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
		out.RetentionMode, out.RetainUntil = mode.String(), render.OptionalTimestamp(until.UnixMilli())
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
