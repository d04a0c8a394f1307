package restore

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// The versions of a path arrive newest first. A path that the cluster does not know gets all of them with their ids.
// Otherwise the saved current file becomes a new version, and old ones only fill gaps in the history.

// pathOf returns where a file is stored. That of a release goes to a staging area.
func (s step) pathOf(in *messages.BackupEntry) string {
	r := in.GetFile().GetRelease()
	if r == nil {
		return in.Path
	}
	return releases.RestoreArea(s.m.Name, r.Directory, r.Name) + strings.TrimPrefix(in.Path, r.Directory)
}

// checkFile rejects an entry that no cluster can have saved.
func (s step) checkFile(in *messages.BackupEntry) *result {
	row := in.GetFile().GetAttributes()
	r := in.GetFile().GetRelease()
	switch {
	// BEGIN has raised the cluster's versions above all saved ones, so a version that is not below them is invalid.
	case row == nil, row.Version == 0, row.FirstVersion > row.Version, row.Version >= s.VersionAt(s.e.Index),
		!lock.Valid(row.Lock), row.DeleteMarker && (row.SizeBytes > 0 || row.Lock != nil):
		return refusal.BadField("attributes")
	// An entry has a user's path, never one in a staging area or in the stored files of a release. The file of a
	// release is a current one within that release's directory.
	case namespace.SpaceOf(in.Path) != "",
		r != nil && (row.Old() || model.CheckReleaseDirectory(r.Directory) != nil),
		!strings.HasPrefix(in.Path, r.GetDirectory()), model.CheckStoredPath(s.pathOf(in)) != nil:
		return refusal.New("bad_path")
	}
	return s.CheckAttributes(s.e, attributesOf(in))
}

func attributesOf(in *messages.BackupEntry) *messages.FileAttributes {
	row := in.GetFile().Attributes
	return &messages.FileAttributes{
		Tenant: in.Tenant, Path: in.Path, Tier: row.Tier, TierAsked: row.TierAsked, ContentType: row.ContentType,
		Meta: row.Meta, SizeBytes: row.SizeBytes, Digests: row.Digests, Encryption: row.Encryption,
	}
}

// isSaved reports whether a row, which may be nil, is a saved version or was restored from it. The ids of different
// clusters can be equal by chance, so the time must match, too.
func isSaved(row, saved *messages.FileRow) bool {
	return !messages.Differ(row, saved) && row.ModifiedUnixMs == saved.ModifiedUnixMs &&
		row.DeleteMarker == saved.DeleteMarker &&
		(row.VersionID() == saved.VersionID() || row.RestoredFrom == saved.VersionID())
}

// attributesDiffer reports whether a saved version was changed in place, which keeps its id and its time. It ignores
// what a restore would drop here, so a repeated restore finds its own files unchanged. A stronger lock is no
// difference, because nothing may weaken it.
func (s step) attributesDiffer(in *messages.BackupEntry, row *messages.FileRow) bool {
	tenant := in.Tenant
	path := s.pathOf(in)
	saved := in.GetFile().Attributes
	if row.DeleteMarker {
		return false
	}
	if row.Tier != saved.Tier || row.ContentType != saved.ContentType || !maps.Equal(row.Meta, saved.Meta) {
		return true
	}
	if len(row.SHA256()) > 0 && len(saved.SHA256()) > 0 && !bytes.Equal(row.SHA256(), saved.SHA256()) {
		return true
	}
	if row.Public != saved.Public {
		bucket := table.Buckets.Get(s, tenant+"\x00"+guard.BucketOf(path))
		if row.Public || !guard.ForbidsPublicACLs(bucket) {
			return true
		}
	}
	return s.LockRuleFor(tenant, path) != nil && lock.Lacks(row.Lock, saved.Lock, s.Now(s.e))
}

