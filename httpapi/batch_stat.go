package httpapi

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/credit"
	"tiercel/messages"
)

// statFiles answers POST /batch/stat. Clients leave out writes because of its answer, so it never answers without a
// master.
func (c *call) statFiles() error {
	tenant, err := readTenant(c.h.tenant)
	if err == nil {
		_, err = strictQuery(c.query)
	}
	if err != nil {
		return err
	}
	held := c.share(credit.Small)
	defer held.close()
	paths, ranges, err := c.readPaths(&held)
	if err != nil {
		return err
	}
	if len(paths) > model.MaxListLimit || ranges != nil {
		return badJSON("the body must be {\"paths\":[…]} with at most %d paths", model.MaxListLimit)
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(statAhead)
	files := make([]api.FileDetails, len(paths))
	for i, path := range paths {
		lookups.Go(func() (err error) {
			files[i], err = detailsOf(ctx, c.s.gw, tenant, path)
			return err
		})
	}
	if err := lookups.Wait(); err != nil {
		return err
	}
	missing := func(f api.FileDetails) bool { return f.Path == "" }
	return c.answerValue(api.FileDetailsList{Files: slices.DeleteFunc(files, missing)})
}

// detailsOf returns the zero value if there is no such file.
func detailsOf(ctx context.Context, gw Gateway, tenant, path string) (d api.FileDetails, err error) {
	stat, err := statFile(ctx, gw, tenant, path, true)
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
		ETag: string(appendETag(nil, row.Version, row.Crc32C)), ChecksumCRC32C: string(appendChecksum(nil, row.Crc32C)),
		ContentType: model.DecodeContentType(row.ContentType), Meta: map[string]string{}, InDoubt: inDoubt(stat),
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
