package batch

import (
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"slices"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Stat answers POST /batch/stat. Clients leave out writes because of its answer, so it never answers without a
// master. A file that the caller may not read is left out, like one that does not exist.
func Stat(c *request.Call) error {
	params, err := parse.StrictQuery(c.Query, "release", "confirm")
	if err != nil {
		return err
	}
	confirm, err := parse.HasFlag(c.Query, "confirm")
	if err != nil {
		return err
	}
	held := c.Share(credit.Small)
	defer held.Close()
	paths, ranges, err := readPaths(c, &held)
	if err != nil {
		return err
	}
	if len(paths) > model.MaxListLimit || ranges != nil {
		return parse.BadJSON("the body must be {\"paths\":[…]} with at most %d paths", model.MaxListLimit)
	}
	if err := c.DecideEach(); err != nil {
		return err
	}
	paths = slices.DeleteFunc(paths, func(path string) bool {
		allowed, failure := c.Allows(access.Describe, access.File, path)
		err = cmp.Or(err, failure)
		return !allowed
	})
	if err != nil {
		return err
	}
	// With ?confirm, the client skips the writes of the files that it finds, so the response waits for the standby of a
	// two-node cluster, as a write of tier 1 would. That appends to the log, which a caller who may only read must not
	// cause.
	writable := func(path string) bool { return c.May(access.Write, access.File, path) }
	var found []api.FileDetails
	if ref, given := params["release"]; given && len(paths) > 0 {
		confirm = confirm && slices.ContainsFunc(paths, writable) // a publish of staged files waits at any tier
		found, err = statReleased(c, paths, ref)
	} else {
		found, err = statAll(c, paths, func(path string) string { return path })
		confirm = confirm && slices.ContainsFunc(found, func(f api.FileDetails) bool {
			return model.Tier(f.Tier) == model.TierCritical && writable(f.Path)
		})
	}
	if err != nil {
		return err
	}
	// Package request waits for the standby before it sends a response that has Confirms set.
	c.Confirms = confirm
	return c.AnswerValue(api.FileDetailsList{Files: found})
}

// statAll describes those of paths that exist. stored returns the path of a file's row.
func statAll(c *request.Call, paths []string, stored func(string) string) ([]api.FileDetails, error) {
	tenant := c.Tenant()
	done, err := credit.AwaitListingTurn(c.Context(), tenant, uint32(max(1, len(paths))))
	if err != nil {
		return nil, err
	}
	defer done()
	found := make([]api.FileDetails, len(paths))
	err = env.All(c.Context(), c.Env.Config.Env, len(paths), statAhead, func(ctx context.Context, i int) (err error) {
		// The response has the path that the client has named, not the one under which a release stores the file.
		if found[i], err = detailsOf(ctx, c.Env.Gateway, tenant, stored(paths[i])); found[i].Path != "" {
			found[i].Path = paths[i]
		}
		return err
	})
	return slices.DeleteFunc(found, func(f api.FileDetails) bool { return f.Path == "" }), err
}

// statReleased is statAll in the release of the first path.
func statReleased(c *request.Call, paths []string, ref string) ([]api.FileDetails, error) {
	r, err := resolveRelease(c, paths, ref)
	if err != nil {
		return nil, err
	}
	paths = slices.DeleteFunc(paths, func(p string) bool {
		return len(releases.StoredPath(r, p)) > model.MaxStoredPathBytes // no file of the release has it
	})
	found, err := statAll(c, paths, func(path string) string { return releases.StoredPath(r, path) })
	if err == nil && len(found) < len(paths) {
		err = checkMissing(c.Context(), files.Releases(c), r)
	}
	return found, err
}

// detailsOf returns the zero value if there is no such file.
func detailsOf(ctx context.Context, gw backend.Gateway, tenant, path string) (d api.FileDetails, err error) {
	stat, err := files.Stat(ctx, gw, tenant, path, true)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		return d, nil
	case err != nil:
		return d, err
	case stat.Unchecked:
		return d, model.Errorf(model.CodeNoMaster, "stat", "no master can confirm what is stored; try again")
	}
	row := stat.Row
	d = api.FileDetails{
		Path: path, SizeBytes: int64(row.SizeBytes), Tier: int(row.Tier),
		ETag:           string(row.AppendETag(nil)),
		ChecksumCRC32C: string(parse.AppendFileChecksum(nil, row)),
		SHA256:         hex.EncodeToString(row.SHA256()),
		PartsSHA256:    hex.EncodeToString(row.Digests.GetPartsSha256()),
		ContentType:    model.DecodeContentType(row.ContentType), Meta: map[string]string{}, InDoubt: inDoubt(stat),
	}
	maps.Copy(d.Meta, model.DecodeMeta(row.Meta).User)
	return d, nil
}

// inDoubt reports whether a volume of the file has lost content, or has too few sound members on workers that are up.
// A read needs one replica, or k different fragments of a coded volume.
func inDoubt(stat *messages.StatReply) bool {
	for _, v := range stat.Volumes {
		sound := func(m *messages.VolumeMember) bool {
			// Copies are verified only when their volume is sealed.
			whole := m.Verified || v.State == messages.VolumeState_OPEN
			return whole && !m.Damaged && !slices.Contains(stat.Away, m.Disk)
		}
		if v.Tolerates(sound) < 0 || len(v.Lost) > 0 {
			return true
		}
	}
	return false
}