// compare decides whether a file must be installed.
func (s step) compare(in *messages.BackupEntry) (verdict, *result) {
	if refused := s.checkFile(in); refused != nil {
		return 0, refused
	}
	tenant := in.Tenant
	path := s.pathOf(in)
	saved := in.GetFile().Attributes
	r := in.GetFile().Release
	current := s.FileAt(namespace.FileKey(tenant, path))
	switch _, lost := s.lostRow(in); {
	// The cluster has this version but cannot read it, so the content is needed even though the row exists.
	case lost != nil:
	// The release exists, or this restore is publishing it now, so its files must not be staged again.
	case r != nil && s.NamedRelease(tenant, r.Directory, r.Name) != nil,
		r != nil && s.Activation(tenant, r.Directory).GetRequest().GetFrom() == model.StagingOf(path):
		return unchanged, nil // the entry of the release has the verdict
	case saved.Old() && s.RuleFor(tenant, path) == nil:
		return unversioned, nil
	case saved.Old() && isSaved(s.Version(tenant, path, saved.VersionID()), saved):
		if s.Since(model.Version02) && s.attributesDiffer(in, s.Version(tenant, path, saved.VersionID())) {
			return exists, nil // a restore never rewrites history
		}
		return unchanged, nil
	case !saved.Old() && isSaved(current, saved) && !(s.Since(model.Version02) && s.attributesDiffer(in, current)):
		return unchanged, nil
	case !saved.Old() && current != nil && !s.m.Overwrite:
		return exists, nil
	// The path is in the target of a one-way link, which takes writes only from its source.
	case s.readOnly(tenant, in.Path):
		return 0, refusal.New("restore_linked")
	}
	return needed, nil
}

// lost reports whether a row's content cannot be read. That includes content on disks that may return: an operator who
// restores it needs it now, and the saved bytes are the same.
func (s step) lost(row *messages.FileRow) bool {
	if s.AnyVolumeFaulty() && s.Unreadable(row) {
		return true
	}
	return s.mayBeStranded() && slices.ContainsFunc(s.Extents(row), s.Stranded)
}

func (s step) mayBeStranded() bool { return s.Since(model.Version02) && s.AnyDiskAway() }

// lostRow returns the row and its key if the cluster has a saved version, but cannot read its content.
func (s step) lostRow(in *messages.BackupEntry) (string, *messages.FileRow) {
	if !s.AnyVolumeFaulty() && !s.mayBeStranded() {
		return "", nil
	}
	path := in.Path
	saved := in.GetFile().Attributes
	// The id 0 selects the current file.
	id := uint64(0)
	if r := in.GetFile().Release; r != nil {
		path = release.FilesDir(r.Directory, s.NamedRelease(in.Tenant, r.Directory, r.Name).GetKey()) +
			strings.TrimPrefix(path, r.Directory)
	} else if saved.Old() {
		id = saved.VersionID()
	}
	row := s.Version(in.Tenant, path, id)
	if !isSaved(row, saved) || !s.lost(row) {
		return "", nil
	}
	return namespace.RowKey(in.Tenant, path, row), row
}

// refill gives a row whose content is lost the records of a part. Nothing else changes, so it needs no overwrite.
func (s step) refill(key string, row, part *messages.FileRow) (verdict, *result) {
	switch stored := row.SHA256(); {
	case row.Tier != part.Tier, !part.Encryption.Satisfies(row.Encryption),
		row.NeedsCustomerKey() != part.NeedsCustomerKey():
		return 0, refusal.New("restored_changed")
	// There is no hash to compare, or no node can compute one without the customer's key.
	case len(stored) == 0 || row.NeedsCustomerKey():
	case len(part.SHA256()) == 0:
		return unhashed, nil
	case !bytes.Equal(stored, part.SHA256()):
		return 0, refusal.New("restored_content")
	}
	s.ReleaseFile(row)
	row.Extents = part.Extents
	row.Manifest = part.Manifest
	row.ManifestExtents = part.ManifestExtents
	row.Encryption = part.Encryption
	s.Share(row)
	s.Amend(key, row)
	return done, nil
}

func (s step) readOnly(tenant, path string) bool {
	l := s.LinkOver(tenant, path)
	return l != nil && !link.Writable(l.Row)
}

