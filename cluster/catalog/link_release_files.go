package catalog

import (
	"maps"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// wantsReleaseFile reports whether an incoming file belongs to a missing release, and is not stored or must be
// repaired.
func (c *Catalog) wantsReleaseFile(l *linkEnd, in, local *messages.LinkEntry) bool {
	place, _ := release.Parse(in.Path)
	if place.Kind != release.KindFile || in.Row == nil || release.IsMarker(in.Path) || model.InStaging(in.Path) ||
		!c.exists(l.incompleteKey(release.FilesDir(place.Directory, place.Key))) {
		return false
	}
	if c.exists(fileKey(l.row.Scope.Tenant, release.IDPath(place.Directory, place.Key))) {
		return local.Lost && link.HasContent(local.Row, in)
	}
	return local.Lost || !link.HasContent(local.Row, in)
}

// releaseContent combines the names of the content of a release's stored files. Two releases may have the same id and
// other content, because checksums do not identify it.
func (c *Catalog) releaseContent(tenant string, r *messages.Release) (sum uint64) {
	stored, _ := c.contentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles)
	for _, f := range stored.files {
		sum = scramble(sum + f.Row.LinkStamp.GetContent())
	}
	return sum
}

// maxSearchedReleases limits the releases in which an offered file is looked for.
const maxSearchedReleases = 16

// applyOfferedReleaseFile stores a file of a release if the directory or one of its releases has the same file.
func (c *Catalog) applyOfferedReleaseFile(e entry, l *linkEnd, in *messages.LinkEntry) messages.LinkVerdict {
	place, _ := release.Parse(in.Path)
	tenant, local := l.row.Scope.Tenant, c.linkEntry(l, in.Path)
	if !c.wantsReleaseFile(l, in, local) {
		return messages.LinkVerdict_LINK_DONE
	}
	paths := []string{place.Directory + place.Relative}
	c.ascend(fileKey(tenant, release.IDPath(place.Directory, "")), func(id, _ string) bool {
		paths = append(paths, release.FilesDir(place.Directory, id)+place.Relative)
		return len(paths) <= maxSearchedReleases
	})
	for _, path := range paths {
		same := c.fileAt(fileKey(tenant, path))
		if !link.HasContent(same, in) || same.Tier != in.Row.Tier || same.ContentType != in.Row.ContentType ||
			!maps.Equal(same.Meta, in.Row.Meta) || c.unreadable(same) {
			continue
		}
		if c.checkQuota(tenant, quota.Usage{Bytes: quota.ChargeSharedMeta(same.Meta), Files: 1}) != nil {
			return messages.LinkVerdict_LINK_NO_QUOTA
		}
		if c.shareCharge(e, tenant, same) {
			c.setRow(fileKey(tenant, path), same)
		}
		row := c.sharedCopy(e, same)
		row.LinkStamp, row.ModifiedUnixMs = in.Stamp, in.Row.ModifiedUnixMs
		c.addVersion(e, tenant, in.Path, local.Row, row)
		c.limitIncomplete(l)
		return messages.LinkVerdict_LINK_DONE
	}
	local.Stamp = in.Stamp // a repair is no conflict
	return c.awaitContent(l, in, local, c.chargeFor(link.Attributes(tenant, in)), messages.LinkVerdict_LINK_SEND)
}

// receiveReleaseFile is receiveFile for a file of a release.
func (c *Catalog) receiveReleaseFile(e entry, file *messages.FileAttributes) *messages.CommandResult {
	place, _ := release.Parse(file.Path)
	l := c.linkOver(file.Tenant, place.Directory)
	if l == nil || !validStamp(l, file.LinkStamp) {
		return refuse("no_link")
	}
	in := &messages.LinkEntry{
		Path: file.Path, Stamp: file.LinkStamp, Row: &messages.FileRow{SizeBytes: file.SizeBytes, Crc32C: file.Crc32C},
	}
	res := &messages.CommandResult{Version: e.index}
	if c.wantsReleaseFile(l, in, c.linkEntry(l, file.Path)) {
		if res = c.dispatch(e); res.GetCode() == "" {
			c.limitIncomplete(l)
		}
	}
	if res.GetCode() == "" {
		c.dropFiles(l, c.arriving(l, file.Path))
	}
	return res
}

// checkReleaseRoom changes the verdicts on offered files of a release that do not fit the quota together. It drops the
// files that have arrived, so that incomplete releases do not take the room from each other.
func (c *Catalog) checkReleaseRoom(l *linkEnd, entries []*messages.LinkEntry, verdicts []byte) {
	tenant, stored, fits := l.row.Scope.Tenant, "", true
	var more quota.Usage
	var wanted []int
	for i, in := range entries {
		place, _ := release.Parse(in.Path)
		if verdict := messages.LinkVerdict(verdicts[i]); place.Kind == release.KindFile &&
			verdict != messages.LinkVerdict_LINK_DONE {
			stored, wanted = release.FilesDir(place.Directory, place.Key), append(wanted, i)
			fits = fits && verdict != messages.LinkVerdict_LINK_NO_QUOTA
			more = more.Plus(c.chargeFor(link.Attributes(tenant, in)))
			for _, part := range c.arriving(l, in.Path) {
				more = more.Minus(quota.Charged(part.Row))
			}
		}
	}
	if stored == "" || fits && c.checkQuota(tenant, more) == nil {
		return
	}
	c.dropIncomplete(l, stored)
	for _, i := range wanted {
		c.dropFiles(l, c.arriving(l, entries[i].Path))
		verdicts[i] = byte(messages.LinkVerdict_LINK_NO_QUOTA)
	}
}
