package links

import (
	"bytes"
	"maps"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// wantsReleaseFile reports whether an incoming file belongs to a missing release, and is not stored or must be
// repaired.
func (c *State) wantsReleaseFile(l *End, in, local *messages.LinkEntry) bool {
	place, _ := release.Parse(in.Path)
	// A release has no directory markers and no staged files. The incomplete row exists only while its record is
	// missing. Dropping means that earlier files under the same key are still being removed.
	if place.Kind != release.KindFile || in.Row == nil || release.IsMarker(in.Path) ||
		model.StagingOf(place.Directory+place.Relative) != "" ||
		!c.Exists(l.incompleteKey(release.FilesDir(place.Directory, place.Key))) ||
		c.Dropping(l.Row.Scope.Tenant, place.Directory, place.Key) {
		return false
	}
	if c.Exists(releases.KeyRowAt(l.Row.Scope.Tenant, place.Directory, place.Key)) ||
		c.Activation(l.Row.Scope.Tenant, place.Directory).GetRelease().GetKey() == place.Key {
		// The release is complete, or is being checked. Its files may only be repaired, with the same content.
		return local.Lost && hasHashedContent(local.Row, in)
	}
	return local.Lost || !hasHashedContent(local.Row, in)
}

// hasHashedContent is link.HasContent for a file of a release. The peer's word for the content is not enough.
func hasHashedContent(row *messages.FileRow, in *messages.LinkEntry) bool {
	return link.HasContent(row, in) && bytes.Equal(row.SHA256(), in.Row.SHA256())
}

// maxSearchedReleases limits the releases in which an offered file is looked for.
const maxSearchedReleases = 16

const offeredReleaseFile = guard.Offer | guard.Link | guard.InRelease

// applyOfferedReleaseFile stores a file of a release if the directory or one of its releases has the same file.
// Otherwise the verdict asks for the content. LINK_DONE also answers a file that is not wanted.
func (c *State) applyOfferedReleaseFile(e core.Entry, l *End, in *messages.LinkEntry) messages.LinkVerdict {
	place, _ := release.Parse(in.Path)
	tenant := l.Row.Scope.Tenant
	local := c.linkEntry(l, in.Path)
	if !c.wantsReleaseFile(l, in, local) {
		return messages.LinkVerdict_LINK_DONE
	}
	// The candidates are the plain file, the file of the parent release, and those of some other releases.
	paths := []string{place.Directory + place.Relative}
	record, _ := c.Value(l.incompleteKey(release.FilesDir(place.Directory, place.Key)))
	parent := c.FindRelease(tenant, place.Directory, c.missingAt(l, record).GetRelease().GetParent())
	if parent != nil {
		paths = append(paths, release.FilesDir(place.Directory, parent.Key)+place.Relative)
	}
	c.Ascend(releases.KeyRowAt(tenant, place.Directory, ""), func(key, _ string) bool {
		paths = append(paths, release.FilesDir(place.Directory, key)+place.Relative)
		return len(paths) <= maxSearchedReleases
	})
	for _, path := range paths {
		same := c.FileAt(namespace.FileKey(tenant, path))
		if !link.HasContent(same, in) || same.Tier != in.Row.Tier || same.ContentType != in.Row.ContentType ||
			!maps.Equal(same.Meta, in.Row.Meta) || !same.Encryption.Satisfies(in.Row.Encryption) || c.Unreadable(same) {
			continue
		}
		admitted, refused := c.AdmitFile(e, namespace.CopyArrival(offeredReleaseFile, tenant, in.Path, same))
		if refused != nil { // the link sends the content, which this cluster then encrypts
			continue
		}
		if len(same.SHA256()) == 0 { // the node hashes the plain file, and the offer is repeated
			return messages.LinkVerdict_LINK_REUSE
		}
		if !hasHashedContent(same, in) {
			continue
		}
		// The two rows share one charge for the content, so the new one costs only a file and its metadata.
		if c.CheckQuota(tenant, quota.Usage{Bytes: quota.ChargeSharedMeta(same.Meta), Files: 1}) != nil {
			return messages.LinkVerdict_LINK_NO_QUOTA
		}
		if c.ShareCharge(e, tenant, same) {
			c.Amend(namespace.FileKey(tenant, path), same)
		}
		row := c.SharedCopy(e, same)
		row.LinkStamp = in.Stamp
		row.ModifiedUnixMs = in.Row.ModifiedUnixMs
		c.AddVersion(e, admitted, local.Row, row)
		return messages.LinkVerdict_LINK_DONE
	}
	local.Stamp = in.Stamp // a repair is no conflict
	return c.awaitContent(l, in, local, c.ChargeFor(link.Attributes(tenant, in)), messages.LinkVerdict_LINK_SEND)
}

// receiveReleaseFile is receiveFile for a file of a release.
func (c *State) receiveReleaseFile(e core.Entry, file *messages.FileAttributes) *messages.CommandResult {
	place, _ := release.Parse(file.Path)
	l := c.LinkOver(file.Tenant, place.Directory)
	if l == nil || !validStamp(l, file.LinkStamp) {
		return refusal.New("no_link")
	}
	in := &messages.LinkEntry{
		Path: file.Path, Stamp: file.LinkStamp,
		Row: &messages.FileRow{SizeBytes: file.SizeBytes, Crc32C: file.Crc32C, Digests: file.Digests},
	}
	res := &messages.CommandResult{Version: e.Index}
	if c.wantsReleaseFile(l, in, c.linkEntry(l, file.Path)) {
		res = c.ApplyLocal(e)
	}
	// A file that is not wanted is acknowledged without being stored. Its parts are dropped in either case.
	if res.GetCode() == "" {
		c.EndMultipart(l.Row.Scope.Tenant, arriving(file.Path))
	}
	return res
}

// checkReleaseRoom changes the verdicts on offered files of a release that do not fit the quota together. It drops the
// files that have arrived, so that incomplete releases do not take the room from each other.
func (c *State) checkReleaseRoom(l *End, entries []*messages.LinkEntry, verdicts []byte) {
	tenant := l.Row.Scope.Tenant
	stored := ""
	fits := true
	var more quota.Usage
	var wanted []int
	for i, in := range entries {
		place, _ := release.Parse(in.Path)
		// This selects the files whose content has yet to be sent. Parts that have arrived count against the quota
		// already.
		if verdict := messages.LinkVerdict(verdicts[i]); place.Kind == release.KindFile &&
			verdict != messages.LinkVerdict_LINK_DONE && verdict != messages.LinkVerdict_LINK_REUSE {
			stored = release.FilesDir(place.Directory, place.Key)
			wanted = append(wanted, i)
			fits = fits && verdict != messages.LinkVerdict_LINK_NO_QUOTA
			more = more.Plus(c.ChargeFor(link.Attributes(tenant, in)))
			more = more.Minus(quota.ChargeMultipart(c.Multipart(tenant, arriving(in.Path))))
		}
	}
	if stored == "" || (fits && c.CheckQuota(tenant, more) == nil) {
		return
	}
	c.dropIncomplete(l, stored)
	for _, i := range wanted {
		verdicts[i] = byte(messages.LinkVerdict_LINK_NO_QUOTA)
	}
}
