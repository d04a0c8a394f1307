package releases

import (
	"maps"
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// MaxReplacedFiles limits the content that a release replaces. It leaves room for other files next to a full release.
const MaxReplacedFiles = 2 * model.MaxReleaseFiles

// Content is the current files below a directory. Paths are relative, and in byte order.
type Content struct {
	dir            string
	Files, Markers []*messages.ListedFile
}

// ContentOf reads a directory. It refuses one with more than `most` files, or as many S3 directory markers.
func (c *State) ContentOf(tenant, dir string, most int) (Content, *messages.CommandResult) {
	found, root := Content{dir: dir}, namespace.FileKey(tenant, dir)
	fits := func() bool { return max(len(found.Files), len(found.Markers)) <= most }
	c.Ascend(root, func(path, value string) bool {
		f := &messages.ListedFile{Path: path, Row: &messages.FileRow{}}
		if release.IsMarker("/" + path) {
			found.Markers = append(found.Markers, f)
		} else {
			found.Files = append(found.Files, f)
		}
		return c.Decode(root+path, value, f.Row) && fits()
	})
	if !fits() {
		return Content{dir: dir}, refusal.New(model.ReasonTooManyFiles, "directory", dir, "limit", strconv.Itoa(most))
	}
	return found, nil
}

// ContentChange makes a directory equal to a release.
type ContentChange struct {
	Dir     string
	Files   []PlannedFile
	Removed []*messages.ListedFile
	Rows    int64 // by how many the tenant's file rows grow, at most
	Bytes   int64 // by how many its charged bytes grow, at most
}

// PlannedFile is a file of the release, and the plain file at its path, which may be nil.
type PlannedFile struct {
	Path       string // relative
	Row, Plain *messages.FileRow
	Unchanged  bool
}

// PlanContent compares a directory with the files of a release. It changes nothing.
func (c *State) PlanContent(
	tenant, dir string, files []*messages.ListedFile,
) (ContentChange, *messages.CommandResult) {
	present, refused := c.ContentOf(tenant, dir, MaxReplacedFiles)
	change, plain := ContentChange{Dir: dir}, present.Files
	for _, f := range files {
		for ; len(plain) > 0 && plain[0].Path < f.Path; plain = plain[1:] {
			change.Removed = append(change.Removed, plain[0])
		}
		p := PlannedFile{Path: f.Path, Row: f.Row}
		if len(plain) > 0 && plain[0].Path == f.Path {
			p.Plain, plain = plain[0].Row, plain[1:]
		}
		if p.Unchanged = SameFile(p.Plain, p.Row); !p.Unchanged {
			change.Rows += 1 - c.FreedBy(tenant, dir+f.Path, p.Plain).Files
			change.Bytes += quota.ChargeSharedMeta(f.Row.Meta)
		}
		change.Files = append(change.Files, p)
	}
	change.Removed = append(change.Removed, plain...)
	for _, f := range change.Removed {
		change.Rows += c.RowsToRemove(tenant, dir+f.Path, f.Row)
	}
	return change, refused
}

// SameFile reports whether a row, which may be nil, has the attributes and the content of another. Equal checksums do
// not prove that: some formats end with their own checksum, which makes that of the whole file a constant.
func SameFile(a, b *messages.FileRow) bool {
	if a == nil || a.SizeBytes != b.SizeBytes || a.Tier != b.Tier || a.ContentType != b.ContentType ||
		!maps.Equal(a.Meta, b.Meta) {
		return false
	}
	return a.SharedCharge != 0 && a.SharedCharge == b.SharedCharge || // compaction may have moved only one so far
		a.Manifest == b.Manifest && slices.EqualFunc(a.Extents, b.Extents, func(x, y *messages.Extent) bool {
			return storage.RecordAt(x) == storage.RecordAt(y)
		})
}

// ReplaceContent carries out a planned change, as writes and deletes of clients would. The release's rows must have
// passed ShareCharge.
func (c *State) ReplaceContent(e core.Entry, tenant string, change ContentChange) {
	for _, f := range change.Files {
		if !f.Unchanged {
			row := c.SharedCopy(e, f.Row)
			row.ModifiedUnixMs = e.Cmd.ProposedUnixMs // tools that compare times must see a change
			c.AddVersion(e, tenant, change.Dir+f.Path, f.Plain, row)
		} else { // lifecycle rules must not expire a part of the new content early
			f.Plain.AgesFromMs = c.Clock.RunningMs
			c.SetRow(namespace.FileKey(tenant, change.Dir+f.Path), f.Plain)
		}
	}
	for _, f := range change.Removed {
		c.RemoveFile(e, tenant, change.Dir+f.Path, f.Row)
	}
}

// SharedCopy returns a new version with the content and attributes of a row that has passed ShareCharge. Only large
// metadata costs bytes of the quota.
func (c *State) SharedCopy(e core.Entry, source *messages.FileRow) *messages.FileRow {
	row := &messages.FileRow{
		SizeBytes: source.SizeBytes, Crc32C: source.Crc32C, Tier: source.Tier, TierAsked: source.TierAsked,
		ModifiedUnixMs: source.ModifiedUnixMs, ContentType: source.ContentType, Meta: source.Meta,
		Extents: source.Extents, Manifest: source.Manifest, ManifestExtents: source.ManifestExtents,
		LinkStamp: source.LinkStamp, SharedCharge: source.SharedCharge, Digests: source.Digests,
		ChargedMetaBytes: uint64(quota.ChargeSharedMeta(source.Meta)),
	}
	c.Renew(row, e.Index)
	c.Share(row)
	return row
}

// RowsToRemove returns by how many file rows RemoveFile changes their number.
func (c *State) RowsToRemove(tenant, path string, row *messages.FileRow) int64 {
	if c.RuleFor(tenant, path) == nil {
		return -1
	}
	return 1 - c.FreedBy(tenant, path, row).Files
}
