package release

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// The hidden metadata of a record.
const (
	// MetaName is also the only metadata of the row at CurrentPath.
	MetaName   = model.MetaHidden + "release"
	metaID     = model.MetaHidden + "id"
	metaFiles  = model.MetaHidden + "files"
	metaSize   = model.MetaHidden + "size"
	metaDigest = model.MetaHidden + "digest"
	metaKeep   = model.MetaHidden + "keep"
	metaOrder  = model.MetaHidden + "order"
	metaStaged = model.MetaHidden + "staged"
)

// Meta returns the metadata of a release's record. The record's modification time is the time of publishing.
func Meta(r *messages.Release) map[string]string {
	meta := map[string]string{
		MetaName: r.Name, metaID: r.Id, metaDigest: r.Digest, metaFiles: strconv.FormatUint(r.Files, 10),
		metaSize: strconv.FormatUint(r.SizeBytes, 10), metaOrder: strconv.FormatUint(r.Order, 10),
	}
	if r.Keep {
		meta[metaKeep] = "true"
	}
	if r.Staged != "" {
		meta[metaStaged] = r.Staged
	}
	return meta
}

// FromRecord returns the release that a record or an id row describes, or nil for a nil row.
func FromRecord(dir string, row *messages.FileRow) *messages.Release {
	if row == nil {
		return nil
	}
	number := func(name string) uint64 {
		n, _ := strconv.ParseUint(row.Meta[name], 10, 64)
		return n
	}
	return &messages.Release{
		Directory: dir, Name: row.Meta[MetaName], Id: row.Meta[metaID], CreatedUnixMs: row.ModifiedUnixMs,
		Files: number(metaFiles), SizeBytes: number(metaSize), Digest: row.Meta[metaDigest],
		Keep: row.Meta[metaKeep] != "", Order: number(metaOrder), Staged: row.Meta[metaStaged],
	}
}

// Describe returns the release that has these files. Their paths are relative, and in byte order.
func Describe(dir, name string, files []*messages.ListedFile) *messages.Release {
	r := &messages.Release{Directory: dir, Name: name, Files: uint64(len(files))}
	sum := sha256.New()
	var buf []byte
	for _, f := range files {
		buf = append(append(buf[:0], f.Path...), 0)
		buf = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(buf, f.Row.SizeBytes), f.Row.Crc32C)
		sum.Write(buf)
		r.SizeBytes += f.Row.SizeBytes
	}
	r.Digest = "sha256:" + hex.EncodeToString(sum.Sum(nil))
	r.Id = Hash(dir, name, r.Digest)
	return r
}

// Hash returns 40 hex digits that identify some texts without NUL.
func Hash(texts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(texts, "\x00")))
	return hex.EncodeToString(sum[:20])
}

// Sort orders the releases of a directory, newest first.
func Sort(releases []*messages.Release) {
	slices.SortFunc(releases, func(a, b *messages.Release) int {
		return cmp.Or(cmp.Compare(b.Order, a.Order), cmp.Compare(b.CreatedUnixMs, a.CreatedUnixMs),
			strings.Compare(b.Name, a.Name))
	})
}

// Surplus returns the oldest of the sorted releases that keep_releases deletes, or nil. A limit of 0 keeps all.
func Surplus(releases []*messages.Release, limit uint32) *messages.Release {
	if all := AllSurplus(releases, limit); len(all) > 0 {
		return all[0]
	}
	return nil
}

// AllSurplus returns all of the sorted releases that keep_releases deletes, oldest first.
func AllSurplus(releases []*messages.Release, limit uint32) (all []*messages.Release) {
	for i := len(releases) - 1; limit != 0 && i >= int(limit); i-- {
		if r := releases[i]; !r.Current && !r.Keep {
			all = append(all, r)
		}
	}
	return all
}
