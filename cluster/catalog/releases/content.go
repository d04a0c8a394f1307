package releases

import (
	"maps"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

const (
	// atomicRowBytes is the average size of key and row that a change in one entry may have at its limit of files.
	atomicRowBytes = 640
	// A step reads its last page again, so a page must be much smaller than a step.
	pageRows, pageBytes = 32, 16 << 10
)

// Page returns some current files and markers below a directory, from a relative path on. Paths are relative.
// next is the `from` of the following page, or "" at the end.
func (c *State) Page(tenant, dir, from string) (files []*messages.ListedFile, next string) {
	root := namespace.FileKey(tenant, dir)[len(table.Files.Prefix):]
	limit := c.Work().Bytes + pageBytes
	table.Files.Scan(c, root, root+from, func(name string, row *messages.FileRow) bool {
		if path := name[len(root):]; len(files) == pageRows || (len(files) > 0 && c.Work().Bytes > limit) {
			next = path
		} else {
			files = append(files, &messages.ListedFile{Path: path, Row: row})
		}
		return next == ""
	})
	return files, next
}

// Content is all pages of a directory.
type Content struct{ Files, Markers []*messages.ListedFile }

// AtomicContent reads a directory that one entry is to change. It refuses one with more than `most` files, or as many
// S3 directory markers. It also limits the bytes of the rows.
func (c *State) AtomicContent(tenant, dir string, most int) (found Content, _ *messages.CommandResult) {
	workBytes := c.Work().Bytes + most*atomicRowBytes
	for from, more := "", true; more; more = from != "" {
		var files []*messages.ListedFile
		files, from = c.Page(tenant, dir, from)
		for _, f := range files {
			if release.IsMarker(dir + f.Path) {
				found.Markers = append(found.Markers, f)
			} else {
				found.Files = append(found.Files, f)
			}
		}
		if max(len(found.Files), len(found.Markers)) > most || c.Work().Bytes > workBytes {
			return Content{}, tooLarge(release.UserPath(dir), most)
		}
	}
	return found, nil
}

func tooLarge(dir string, limit int) *messages.CommandResult {
	return refusal.New(model.ReasonTooManyFiles, "directory", dir, "limit", strconv.Itoa(limit))
}

// PlannedFile is a file of a release, and the plain file at its path. One of them may be nil.
type PlannedFile struct {
	Path       string // relative
	Row, Plain *messages.FileRow
	Unchanged  bool
	// Stays means that Plain differs from Row by a client's change that the activation must not undo.
	Stays bool
	// KeepsTags means that the plain file keeps its S3 tags, even if it gets the other attributes of Row.
	KeepsTags bool
}

// meta returns the metadata with which the plain file is written.
func (f PlannedFile) meta() map[string]string {
	if f.KeepsTags {
		return withTagsOf(f.Row, f.Plain)
	}
	return f.Row.Meta
}

// ChargeToWrite returns by how much WritePlain raises the tenant's usage, at most.
func (c *State) ChargeToWrite(tenant, dir string, f PlannedFile) quota.Usage {
	if f.Unchanged || f.Stays {
		return quota.Usage{}
	}
	// The content is charged to the release already, so the plain file costs only a row and its large metadata.
	freed := c.FreedBy(tenant, dir+f.Path, f.Plain)
	return quota.Usage{Bytes: quota.ChargeSharedMeta(f.meta()), Files: 1 - freed.Files}
}

// SameFile reports whether a row, which may be nil, has the attributes and the content of another. Equal checksums do
// not prove that: some formats end with their own checksum, which makes that of the whole file a constant.
func SameFile(a, b *messages.FileRow) bool {
	return sameExceptMeta(a, b) && maps.Equal(a.Meta, b.Meta)
}

func sameExceptMeta(a, b *messages.FileRow) bool {
	return a != nil && a.SizeBytes == b.SizeBytes && a.Tier == b.Tier && a.ContentType == b.ContentType &&
		a.Public == b.Public && sameRecords(a, b)
}

// tagsPrevail reports whether the S3 tags of a plain file take precedence over other ones that a release has for its
// content. Bucket policies can depend on tags, and the right to publish does not include the right to change them.
// Either row may be nil.
func (c *State) tagsPrevail(a *activation, f *messages.ListedFile, plain *messages.FileRow) bool {
	tags := plain.GetMeta()[model.MetaTags]
	released := f.Row.GetMeta()[model.MetaTags]
	if plain == nil || f.Row == nil || tags == released {
		return false
	}
	shared := plain.SizeBytes == f.Row.SizeBytes && sameRecords(plain, f.Row)
	if !shared && (tags == "" || !plain.SameContent(f.Row)) {
		return false
	}
	// New tags apply if a publisher who may set tags has staged them, and the file has not merely inherited them. They
	// apply at the publish, or when the release later succeeds its parent, unless the plain file was retagged by then.
	if released == "" {
		return true
	}
	m := a.Request
	publishes := m.Action == messages.ChangeRelease_PUBLISH
	parent := c.FindRelease(m.Tenant, m.Directory, a.Release.Parent)
	if parent == nil {
		return !publishes
	}
	inherited := c.fileIn(a, release.FilesDir(m.Directory, parent.Key), f).GetMeta()[model.MetaTags]
	succeeds := tags == inherited && parent.Name == c.CurrentName(m.Tenant, m.Directory)
	return inherited == released || !(publishes || succeeds)
}

// mayHaveContentOf reports whether only its missing SHA-256 keeps the tags of a plain file from prevailing. A CRC does
// not suffice: other content could be made to match it, and would get tags that give access.
func mayHaveContentOf(plain, released *messages.FileRow) bool {
	tags := plain.GetMeta()[model.MetaTags]
	return tags != "" && tags != released.Meta[model.MetaTags] && len(plain.SHA256()) == 0 &&
		!plain.NeedsCustomerKey() && plain.SizeBytes == released.SizeBytes && plain.Crc32C == released.Crc32C
}

// withTagsOf returns the metadata of a row with the S3 tags of another one.
func withTagsOf(row, tagged *messages.FileRow) map[string]string {
	meta := make(map[string]string)
	maps.Copy(meta, row.FixedMeta())
	if tags := tagged.Meta[model.MetaTags]; tags != "" {
		meta[model.MetaTags] = tags
	}
	return meta
}

// ownActivation reports whether the rules of model.Version02 for plain files apply. A link copies what they have
// decided in the other site.
func (c *State) ownActivation(a *activation) bool {
	return c.Since(model.Version02) && a.Kind != messages.ActivationRow_RECEIVED &&
		a.Kind != messages.ActivationRow_FOUND
}

// withPlainTags returns a staged file as its release will have it. An unchanged file is staged as a copy from the
// previous release, whose tags may be outdated. The result must not be stored.
func (c *State) withPlainTags(a *activation, f *messages.ListedFile) *messages.ListedFile {
	if m := a.Request; !c.ownActivation(a) || m.From == "" || m.Restored != nil {
		return f
	}
	plain := c.fileIn(a, a.Request.Directory, f)
	if !c.tagsPrevail(a, f, plain) {
		return f
	}
	row := proto.CloneOf(f.Row)
	row.Meta = withTagsOf(f.Row, plain)
	return &messages.ListedFile{Path: f.Path, Row: row}
}

// keepChanges decides which changes of clients survive an activation of this cluster.
func (c *State) keepChanges(a *activation, f *PlannedFile) {
	if !c.ownActivation(a) || f.Plain == nil || f.Unchanged {
		return
	}
	f.KeepsTags = c.tagsPrevail(a, &messages.ListedFile{Path: f.Path, Row: f.Row}, f.Plain)
	if f.KeepsTags {
		f.Stays = sameExceptMeta(f.Plain, f.Row) && maps.Equal(f.Plain.FixedMeta(), f.Row.FixedMeta())
	} else if a.Request.ByMirror && !f.Plain.SameContent(f.Row) {
		f.Stays = c.changedSinceMirrored(a, *f)
	}
}

// changedSinceMirrored reports whether a plain file is not that of the current release.
func (c *State) changedSinceMirrored(a *activation, f PlannedFile) bool {
	// Any reader can make the mirror publish, so it replaces and deletes only what its previous release has written.
	current := c.FindRelease(a.Request.Tenant, a.Request.Directory, model.LatestRelease)
	return current != nil && !f.Plain.SameContent(
		c.FileAt(namespace.FileKey(a.Request.Tenant, release.FilesDir(current.Directory, current.Key)+f.Path)))
}

// sameRecords reports whether two rows refer to the same stored content. Rows get the same shared charge only as copies
// of each other, so that proves it, too.
func sameRecords(a, b *messages.FileRow) bool {
	return (a.SharedCharge != 0 && a.SharedCharge == b.SharedCharge) || // compaction may have moved only one so far
		(a.Manifest == b.Manifest && slices.EqualFunc(a.Extents, b.Extents, func(x, y *messages.Extent) bool {
			return storage.RecordAt(x) == storage.RecordAt(y)
		}))
}

// WritePlain makes a plain file equal to a stored file of a release, or deletes it, as a client would.
func (c *State) WritePlain(e core.Entry, tenant string, r *messages.Release, f PlannedFile) {
	if f.Row == nil {
		c.RemoveFile(e, tenant, r.Directory+f.Path, f.Plain)
		return
	}
	// If the release's row still has its own charge, that becomes a shared one, which the plain file can join.
	if c.ShareCharge(e, tenant, f.Row) {
		c.Amend(namespace.FileKey(tenant, release.FilesDir(r.Directory, r.Key)+f.Path), f.Row)
	}
	if f.Unchanged {
		c.restartAge(tenant, r.Directory, f)
		return
	}
	row := c.SharedCopy(e, f.Row)
	setMeta(row, f.meta())
	row.ModifiedUnixMs = e.Cmd.ProposedUnixMs // tools that compare times must see a change
	admitted := c.MustAdmitFile(e, namespace.CopyArrival(guard.Activate, tenant, r.Directory+f.Path, row))
	c.AddVersion(e, admitted, f.Plain, row)
}

// restartAge keeps lifecycle rules from expiring a part of a new release's plain files early.
func (c *State) restartAge(tenant, dir string, f PlannedFile) {
	f.Plain.AgesFromMs = c.Clock.RunningMs
	c.Amend(namespace.FileKey(tenant, dir+f.Path), f.Plain)
}

// SharedCopy returns a new version with the content and attributes of a row that has passed ShareCharge. Only large
// metadata costs bytes of the quota.
func (c *State) SharedCopy(e core.Entry, source *messages.FileRow) *messages.FileRow {
	row := &messages.FileRow{
		SizeBytes: source.SizeBytes, Crc32C: source.Crc32C, Tier: source.Tier, TierAsked: source.TierAsked,
		ModifiedUnixMs: source.ModifiedUnixMs, ContentType: source.ContentType, Meta: source.Meta,
		Extents: source.Extents, Manifest: source.Manifest, ManifestExtents: source.ManifestExtents,
		LinkStamp: source.LinkStamp, SharedCharge: source.SharedCharge, Digests: source.Digests,
		ChargedMetaBytes: uint64(quota.ChargeSharedMeta(source.Meta)), Encryption: source.Encryption,
	}
	c.Renew(row, e.Index)
	c.Share(row)
	return row
}

// setMeta replaces the metadata of a SharedCopy that is not stored yet.
func setMeta(row *messages.FileRow, meta map[string]string) {
	row.Meta = meta
	row.ChargedMetaBytes = uint64(quota.ChargeSharedMeta(meta))
}

// RowsToRemove returns by how many file rows RemoveFile changes their number.
func (c *State) RowsToRemove(tenant, path string, row *messages.FileRow) int64 {
	if c.RuleFor(tenant, path) == nil {
		return -1
	}
	// Versioning keeps the file and adds a delete marker. While it is suspended, the marker displaces the null version.
	return 1 - c.FreedBy(tenant, path, row).Files
}
