package links

import (
	"cmp"
	"maps"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// receiveFile applies a write that brings a change of the other cluster. An outdated one succeeds and changes nothing.
func (c *State) receiveFile(e core.Entry, file *messages.FileAttributes) *messages.CommandResult {
	if model.InReleasesDir(file.Path) {
		return c.receiveReleaseFile(e, file)
	}
	l := c.LinkOver(file.Tenant, file.Path)
	if l == nil || !validStamp(l, file.LinkStamp) {
		return refusal.New("no_link")
	}
	local := c.linkEntry(l, file.Path)
	if !link.Replaces(file.LinkStamp, local) {
		return &messages.CommandResult{Version: e.Index}
	}
	incoming := &messages.LinkEntry{Stamp: file.LinkStamp, Row: &messages.FileRow{
		SizeBytes: file.SizeBytes, Crc32C: file.Crc32C, ModifiedUnixMs: file.ModifiedUnixMs, Digests: file.Digests,
	}}
	charge := c.ChargeFor(file)
	if e.Cmd.GetComposeFile() != nil {
		charge = quota.Usage{Bytes: quota.ChargeMeta(file.Meta)} // its parts count already
	}
	noRoom := c.checkRoom(l, incoming, local, charge)
	tombstonesFull := c.checkTombstones(l, file.Path)
	if refused := cmp.Or(noRoom, tombstonesFull); refused != nil {
		return refused
	}
	res := c.ApplyLocal(e)
	if res.GetCode() == "" {
		c.received(e, l, incoming, local)
	}
	return res
}

// validStamp reports whether a stamp from the other cluster can be stored.
func validStamp(l *End, s *messages.LinkStamp) bool {
	return link.ValidStamp(s, l.Row.Scope.Id) && link.ValidActivation(s)
}

// checkRoom refuses an incoming change that does not fit the quota, together with the file that it must keep.
func (c *State) checkRoom(
	l *End, incoming, local *messages.LinkEntry, charge quota.Usage,
) *messages.CommandResult {
	// A change in place replaces the row even under versioning, so all of the row's charge is freed.
	if link.HasContent(local.Row, incoming) && c.changesInPlace(local.Row, incoming) {
		return c.CheckQuota(l.Row.Scope.Tenant, charge.Minus(c.Charged(local.Row)))
	}
	// The replaced file is copied to /lost+found, where it counts again.
	if link.Conflicts(incoming, local) {
		charge = charge.Plus(c.Charged(local.Row))
	}
	return c.CheckQuota(l.Row.Scope.Tenant, charge.Minus(c.FreedBy(l.Row.Scope.Tenant, local.Path, local.Row)))
}

// leastTombstones is the number of deletions that a link may remember, however few files its tenant may have.
const leastTombstones = 1_000_000

// checkTombstones rejects a new path from the other cluster while the link remembers as many deletions as its tenant
// may have files. Each path can become a tombstone, and the deletion of a file is never rejected.
func (c *State) checkTombstones(l *End, path string) *messages.CommandResult {
	tenant := l.Row.Scope.Tenant
	if !c.LimitedTenants[tenant] {
		return nil
	}
	limit := max(leastTombstones, quota.MaxFiles(c.TenantByName[tenant].Row))
	// The holding is the number of the link's tombstones. A path that has a tombstone or a file already is not new.
	if c.Holding(namespace.HoldingKey("", l.tombstoneKey(""), "")) < limit || c.Exists(l.tombstoneKey(path)) ||
		c.linkEntry(l, path).Present() {
		return nil
	}
	return refusal.New("tombstones_full", "limit", refusal.Signed(limit))
}

// received completes an incoming change that has replaced the local state. It keeps the loser of a conflict, whose
// manifest is still there because garbage is swept at the end of the entry. The change is not queued, so nothing goes
// back to the cluster that it came from.
func (c *State) received(e core.Entry, l *End, incoming, local *messages.LinkEntry) {
	if link.Conflicts(incoming, local) {
		c.keepConflict(e, l, local.Path, local.Row)
	}
	c.noteStamp(l, local.Path, incoming.Stamp, incoming.Row == nil)
	// An unsent local change of the path has lost.
	c.dequeue(l, local.Path)
	// Parts that have arrived for this path are no longer needed.
	c.EndMultipart(l.Row.Scope.Tenant, arriving(local.Path))
}

// keepConflict stores the file that has lost a conflict at a path.
func (c *State) keepConflict(e core.Entry, l *End, path string, row *messages.FileRow) {
	tenant := l.Row.Scope.Tenant
	kept := link.ConflictPath(l.Row.Scope.Name, path, e.Index)
	// The copy is a new version without a lock or an ACL. It shares the records of the loser.
	c.Renew(row, e.Index)
	c.Share(row)
	admitted := c.MustAdmitFile(e, namespace.CopyArrival(guard.Conflict, tenant, kept, row))
	c.AddVersion(e, admitted, c.FileAt(namespace.FileKey(tenant, kept)), row)
}

// checkEntries refuses entries whose paths are outside of a link, or repeat.
func (c *State) checkEntries(l *End, entries []*messages.LinkEntry) *messages.CommandResult {
	scope := l.Row.Scope
	seen := make(map[string]bool, len(entries))
	for i, in := range entries {
		path := in.GetPath()
		valid := c.CheckName(scope.Tenant, path) == nil && in.Release == nil
		// The paths of releases are reserved, so CheckName does not decide for them. Each is a record or a file of one.
		if place, ok := release.Parse(path); ok {
			valid = (place.Kind == release.KindName && validRecord(in, place)) ||
				(place.Kind == release.KindFile && in.Row != nil && in.Release == nil)
		}
		if i >= link.MaxEntries || seen[path] || !valid || !link.Covers(scope, scope.Tenant, path) {
			return refusal.BadField("entries")
		}
		seen[path] = true
	}
	return nil
}

// applyOffer applies the changes of the other cluster that need no content from it, and says which ones do.
// The result's id is the number of entries at the end that the budget did not cover.
func (c *State) applyOffer(e core.Entry, l *End, entries []*messages.LinkEntry) *messages.CommandResult {
	if refused := c.checkEntries(l, entries); refused != nil {
		return refused
	}
	for _, in := range entries {
		if !validStamp(l, in.Stamp) ||
			(in.Row != nil && c.CheckAttributes(e, link.Attributes(l.Row.Scope.Tenant, in)) != nil) {
			return refusal.BadField("entries")
		}
	}
	res := &messages.CommandResult{Version: e.Index, Verdicts: make([]byte, len(entries))}
	moved := make([]*messages.LinkEntry, len(entries)) // read first: other entries may replace or delete them
	for i, in := range entries {
		if from := in.Pending.GetMovedFrom(); c.LinkOver(l.Row.Scope.Tenant, from) == l {
			moved[i] = c.linkEntry(l, from)
		}
		// Leave half of the budget for applying the entries. The loop below stops at the end of moved.
		if w := c.Work(); w.Rows > table.BudgetRows/2 || w.Bytes > table.BudgetBytes/2 {
			moved = moved[:i+1]
			break
		}
	}
	deleted := false // an entry deletes the files of one release; the driver offers the others again
	for i, in := range entries {
		if i == len(moved) || (i > 0 && c.Exhausted()) {
			res.Id = uint64(len(entries) - i)
			res.Verdicts = res.Verdicts[:i]
			entries = entries[:i]
			break
		}
		place, _ := release.Parse(in.Path)
		var verdict messages.LinkVerdict
		switch {
		case place.Kind == release.KindFile:
			verdict = c.applyOfferedReleaseFile(e, l, in)
		// The link has too many tombstones, or the tenant has no room to reserve the release address that hides the
		// file.
		case c.checkTombstones(l, in.Path) != nil, !c.reserveAddress(l, in):
			verdict = messages.LinkVerdict_LINK_NO_QUOTA
		// KindName is the path of a record. Without a release, the entry is its deletion.
		case place.Kind == release.KindName && in.Release == nil:
			stored := c.Exists(releases.RecordKey(l.Row.Scope.Tenant, in.Path))
			if stored && deleted {
				verdict = messages.LinkVerdict_LINK_INCOMPLETE
				break
			}
			deleted = deleted || stored
			verdict, res.Unfinished = c.receiveDeletedRelease(e, l, in)
		case place.Kind == release.KindName:
			verdict, res.Unfinished = c.receiveRecord(e, l, in, len(entries) == 1)
		default:
			verdict = c.applyOffered(e, l, in, moved[i])
		}
		res.Verdicts[i] = byte(verdict)
		// A file of a release is not recorded as missing by itself. Its record stands for it.
		if verdict != messages.LinkVerdict_LINK_DONE && in.Present() && place.Kind != release.KindFile {
			c.noteMissing(l, in, len(entries) == 1)
		}
	}
	if len(entries) > 1 || res.Id > 0 {
		res.Unfinished = "" // the driver offers that entry again, alone
	}
	c.checkReleaseRoom(l, entries, res.Verdicts)
	return res
}

// applyOffered applies one entry of an offer, if it can. moved is what its file's earlier path held before the
// offer, or nil.
func (c *State) applyOffered(e core.Entry, l *End, in, moved *messages.LinkEntry) messages.LinkVerdict {
	tenant := l.Row.Scope.Tenant
	local := c.linkEntry(l, in.Path)
	if !link.Replaces(in.Stamp, local) {
		// The upload may have begun just after a local change had won. It stays if a newer change may be awaited,
		// which a full list of missing paths does not rule out.
		if c.Since(model.Version02) && l.Row.Missing < link.MaxMissing && c.missingAt(l, in.Path) == nil {
			c.EndMultipart(tenant, arriving(in.Path))
		}
		return messages.LinkVerdict_LINK_DONE
	}
	if c.Newest(tenant, in.Path).LogIndex() == e.Index { // an entry gives a path one version
		return messages.LinkVerdict_LINK_SEND
	}
	// source is the local file that may have the offered content: the one at the path, or the one before a move.
	source := local
	if moved != nil && !link.HasContent(local.Row, in) {
		source = moved
	}
	verdict := messages.LinkVerdict_LINK_SEND
	// A deletion needs no content. Nor does a file whose bytes are here in the right tier and encryption. With another
	// tier or encryption, LINK_REUSE makes this cluster store its own file again, which works only at the same path.
	switch has := !source.Lost && link.HasContent(source.Row, in); {
	case in.Row == nil, has && source.Row.Tier == in.Row.Tier && source.Row.Encryption.Satisfies(in.Row.Encryption):
		verdict = messages.LinkVerdict_LINK_DONE
	case has && source == local:
		verdict = messages.LinkVerdict_LINK_REUSE
	}
	var charge quota.Usage
	if in.Row != nil {
		charge = c.ChargeFor(link.Attributes(tenant, in))
	}
	var store func(moves bool)
	if in.Row != nil && verdict == messages.LinkVerdict_LINK_DONE {
		if store = c.admitOffered(e, tenant, in, local, source); store == nil {
			verdict = messages.LinkVerdict_LINK_SEND // this cluster encrypts what the link sends
		}
	}
	if verdict != messages.LinkVerdict_LINK_DONE {
		return c.awaitContent(l, in, local, charge, verdict)
	}
	// A move also deletes its old path. Apply that now, so that the quota needs no room for both files, unless the old
	// path has changed during this offer, or its deletion would lose or cause a conflict.
	removal := &messages.LinkEntry{Path: source.Path, Stamp: in.MovedStamp}
	moves := in.Row != nil && source != local && source.Row.Version == c.Version(tenant, source.Path, 0).GetVersion() &&
		validStamp(l, removal.Stamp) &&
		link.Replaces(removal.Stamp, source) && !link.Conflicts(removal, source)
	if moves {
		charge = charge.Minus(c.FreedBy(tenant, source.Path, source.Row))
	}
	if c.checkRoom(l, in, local, charge) != nil {
		return messages.LinkVerdict_LINK_NO_QUOTA
	}
	if in.Row == nil {
		// The result is ignored: if there is no file, received still stores the tombstone.
		c.DeleteFile(e, &messages.DeleteFile{Tenant: tenant, Path: in.Path})
	} else {
		store(moves)
	}
	c.received(e, l, in, local)
	if moves {
		c.applyOffered(e, l, removal, nil)
	}
	return messages.LinkVerdict_LINK_DONE
}

// admitOffered returns the function that stores an offered file with the records of source, or nil if a guard rejects
// that. Its argument says whether the file leaves the path of source.
func (c *State) admitOffered(e core.Entry, tenant string, in, local, source *messages.LinkEntry) func(moves bool) {
	file := link.Attributes(tenant, in)
	file.Conditions = &messages.Conditions{SameContent: c.changesInPlace(local.Row, in)}
	file.Encryption = source.Row.Encryption
	file.Digests = file.Digests.WithSHA256(source.Row.Digests.GetSha256()) // no node has verified that of an offer
	arrival := c.ArrivalOf(e, guard.Offer, file, local.Row)
	arrival.Shares = source.Row
	if source == local {
		arrival.Route |= guard.SameContent
	}
	admitted, refused := c.AdmitFile(e, arrival)
	if refused != nil {
		return nil
	}
	return func(moves bool) {
		row := c.NewRow(e, file)
		row.Extents = source.Row.Extents
		row.Manifest = source.Row.Manifest
		row.ManifestExtents = source.Row.ManifestExtents
		if moves {
			// As in a local move, the origin lets a download in progress find the renamed file.
			row.Origin = source.Row.OriginAt(source.Path)
		}
		c.Share(row)
		c.ReplaceFile(e, admitted, file, proto.CloneOf(local.Row), row)
	}
}

// maxWholeBytes is the size above which content always arrives in parts.
const maxWholeBytes = 4 << 20

// awaitContent returns the verdict if the quota has room for a file that must be sent. Its parts count in addition to
// the file they replace. The parts of a file that cannot fit are dropped, so they do not block other files.
func (c *State) awaitContent(
	l *End, in, local *messages.LinkEntry, charge quota.Usage, verdict messages.LinkVerdict,
) messages.LinkVerdict {
	upload := c.Multipart(l.Row.Scope.Tenant, arriving(in.Path))
	charge = charge.Minus(quota.ChargeMultipart(upload))
	inParts := upload != nil || in.Row.SizeBytes > maxWholeBytes
	if c.checkRoom(l, in, local, charge) == nil && (!inParts || c.CheckQuota(l.Row.Scope.Tenant, charge) == nil) {
		return verdict
	}
	c.EndMultipart(l.Row.Scope.Tenant, arriving(in.Path))
	return messages.LinkVerdict_LINK_NO_QUOTA
}

// changesInPlace reports whether a file from a link replaces a local one, which may be nil, without a new version. Of a
// locked version a link may change only what a client may: tags and ACL. Other metadata can be needed to read the
// content, such as its encoding or a wrapped key.
func (c *State) changesInPlace(local *messages.FileRow, in *messages.LinkEntry) bool {
	if !link.SameVersion(local, in.Stamp, in.Row.ModifiedUnixMs) {
		return false
	}
	return local.Lock == nil ||
		(local.ContentType == in.Row.ContentType && maps.Equal(local.FixedMeta(), in.Row.FixedMeta()))
}
