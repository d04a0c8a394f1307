package transfer

import (
	"fmt"
	"io/fs"
	"maps"
	"mime"
	"path"
	"strconv"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
)

// metaMode has the permission bits of a file, in octal. It is not "mode", which s3fs reads as a decimal number.
const metaMode = "permissions"

// options returns how a file is stored. info is nil for a stream.
func (p *putter) options(target string, info fs.FileInfo) tiercel.PutOptions {
	o := tiercel.PutOptions{
		Tier: p.o.Tier, Meta: p.o.Meta, ContentType: mime.TypeByExtension(path.Ext(target)),
		Progress: p.o.Progress.Moved, Hash: true,
	}
	if info == nil {
		return o
	}
	meta := map[string]string{
		metaMode:             fmt.Sprintf("%04o", uint32(info.Mode().Perm())),
		tiercel.MetaModified: tiercel.FormatModified(info.ModTime()),
	}
	total := 0
	maps.Copy(meta, p.o.Meta)
	for name, value := range meta {
		total += len(name) + len(value)
	}
	// If mode and time would exceed the server's limits, the file is stored with only the user's metadata.
	if len(meta) <= model.MaxMetaEntries && total <= model.MaxMetaBytes { // the user's entries come first
		o.Meta = meta
	}
	return o
}

// StoredMode returns the permissions in a file's metadata. It never returns setuid, setgid or sticky bits.
func StoredMode(meta map[string]string) (fs.FileMode, bool) {
	bits, err := strconv.ParseUint(meta[metaMode], 8, 12)
	return fs.FileMode(bits).Perm(), err == nil
}

// StoredTime returns the modification time in a file's metadata, which has Unix seconds with a fraction. Other programs
// write fewer digits, or no fraction. It reports false for a time more than 2^33 seconds (272 years) from 1970.
func StoredTime(meta map[string]string) (time.Time, bool) {
	whole, fraction, _ := strings.Cut(meta[tiercel.MetaModified], ".")
	seconds, err := strconv.ParseInt(whole, 10, 34)
	nanoseconds, malformed := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	return time.Unix(seconds, int64(nanoseconds)), err == nil && malformed == nil
}

// restoreMode gives a new file its stored permissions, before it gets its name. It obeys the umask, as cp does. A file
// that exists already keeps its own mode.
func (p *part) restoreMode(meta map[string]string) error {
	mode, ok := StoredMode(meta)
	if !ok || p.old != nil {
		return nil
	}
	created, err := p.file.Stat() // its mode is what the umask has left of 0666
	if err != nil {
		return err
	}
	allowed := created.Mode().Perm()
	allowed |= (allowed & 0o444) >> 2 // users who may read may execute
	return p.file.Chmod(mode & allowed)
}

// restoreTime gives the file its stored modification time.
func (t *target) restoreTime(meta map[string]string) error {
	if at, ok := StoredTime(meta); ok {
		return t.below.Chtimes(t.path, time.Time{}, at)
	}
	return nil
}
