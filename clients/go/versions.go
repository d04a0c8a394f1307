package tiercel

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"tiercel/httpapi/api"
)

// Now, as a moment, is the newest state of the files. All pages of one listing show the same state.
const Now api.Timestamp = "now"

// Versioning returns the rules that say which directories keep old versions.
func (c *Client) Versioning(ctx context.Context) (api.VersioningRules, error) {
	return get[api.VersioningRules](ctx, c, "versioning", "/versioning", nil)
}

// SetVersioning changes the rule of a directory, and returns all rules.
func (c *Client) SetVersioning(ctx context.Context, change api.VersioningChange) (api.VersioningRules, error) {
	return doJSON[api.VersioningRules](ctx, c, order{
		op: "versioning " + change.Prefix, method: http.MethodPut, path: "/versioning", body: change,
	})
}

// Versions yields versions of one file, or of all files below a path that ends with "/", for each newest first. If at
// is empty it yields all versions and delete markers. Otherwise it yields the versions that were current at that
// moment, or conflict if versioning has not kept them all. It ends after an error.
func (c *Client) Versions(ctx context.Context, path string, at api.Timestamp) iter.Seq2[api.FileVersion, error] {
	by := "path"
	if strings.HasSuffix(path, "/") {
		by = "prefix"
	}
	return Pages(func(cursor string) ([]api.FileVersion, string, error) {
		page, err := get[api.VersionListing](ctx, c, "list "+path, "/versions",
			given(by, path, "at", string(at), "cursor", cursor))
		return page.Versions, page.NextCursor, err
	})
}

// Rollback restores old versions atomically. See api.Rollback for the limits.
func (c *Client) Rollback(ctx context.Context, steps []api.VersionRef) error {
	return c.do(ctx, order{
		op: "roll back", method: http.MethodPost, path: "/rollback", body: api.Rollback{Steps: steps},
	})
}

// DeleteVersion permanently removes a version or a delete marker. It returns not_found if there is none. If it was the
// newest version of its path, the previous one becomes current.
func (c *Client) DeleteVersion(ctx context.Context, path string, version uint64) error {
	return c.deleteFile(ctx, path, given("version", strconv.FormatUint(version, 10)))
}

// versionQuery returns the query that reads a version. 0 is the current one.
func versionQuery(version uint64) url.Values {
	if version == 0 {
		return nil
	}
	return given("version", strconv.FormatUint(version, 10))
}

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
	return c.deleteFile(ctx, path, given("version", strconv.FormatUint(version, 10), "bypass_governance", "true"))
}

func lockOf(h http.Header) api.Lock {
	lock := api.Lock{RetentionMode: h.Get("X-Storage-Retention-Mode"), LegalHold: h.Get("X-Storage-Legal-Hold") == "on"}
	if until := h.Get("X-Storage-Retain-Until"); until != "" {
		lock.RetainUntil = new(api.Timestamp(until))
	}
	return lock
}
