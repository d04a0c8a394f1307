package tiercel

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"tiercel/httpapi/api"
)

// SetLock changes the retention or the legal hold of a version; conflict if its retention forbids that. With
// bypassGovernance, which needs the role admin, it may shorten or remove a governance retention.
func (c *Client) SetLock(ctx context.Context, change api.LockChange, bypassGovernance bool) error {
	o := order{op: "lock " + change.Path, method: http.MethodPut, path: "/lock", body: change}
	if bypassGovernance {
		o.query = url.Values{"bypass_governance": {"true"}}
	}
	return c.do(ctx, o)
}

// DeleteGovernedVersion is DeleteVersion that bypasses a governance retention. It needs the role admin.
func (c *Client) DeleteGovernedVersion(ctx context.Context, path string, version uint64) error {
	return c.remove(ctx, path, given("version", strconv.FormatUint(version, 10), "bypass_governance", "true"))
}

func lockOf(h http.Header) api.Lock {
	lock := api.Lock{RetentionMode: h.Get("X-Storage-Retention-Mode"), LegalHold: h.Get("X-Storage-Legal-Hold") == "on"}
	if until := h.Get("X-Storage-Retain-Until"); until != "" {
		lock.RetainUntil = new(api.Timestamp(until))
	}
	return lock
}
