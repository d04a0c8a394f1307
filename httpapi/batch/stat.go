package batch

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/files"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/credit"
	"tiercel/messages"
)

// Stat answers POST /batch/stat. Clients leave out writes because of its answer, so it never answers without a
// master.
func Stat(c *request.Call) error {
	if _, err := parse.StrictQuery(c.Query); err != nil {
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
	lookups, ctx := errgroup.WithContext(c.Context())
	lookups.SetLimit(statAhead)
	tenant := c.Tenant()
	files := make([]api.FileDetails, len(paths))
	for i, path := range paths {
		lookups.Go(func() (err error) {
			files[i], err = detailsOf(ctx, c.Env.Gateway, tenant, path)
			return err
		})
	}
	if err := lookups.Wait(); err != nil {
		return err
	}
	missing := func(f api.FileDetails) bool { return f.Path == "" }
	return c.AnswerValue(api.FileDetailsList{Files: slices.DeleteFunc(files, missing)})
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
		ETag:           string(parse.AppendETag(nil, row.Version, row.Crc32C)),
		ChecksumCRC32C: string(parse.AppendChecksum(nil, row.Crc32C)),
		ContentType:    model.DecodeContentType(row.ContentType), Meta: map[string]string{}, InDoubt: inDoubt(stat),
	}
	maps.Copy(d.Meta, model.DecodeMeta(row.Meta).User)
	return d, nil
}

// inDoubt reports whether a volume of the file has lost content, or has no sound replica on a worker that is up.
func inDoubt(stat *messages.StatReply) bool {
	for _, v := range stat.Volumes {
		sound := false
		for _, m := range v.Members {
			whole := m.Verified || v.State == messages.VolumeState_OPEN
			sound = sound || whole && !m.Damaged && !slices.Contains(stat.Away, m.Node)
		}
		if !sound || len(v.Lost) > 0 {
			return true
		}
	}
	return false
}
