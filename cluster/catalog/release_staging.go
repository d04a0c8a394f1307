package catalog

import (
	"slices"
	"strings"

	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// A managed staging directory has a record, as a multipart upload does. While the record exists, no rule removes a file
// of the directory. Without the record the directory cannot be published, and its files expire.

// beginStaging creates a managed staging directory whose files get the tier of dir.
func (c *Catalog) beginStaging(e entry, tenant, dir string) *messages.CommandResult {
	if refused := c.checkQuota(tenant, quota.Usage{Files: 1}); refused != nil {
		return refused
	}
	name := model.StagingSegment + "/" + hex(e.uniqueID(), 16) + "/"
	parent, tiers := dir[:1+strings.LastIndexByte(dir[:len(dir)-1], '/')], tier.NewTable(c.cluster.Tiers)
	if parent == "/" || tiers.For(parent+name) != tiers.For(dir) {
		parent = dir
	}
	c.setRecord(e, tenant, release.StagingRecord(parent+name), &messages.FileRow{ModifiedUnixMs: e.cmd.ProposedUnixMs})
	return &messages.CommandResult{Version: e.index, Details: map[string]string{"path": parent + name}}
}

// discardStaging ends a managed staging directory, and removes a bounded number of its files.
func (c *Catalog) discardStaging(e entry, tenant, staging string) *messages.CommandResult {
	res, after := &messages.CommandResult{Version: e.index}, ""
	for range model.MaxReleaseFiles / model.MaxListLimit {
		var files []*messages.ListedFile
		files, _, after = c.List(tenant, staging, "", "", model.MaxListLimit)
		for _, f := range files {
			c.removeFile(e, tenant, f.Path, f.Row)
		}
	}
	if after != "" {
		res.Id = 1
	}
	c.dropRecord(tenant, release.StagingRecord(staging))
	return res
}

// checkStaged refuses a directory that is empty, or in a managed staging directory that has ended.
func (c *Catalog) checkStaged(tenant string, source content) *messages.CommandResult {
	if refused := c.checkStaging(tenant, source.dir); refused != nil || len(source.files) > 0 {
		return refused
	}
	return refuse(model.ReasonEmptyDirectory, "directory", source.dir)
}

// checkStaging refuses a directory in a managed staging directory that has ended, because files may be missing.
func (c *Catalog) checkStaging(tenant, dir string) *messages.CommandResult {
	if staging := release.StagingDir(dir); staging != "" && !c.exists(fileKey(tenant, release.StagingRecord(staging))) {
		return refuse(model.ReasonNoStaging, "directory", staging)
	}
	return nil
}

// removeStaged removes files that were published or renamed, and ends their directory if it is a managed one.
func (c *Catalog) removeStaged(e entry, tenant string, source content) {
	for _, f := range slices.Concat(source.files, source.markers) {
		c.removeFile(e, tenant, source.dir+f.Path, f.Row)
	}
	if release.StagingDir(source.dir) == source.dir {
		c.dropRecord(tenant, release.StagingRecord(source.dir))
	}
}

// renewStaging restarts the idle time of the managed staging directory in which a file row was just stored, or
// which is the target of an upload whose record was. Each part stores the record again.
func (c *Catalog) renewStaging(key string) {
	tenant, path := SplitFileKey(key[len(prefixFile):])
	if strings.HasPrefix(path, model.UploadsDir) {
		path = lifecycle.TargetOf(c.fileAt(key))
	}
	staging := release.StagingDir(path)
	if staging == "" {
		return
	}
	recordKey := fileKey(tenant, release.StagingRecord(staging))
	record, stored := c.fileAt(recordKey), c.fileAt(key).GetAgesFromMs()
	if record != nil && record.AgesFromMs < stored {
		record.AgesFromMs = stored
		c.setRow(recordKey, record)
	}
}
