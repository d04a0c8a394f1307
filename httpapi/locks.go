package httpapi

import (
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// paramBypass asks to override a governance retention. An admin's request that has it goes into the audit log.
const paramBypass = "bypass_governance"

// bypassesGovernance reports whether the request overrides a governance retention. It rejects callers but admins.
func (c *call) bypassesGovernance() (bool, error) {
	bypass, err := hasFlag(c.query, paramBypass)
	if !bypass || err != nil {
		return false, err
	}
	return true, need{role: model.RoleAdmin}.check(c.who)
}

// changeLock answers PUT /lock: 204.
func (c *call) changeLock() (err error) {
	change := &messages.ChangeVersion{Action: messages.ChangeVersion_SET_LOCK}
	if change.Tenant, err = readTenant(c.h.tenant); err != nil {
		return err
	}
	obj, err := c.readObject("path", "version", "retention_mode", "retain_until", "legal_hold")
	if err != nil {
		return err
	}
	if change.BypassGovernance, err = c.bypassesGovernance(); err != nil {
		return err
	}
	if change.Path, err = obj.path("path", model.CheckStoredPath); err != nil {
		return err
	}
	if err := checkWritable(change.Path); err != nil {
		return err
	}
	if change.VersionId, err = obj.count("version"); err != nil {
		return err
	}
	lock, err := decodeLock(obj, c.start)
	if err != nil {
		return err
	}
	change.Lock, change.SetRetention = messages.LockOf(lock), obj["retention_mode"] != nil
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	_, err = c.s.gw.ChangeVersion(ctx, change)
	c.ctx.Response.SetStatusCode(fasthttp.StatusNoContent)
	return err
}

// decodeLock reads the retention and the legal hold of an api.LockChange.
func decodeLock(obj object, now time.Time) (lock model.Lock, err error) {
	if obj["legal_hold"] != nil {
		hold, err := obj.flag("legal_hold")
		if lock.LegalHold = &hold; err != nil {
			return lock, err
		}
	} else if obj["retention_mode"] == nil {
		return lock, badJSON(`give "retention_mode", "legal_hold", or both`)
	}
	if lock.Mode, err = obj.lockMode("retention_mode"); err != nil {
		return lock, err
	}
	if lock.Mode == model.NoRetention {
		if obj["retain_until"] != nil {
			err = badJSON(`the field "retain_until" needs the "retention_mode" governance or compliance`)
		}
		return lock, err
	}
	until, _ := obj["retain_until"].(string)
	if lock.Until, err = time.Parse(time.RFC3339, until); err != nil || !lock.Until.After(now) {
		return lock, badJSON(`the field "retain_until" must be a time in the future, such as 2040-12-24T18:00:00Z`)
	}
	lock.Period = lock.Until.Sub(now)
	return lock, nil
}

// lockMode returns a field that names a retention mode; absent or null is none.
func (o object) lockMode(key string) (model.LockMode, error) {
	name, _ := o[key].(string)
	mode, known := model.ParseLockMode(name)
	if !known && o[key] != nil {
		return 0, badJSON(`the field %q must be "governance", "compliance" or "none"`, key)
	}
	return mode, nil
}

// decodeLockRule reads the api.DirectoryLock of a versioning change. It returns nil if there is none.
func decodeLockRule(obj object) (*messages.LockRule, error) {
	enabled, err := obj.flag("object_lock")
	if err != nil {
		return nil, err
	}
	mode, err := obj.lockMode("default_retention_mode")
	if err != nil {
		return nil, err
	}
	seconds, err := obj.count("default_retention_seconds")
	switch {
	case err != nil:
		return nil, err
	case !enabled && obj["object_lock"] != nil:
		return nil, badJSON(`object lock cannot be disabled; "object_lock": true alone removes the default retention`)
	case (mode == model.NoRetention) != (seconds == 0), seconds > 0 && !enabled, seconds > model.MaxKeepSeconds:
		return nil, badJSON(`a default retention needs "object_lock": true, "default_retention_mode", and ` +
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
		out.RetentionMode, out.RetainUntil = mode.String(), moment(until.UnixMilli())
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
