package catalog

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// maxReplacedFiles limits the content that a release replaces. It leaves room for other files next to a full release.
const maxReplacedFiles = 2 * model.MaxReleaseFiles

// content is the current files below a directory, without those of the staging directories in it. Paths are relative,
// and in byte order.
type content struct {
	dir            string
	files, markers []*messages.ListedFile
}

// contentOf reads a directory. It refuses one with more than `most` files, or as many S3 directory markers
// or directories for staging.
func (c *Catalog) contentOf(tenant, dir string, most int) (content, *messages.CommandResult) {
	found, root := content{dir: dir}, fileKey(tenant, dir)
	skipped := 0
	fits := func() bool { return max(len(found.files), len(found.markers), skipped) <= most }
	for from := root; from != "" && fits(); {
		next := ""
		c.ix.Ascend(from, func(key, value string) bool {
			if !strings.HasPrefix(key, root) {
				return false
			}
			path := key[len(root)-1:] // with a slash before it
			if before, _, staged := strings.Cut(path, "/"+model.StagingSegment+"/"); staged {
				next, _ = successor(root[:len(root)-1] + before + "/" + model.StagingSegment + "/")
				skipped++
				return false
			}
			f := &messages.ListedFile{Path: path[1:], Row: &messages.FileRow{}}
			if release.IsMarker(path) {
				found.markers = append(found.markers, f)
			} else {
				found.files = append(found.files, f)
			}
			return c.decode(key, value, f.Row) && fits()
		})
		from = next
	}
	if !fits() {
		return content{dir: dir}, refuse(model.ReasonTooManyFiles, "directory", dir, "limit", strconv.Itoa(most))
	}
	return found, nil
}

// contentChange makes a directory equal to a release.
type contentChange struct {
	dir     string
	files   []plannedFile
	removed []*messages.ListedFile
	rows    int64 // by how many the tenant's file rows grow, at most
	bytes   int64 // by how many its charged bytes grow, at most
}

// plannedFile is a file of the release, and the plain file at its path, which may be nil.
type plannedFile struct {
	path       string // relative
	row, plain *messages.FileRow
	unchanged  bool
}

// planContent compares a directory with the files of a release. It changes nothing.
func (c *Catalog) planContent(
	tenant, dir string, files []*messages.ListedFile,
) (contentChange, *messages.CommandResult) {
	present, refused := c.contentOf(tenant, dir, maxReplacedFiles)
	change, plain := contentChange{dir: dir}, present.files
	for _, f := range files {
		for ; len(plain) > 0 && plain[0].Path < f.Path; plain = plain[1:] {
			change.removed = append(change.removed, plain[0])
		}
		p := plannedFile{path: f.Path, row: f.Row}
		if len(plain) > 0 && plain[0].Path == f.Path {
			p.plain, plain = plain[0].Row, plain[1:]
		}
		if p.unchanged = sameFile(p.plain, p.row); !p.unchanged {
			change.rows += 1 - c.freedBy(tenant, dir+f.Path, p.plain).Files
			change.bytes += quota.ChargeSharedMeta(f.Row.Meta)
		}
		change.files = append(change.files, p)
	}
	change.removed = append(change.removed, plain...)
	for _, f := range change.removed {
		change.rows += c.rowsToRemove(tenant, dir+f.Path, f.Row)
	}
	return change, refused
}

// sameFile reports whether a row, which may be nil, has the attributes and the content of another. Equal checksums do
// not prove that: some formats end with their own checksum, which makes that of the whole file a constant.
func sameFile(a, b *messages.FileRow) bool {
	if a == nil || a.SizeBytes != b.SizeBytes || a.Tier != b.Tier || a.ContentType != b.ContentType ||
		!maps.Equal(a.Meta, b.Meta) {
		return false
	}
	return a.SharedCharge != 0 && a.SharedCharge == b.SharedCharge || // compaction may have moved only one so far
		a.Manifest == b.Manifest && slices.EqualFunc(a.Extents, b.Extents, func(x, y *messages.Extent) bool {
			return recordAt(x) == recordAt(y)
		})
}

