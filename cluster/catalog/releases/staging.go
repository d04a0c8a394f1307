package releases

import (
	"slices"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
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
func (c *State) beginStaging(e core.Entry, tenant, dir string) *messages.CommandResult {
	if refused := c.CheckQuota(tenant, quota.Usage{Files: 1}); refused != nil {
		return refused
	}
	name := model.StagingSegment + "/" + table.Hex(e.UniqueID(), 16) + "/"
	parent, tiers := dir[:1+strings.LastIndexByte(dir[:len(dir)-1], '/')], tier.NewTable(c.ClusterRow.Tiers)
	if parent == "/" || tiers.For(parent+name) != tiers.For(dir) {
		parent = dir
	}
	c.setRecord(e, tenant, release.StagingRecord(parent+name), &messages.FileRow{ModifiedUnixMs: e.Cmd.ProposedUnixMs})
	return &messages.CommandResult{Version: e.Index, Details: map[string]string{"path": parent + name}}
}

// discardStaging ends a managed staging directory, and removes a bounded number of its files.
func (c *State) discardStaging(e core.Entry, tenant, staging string) *messages.CommandResult {
	res, after := &messages.CommandResult{Version: e.Index}, ""
	for range model.MaxReleaseFiles / model.MaxListLimit {
		var files []*messages.ListedFile
		files, _, after = c.List(tenant, staging, "", "", model.MaxListLimit)
		for _, f := range files {
			c.RemoveFile(e, tenant, f.Path, f.Row)
		}
	}
	if after != "" {
		res.Id = 1
	}
	c.dropRecord(tenant, release.StagingRecord(staging))
	return res
}

// checkStaged refuses a directory that is empty, or in a managed staging directory that has ended.
func (c *State) checkStaged(tenant string, source Content) *messages.CommandResult {
	if refused := c.CheckStaging(tenant, source.dir); refused != nil || len(source.Files) > 0 {
		return refused
	}
	return refusal.New(model.ReasonEmptyDirectory, "directory", source.dir)
}

// CheckStaging refuses a directory in a managed staging directory that has ended, because files may be missing.
func (c *State) CheckStaging(tenant, dir string) *messages.CommandResult {
	if staging := release.StagingDir(dir); staging != "" &&
		!c.Exists(namespace.FileKey(tenant, release.StagingRecord(staging))) {
		return refusal.New(model.ReasonNoStaging, "directory", staging)
	}
	return nil
}

// removeStaged removes files that were published or renamed, and ends their directory if it is a managed one.
func (c *State) removeStaged(e core.Entry, tenant string, source Content) {
	for _, f := range slices.Concat(source.Files, source.Markers) {
		c.RemoveFile(e, tenant, source.dir+f.Path, f.Row)
	}
	if release.StagingDir(source.dir) == source.dir {
		c.dropRecord(tenant, release.StagingRecord(source.dir))
	}
}

// RenewStaging restarts the idle time of the managed staging directory in which a file row was just stored, or
// which is the target of an upload whose record was. Each part stores the record again.
func (c *State) RenewStaging(key string) {
	tenant, path := namespace.SplitFileKey(key[len(table.PrefixFile):])
	if strings.HasPrefix(path, model.UploadsDir) {
		path = lifecycle.TargetOf(c.FileAt(key))
	}
	staging := release.StagingDir(path)
	if staging == "" {
		return
	}
	recordKey := namespace.FileKey(tenant, release.StagingRecord(staging))
	record, stored := c.FileAt(recordKey), c.FileAt(key).GetAgesFromMs()
	if record != nil && record.AgesFromMs < stored {
		record.AgesFromMs = stored
		c.SetRow(recordKey, record)
	}
}