// file installs a file whose content has arrived.
func (s step) file(in *messages.BackupEntry) (verdict, *result) {
	if v, refused := s.compare(in); v != needed {
		return v, refused
	}
	tenant := in.Tenant
	path := s.pathOf(in)
	saved := in.GetFile().Attributes
	part, v, refused := s.contentOf(in)
	if part == nil {
		return v, refused
	}
	if key, row := s.lostRow(in); row != nil {
		return s.refill(key, row, part)
	}
	newest := s.Newest(tenant, path)
	current := s.FileAt(namespace.FileKey(tenant, path))
	var freed quota.Usage
	switch {
	case saved.Old() && !s.fitsHistory(tenant, path, saved, newest):
		return exists, nil
	case saved.Old():
		if newest == nil && !saved.DeleteMarker && s.Since(model.Version02) {
			freed.Files = -1 // store adds a delete marker
		}
	// A version's id comes from the log index, so one log entry can give a path only one new version.
	case newest.LogIndex() == s.e.Index,
		in.GetFile().Release == nil && s.CheckIdle(tenant, path) != nil: // an activation would take it for an old file
		return later, nil
	case !s.m.Overwrite && s.Displaced(tenant, path, current).GetSizeBytes() > 0: // the old null version
		return exists, nil
	default:
		freed = s.FreedBy(tenant, path, current)
	}
	if r := in.GetFile().Release; r != nil {
		if res := s.ChangeRelease(s.e, &messages.ChangeRelease{
			Tenant: tenant, Directory: r.Directory, Action: messages.ChangeRelease_STAGE, From: model.StagingOf(path),
		}); res.Code != "" {
			return 0, res
		}
	}
	row := s.rowOf(in, part)
	if refused := s.charge(in, row, part, freed); refused != nil {
		return 0, refused
	}
	admitted := s.admit(tenant, path, row, newest)
	if saved.Lock != nil && row.Lock == nil {
		// The file has lost its lock, as in a directory without object lock. For a file, adapted must mean only this,
		// because Tiercel 0.1 reads it so. The changes by guards are recorded in the details of the result instead.
		v = adapted
	}
	if saved.Public && !admitted.Public() {
		guard.Private.Record(s.res, len(s.res.Verdicts))
	}
	s.Share(row)
	s.ChangePath(s.e, tenant, path, func() { s.store(admitted, tenant, row, current, newest) })
	if s.Since(model.Version02) && admitted.RetainedUntil() > saved.Lock.GetUntilUnixMs() {
		guard.Retained.Record(s.res, len(s.res.Verdicts))
	}
	return v, nil
}

// contentOf returns the part that has the content of a file, or else why it cannot be used.
func (s step) contentOf(in *messages.BackupEntry) (*messages.FileRow, verdict, *result) {
	saved := in.GetFile().Attributes
	part := &messages.FileRow{}
	stated := saved.SHA256()
	if saved.SizeBytes > 0 {
		part = table.Parts.Get(s, s.parts+in.GetFile().Part)
	}
	switch {
	case saved.SizeBytes == 0:
	case part.GetSizeBytes() != saved.SizeBytes, part.Tier != saved.Tier, s.lost(part),
		!part.Encryption.Satisfies(saved.Encryption), part.NeedsCustomerKey() != saved.NeedsCustomerKey():
		return nil, 0, refusal.New("restored_content")
	case len(stated) > 0 && len(part.SHA256()) == 0:
		return nil, unhashed, nil
	case len(stated) > 0 && !bytes.Equal(stated, part.SHA256()):
		return nil, 0, refusal.New("restored_content")
	}
	// The guards that can reject a file run here, before any change, so that admit cannot fail. The first chunk of a
	// manifest stands for all extents.
	arrival := namespace.Arrival{
		Route: guard.Restore, Tenant: in.Tenant, Path: in.Path, TierAsked: saved.TierAsked, Extents: part.Extents,
	}
	if part.Manifest != 0 {
		arrival.Extents = s.Chunk(part.Manifest, 0)
	}
	if _, refused := s.AdmitFile(s.e, arrival); refused != nil {
		return nil, 0, refused
	}
	return part, done, nil
}

// fitsHistory reports whether an old version can be added without changing another one, or what is current.
func (s step) fitsHistory(tenant, path string, saved, newest *messages.FileRow) bool {
	// A row has had the numbers from its id to its Version. That range must precede the newest version and overlap no
	// other. A path also has at most one null version, which is one that was stored without versioning.
	id := saved.VersionID()
	return newest == nil || (newest.VersionID() > saved.Version &&
		s.VersionBefore(tenant, path, id+1).GetVersion() < id &&
		(saved.Versioned || s.Version(tenant, path, model.NullVersion) == nil))
}