// replaceContent carries out a planned change, as writes and deletes of clients would. The release's rows must have
// passed shareCharge.
func (c *Catalog) replaceContent(e entry, tenant string, change contentChange) {
	for _, f := range change.files {
		if !f.unchanged {
			row := c.sharedCopy(e, f.row)
			row.ModifiedUnixMs = e.cmd.ProposedUnixMs // tools that compare times must see a change
			c.addVersion(e, tenant, change.dir+f.path, f.plain, row)
		} else { // lifecycle rules must not expire a part of the new content early
			f.plain.AgesFromMs = c.expiry.RunningMs
			c.setRow(fileKey(tenant, change.dir+f.path), f.plain)
		}
	}
	for _, f := range change.removed {
		c.removeFile(e, tenant, change.dir+f.Path, f.Row)
	}
}

// sharedCopy returns a new version with the content and attributes of a row that has passed shareCharge. Only large
// metadata costs bytes of the quota.
func (c *Catalog) sharedCopy(e entry, source *messages.FileRow) *messages.FileRow {
	row := &messages.FileRow{
		SizeBytes: source.SizeBytes, Crc32C: source.Crc32C, Tier: source.Tier, TierAsked: source.TierAsked,
		ModifiedUnixMs: source.ModifiedUnixMs, ContentType: source.ContentType, Meta: source.Meta,
		Extents: source.Extents, Manifest: source.Manifest, ManifestExtents: source.ManifestExtents,
		LinkStamp: source.LinkStamp, SharedCharge: source.SharedCharge,
		ChargedMetaBytes: uint64(quota.ChargeSharedMeta(source.Meta)),
	}
	c.renew(row, e.index)
	c.share(row)
	return row
}

// removeFile deletes a current file. A versioned directory keeps it as an old version.
func (c *Catalog) removeFile(e entry, tenant, path string, row *messages.FileRow) {
	if c.ruleFor(tenant, path) != nil {
		c.markDeleted(e, tenant, path, row)
		return
	}
	c.noteRemoval(e, tenant)
	c.dropRow(tenant, path, row)
}

// rowsToRemove returns by how many file rows removeFile changes their number.
func (c *Catalog) rowsToRemove(tenant, path string, row *messages.FileRow) int64 {
	if c.ruleFor(tenant, path) == nil {
		return -1
	}
	return 1 - c.freedBy(tenant, path, row).Files
}

// releasePaths is pathsOf for the commands of releases and for the rename of a directory. The first path is the
// directory itself, which has no row. Written paths come before deleted ones.
func (c *Catalog) releasePaths(cmd *messages.Command) (tenant string, paths []string) {
	add := func(from string, most int, to ...string) {
		found, _ := c.contentOf(tenant, from, most)
		for _, dir := range to {
			for _, f := range slices.Concat(found.files, found.markers) {
				paths = append(paths, dir+f.Path)
			}
		}
	}
	if move := cmd.GetMoveDirectory(); move != nil {
		if tenant = move.Tenant; release.CheckMove(move) == nil {
			add(move.From, model.MaxReleaseFiles, move.To, move.From)
		}
		return tenant, paths
	}
	m := cmd.GetChangeRelease()
	if release.CheckChange(m) != nil {
		return "", nil
	}
	tenant, paths = m.Tenant, []string{m.Directory}
	switch m.Action {
	case messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE, messages.ChangeRelease_DISCARD:
		return "", nil // they belong to one cluster
	case messages.ChangeRelease_PUBLISH:
		if m.From != "" {
			add(m.From, model.MaxReleaseFiles, m.Directory, m.From)
			add(m.Directory, maxReplacedFiles, m.Directory)
		}
	case messages.ChangeRelease_ACTIVATE:
		if r := c.findRelease(tenant, m.Directory, m.Name); r != nil {
			add(release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles, m.Directory)
			add(m.Directory, maxReplacedFiles, m.Directory)
		}
	}
	seen := make(map[string]bool, len(paths))
	return tenant, slices.DeleteFunc(paths, func(path string) (again bool) {
		again, seen[path] = seen[path], true
		return again
	})
}
