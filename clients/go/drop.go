package tiercel

import (
	"context"
	"errors"
	"net/http"
	"time"

	"tiercel/cluster/model"
)

// DropUnreadable permanently deletes one version of a file if it is in tier 3, is not locked, and a read of it fails
// because it is stranded or corrupt. Otherwise it returns why the version is kept. With dryRun it only checks.
func (c *Client) DropUnreadable(ctx context.Context, path string, version uint64, dryRun bool) (string, error) {
	op := "drop " + path
	info, err := c.HeadVersion(ctx, path, version)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		return "replaced or deleted meanwhile", nil
	case err != nil:
		return "", err
	case info.Tier != "3":
		return "not in tier 3", nil
	case info.Lock.LegalHold || info.Lock.RetainUntil.Time().After(time.Now()):
		return "locked", nil
	}
	_, err = c.GetVersion(ctx, path, version, discard{}, Resume{}, nil)
	var why *model.Error
	stranded := errors.As(err, &why) && why.Details[model.DetailReason] == model.ReasonStranded
	switch {
	case err == nil:
		return "readable", nil
	case !stranded && model.CodeOf(err) != model.CodeCorrupt:
		return "", err
	case dryRun:
		return "", nil
	}
	// Delete the current file first. With versioning this leaves a marker, so that no older version becomes current.
	err = c.delete(ctx, &call{
		op: op, method: http.MethodDelete, path: "/files" + path, header: http.Header{"If-Match": {info.ETag}},
	})
	if err == nil || model.CodeOf(err) == model.CodePreconditionFailed {
		err = c.DeleteVersion(ctx, path, version)
	}
	if model.CodeOf(err) == model.CodeNotFound {
		return "", nil
	}
	return "", err
}

// discard is a Sink that keeps nothing.
type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) Restart() error              { return nil }