// rowOf returns the row of a saved file in this cluster.
func (s step) rowOf(in *messages.BackupEntry, part *messages.FileRow) *messages.FileRow {
	tenant := in.Tenant
	path := s.pathOf(in)
	row := in.GetFile().Attributes.Saved()
	fresh := s.NewRow(s.e, attributesOf(in))
	saved := row.Lock
	row.ChargedBytes = fresh.ChargedBytes
	row.ChargedMetaBytes = fresh.ChargedMetaBytes
	row.SharedCharge = 0
	row.LoggedAt = s.e.Index
	row.AgesFromMs = s.Clock.RunningMs
	row.Lock = nil
	row.Extents = part.Extents
	row.Manifest = part.Manifest
	row.ManifestExtents = part.ManifestExtents
	if s.LockRuleFor(tenant, path) != nil {
		// The lock is built anew, because the end of its retention must be converted to this cluster's expiry clock.
		row.Lock = lock.Hold(lock.Retain(nil, saved, s.Now(s.e)), saved)
	}
	if s.RuleFor(tenant, path) == nil {
		row.Versioned = false
		row.StoredStamp = 0
		return row
	}
	// Stamps order the changes of a tenant's files. A saved one must not lie after those of this cluster's next
	// changes.
	now := s.NextStamp(s.e, tenant)
	row.StoredStamp = min(row.StoredStamp, now)
	row.ReplacedStamp = min(row.ReplacedStamp, now)
	return row
}

// charge checks the quota. Rows that have shared a charge share one again, if they have the same part.
func (s step) charge(in *messages.BackupEntry, row, part *messages.FileRow, freed quota.Usage) *result {
	group := in.GetFile().Attributes.SharedCharge
	if group == 0 {
		return s.CheckQuota(in.Tenant, quota.Charged(row).Minus(freed))
	}
	// The id is derived, so the rows of one group find the same charge in any command. The top bit keeps it apart from
	// the ids that ShareCharge takes from the log index.
	sum := sha256.Sum256(fmt.Appendln(nil, s.parts, in.Tenant, group, part.Version))
	return s.JoinCharge(in.Tenant, row, binary.BigEndian.Uint64(sum[:])|1<<63, freed)
}

// renews reports whether a saved row becomes a new version. Otherwise it keeps its id.
func renews(row, newest *messages.FileRow) bool { return newest != nil && !row.Old() }

// admit decides on the ACL and the lock of a row whose content has passed the guards.
func (s step) admit(tenant, path string, row, newest *messages.FileRow) namespace.Admission {
	in := namespace.CopyArrival(guard.Install, tenant, path, row)
	in.Public = row.Public
	in.Lock = row.Lock
	if row.DeleteMarker {
		in.Route |= guard.Marker
	}
	if !renews(row, newest) {
		in.Route |= guard.History
	}
	// A whole restore renews a file if an earlier run could restore only its old versions, and has added a marker.
	// guard.Recovery exempts the row from the directory's default retention. Where this restore has set that default,
	// the row gets the earlier one instead (retention.go).
	if s.m.Whole && !s.m.Overwrite && (!renews(row, newest) || s.Since(model.Version02)) {
		in.Route |= guard.Recovery
	} else if earlier, replaced := s.earlierDefault(tenant, path); replaced && !row.DeleteMarker {
		in.Route = in.Route | guard.Recovery
		in.Lock = lock.New(earlier, in.Lock, s.Now(s.e))
	}
	return s.MustAdmitFile(s.e, in)
}

// store adds an admitted row to the versions of its path.
func (s step) store(a namespace.Admission, tenant string, row, current, newest *messages.FileRow) {
	if renews(row, newest) {
		id := row.VersionID()
		s.Renew(row, s.e.Index)
		row.RestoredFrom = id
		s.AddVersion(s.e, a, current, row)
		return
	}
	if newest == nil && row.Old() && !row.DeleteMarker { // its successor is unreadable, or was left out
		s.StoreMarker(s.e, a, row.Tier, row.ReplacedStamp)
	}
	if s.m.Whole && !s.m.Overwrite { // the cluster had no files
		a = a.KeepingDate()
	}
	s.Charge(tenant, row, nil)
	s.StoreVersion(a, row, nil)
}
