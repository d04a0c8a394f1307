package transfer

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/platform"
)

// resumeBytes is the smallest file whose interrupted download is kept for the next run. The part's name identifies the
// file and its version.
const resumeBytes = 8 << 20

// part is the temporary file of one download. Its content becomes that of the target only
// when all of it is there and verified.
type part struct {
	target
	root    *os.Root // holds name; the target's root unless that is read-only
	name    string
	file    *os.File
	keep    bool // worth keeping when interrupted
	resume  tiercel.Resume
	written bool
	broken  error // of a write: the disk is full, or worse
}

// file fetches one file to name below root.
func (g *getter) file(ctx context.Context, root *os.Root, file api.File, name string) {
	t, err := newTarget(root, name)
	// A local file that cannot be written is protected, unless it is read-only because the stored file is.
	if err != nil && !(errors.Is(err, fs.ErrPermission) && g.storedReadOnly(ctx, file, t.old)) {
		g.tally.fail(file.Path, err)
		return
	}
	p, err := newPart(t, file)
	if err != nil {
		g.tally.fail(file.Path, err)
		return
	}
	info, err := g.c.GetVersion(ctx, file.Path, g.version(file), p, p.resume, g.o.Progress.Moved)
	if err == nil {
		err = g.finish(p, info.Meta)
	} else {
		kept, failed := p.abandon(model.CodeOf(err))
		if kept != "" {
			g.tally.note("the received part of %s is kept in %s; repeat the command to resume",
				shown(file.Path), shown(kept))
		}
		err = errors.Join(err, failed)
	}
	g.tally.count(file.Path, info.SizeBytes, err)
}

// storedReadOnly reports whether a local file is read-only just as the stored one is. An earlier get has made it so,
// and the next one may replace it.
func (g *getter) storedReadOnly(ctx context.Context, file api.File, old fs.FileInfo) bool {
	if old == nil || old.Mode()&0o200 != 0 {
		return false
	}
	info, err := g.c.Head(ctx, file.Path)
	mode, ok := StoredMode(info.Meta)
	return err == nil && ok && mode&0o200 == 0
}

// finish puts a file in place with its stored mode and time. Some file systems keep neither, which is no failure.
func (g *getter) finish(p *part, meta map[string]string) error {
	unkept := p.restoreMode(meta)
	if err := p.finish(g.o.Fsync); err != nil {
		return err
	}
	timeErr := p.restoreTime(meta)
	if unkept = cmp.Or(unkept, timeErr); unkept != nil {
		g.tally.note("%s did not get its mode or time: %s", p, plain(unkept))
	}
	return nil
}

func newPart(t target, file api.File) (*part, error) {
	dir := filepath.Dir(t.path)
	if err := t.below.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("cannot make the directory %s: %w",
			shown(filepath.Join(t.below.Name(), dir)), plain(err))
	}
	// Without an ETag, the next run could not tell whether the part is of the same version.
	if file.SizeBytes >= resumeBytes && file.ETag != "" {
		p, err := reopenPart(t, file, dir)
		// Otherwise use a random name, which cannot be resumed: another process is writing the part, or it cannot be
		// opened. In the second case, an existing target may still be writable.
		if p != nil || (err != nil && t.old == nil) {
			return p, err
		}
	}
	random := make([]byte, 12)
	if _, err := rand.Read(random); err != nil {
		return nil, err
	}
	p := &part{target: t, root: t.below, name: partName(dir, random)}
	var err error
	p.file, err = p.root.OpenFile(p.name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, t.partMode())
	if err != nil && t.old != nil {
		// The file is writable but its directory is not, so download to the temporary directory.
		if elsewhere, failed := os.OpenRoot(os.TempDir()); failed == nil {
			p.root = elsewhere
			p.name = partName(".", random)
			p.file, err = p.root.OpenFile(p.name, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot make a file in %s: %w", shown(filepath.Join(t.below.Name(), dir)), plain(err))
	}
	return p, nil
}

// partName returns the name of a part in dir. Eight bytes of id identify the file, and four its version.
func partName(dir string, id []byte) string {
	return filepath.Join(dir, partPrefix(id)+hex.EncodeToString(id[8:12])+partSuffix)
}

func partPrefix(id []byte) string { return temporaryPrefix + hex.EncodeToString(id[:8]) + "-" }

// reopenPart opens the part that an earlier run left of the same version, or creates it. It returns nil if another
// process is writing it.
func reopenPart(t target, file api.File, dir string) (*part, error) {
	ofFile := sha256.Sum256([]byte(file.Path))
	ofVersion := sha256.Sum256(fmt.Appendf(nil, "%s\x00%d", file.ETag, file.SizeBytes))
	id := append(ofFile[:8:8], ofVersion[:4]...)
	p := &part{target: t, root: t.below, name: partName(dir, id), keep: true}
	var err error
	if p.file, err = p.root.OpenFile(p.name, os.O_CREATE|os.O_RDWR, t.partMode()); err != nil {
		return nil, fmt.Errorf("cannot open %s: %w", shown(filepath.Join(p.root.Name(), p.name)), plain(err))
	}
	mine, err := lockTemporary(p.root, p.name, p.file)
	if err == nil && mine {
		err = p.measure(file)
	}
	if err != nil || !mine {
		return nil, errors.Join(err, p.file.Close())
	}
	// This version starts from the beginning, so an earlier run may have left the part of another one.
	if p.resume.Bytes == 0 {
		removeOtherVersions(p.root, dir, partPrefix(id), filepath.Base(p.name))
	}
	return p, nil
}

// removeOtherVersions removes the parts of other versions of a file, unless another process is writing them. It ignores
// errors.
func removeOtherVersions(root *os.Root, dir, prefix, except string) {
	names, err := fs.Glob(root.FS(), path.Join(filepath.ToSlash(dir), prefix+"*"+partSuffix))
	if err != nil {
		return
	}
	for _, name := range names {
		if path.Base(name) == except {
			continue
		}
		f, err := root.OpenFile(filepath.FromSlash(name), os.O_RDWR, 0)
		if err != nil {
			continue
		}
		if mine, err := platform.TryLock(f); err == nil && mine {
			_ = root.Remove(filepath.FromSlash(name))
		}
		_ = f.Close()
	}
}

// measure reads the existing part to get the length and checksum from which to resume.
func (p *part) measure(file api.File) error {
	buffer := make([]byte, 256<<10)
	for {
		n, err := p.file.Read(buffer)
		p.resume.Bytes += int64(n)
		p.resume.CRC = tiercel.UpdateChecksum(p.resume.CRC, buffer[:n])
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
	}
	// A complete part was left by a run that ended before the rename, and a longer one is not of this file. There is no
	// range to request, so start over.
	if p.resume.Bytes >= file.SizeBytes {
		p.resume = tiercel.Resume{}
		return p.truncate()
	}
	if p.resume.Bytes > 0 {
		p.resume.ETag = file.ETag
	}
	return nil
}

// Write implements tiercel.Sink.
func (p *part) Write(b []byte) (int, error) {
	p.written = true
	n, err := p.file.Write(b)
	if err != nil {
		p.broken = fmt.Errorf("cannot write to %s: %w", shown(p.root.Name()), plain(err))
	}
	return n, p.broken
}

// ReadAt lets a resumed download verify its SHA-256.
func (p *part) ReadAt(b []byte, at int64) (int, error) { return p.file.ReadAt(b, at) }

// Restart implements tiercel.Sink. The new content may not match the version in the part's name, so the part is no
// longer kept.
func (p *part) Restart() error {
	p.keep = false
	return p.truncate()
}

func (p *part) truncate() error {
	if err := p.file.Truncate(0); err != nil {
		return err
	}
	_, err := p.file.Seek(0, io.SeekStart)
	return err
}

// finish makes the verified content that of the target.
func (p *part) finish(fsync bool) error {
	var err error
	if fsync {
		err = p.file.Sync()
	}
	if err == nil && !p.replaces() {
		return p.writeInto(fsync)
	}
	// Rename first, because closing releases the lock.
	if err == nil {
		err = p.root.Rename(p.name, p.path)
	}
	if errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, fs.ErrExist) {
		err = errors.New("there is a directory of this name")
	}
	if err == nil && fsync {
		err = syncDir(p.root, filepath.Dir(p.path))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("cannot write %s: %w", p, plain(err)), p.remove())
	}
	return p.file.Close()
}

// replaces reports whether the part can take the place of the target, and gives it the
// mode and owner for that. If not, the content has to be written into the file that is there.
func (p *part) replaces() bool {
	// The roots differ if the part is in the temporary directory, because the target's directory is not writable.
	return p.old == nil || (p.root == p.below && sameOwner(p.file, p.old) && p.file.Chmod(p.old.Mode().Perm()) == nil)
}

// sameOwner gives f the owner and group of old, and reports whether f can take its place. It cannot if old has other
// hard links, which would keep the old content.
func sameOwner(f *os.File, old fs.FileInfo) bool {
	was, known := platform.OwnerOf(old)
	if !known {
		return true
	}
	info, err := f.Stat()
	if err != nil || was.Links > 1 {
		return false
	}
	is, _ := platform.OwnerOf(info)
	return (is.User == was.User && is.Group == was.Group) || f.Chown(was.User, was.Group) == nil
}

// writeInto copies the content into the existing file. A failure destroys the old content, so the part is then kept.
func (p *part) writeInto(fsync bool) error {
	old, err := p.below.OpenFile(p.path, os.O_WRONLY, 0)
	if err == nil {
		err = copyInto(old, p.root, p.name, fsync)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("cannot write all of %s: %w; the whole new content is in %s",
			p, plain(err), shown(filepath.Join(p.root.Name(), p.name))), p.file.Close())
	}
	return p.remove()
}

func copyInto(old *os.File, root *os.Root, name string, fsync bool) error {
	defer old.Close()
	content, err := root.Open(name)
	if err != nil {
		return err
	}
	defer content.Close()
	if err := platform.Lock(old); err != nil { // another run may write it at the same time
		return err
	}
	if err := old.Truncate(0); err != nil {
		return err
	}
	if _, err := io.Copy(old, content); err != nil {
		return err
	}
	if fsync {
		err = old.Sync()
	}
	return err
}

func syncDir(root *os.Root, dir string) error {
	d, err := root.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(platform.SyncDir(d), d.Close())
}

// abandon keeps an intact part for the next run and returns its name. It removes other parts, for example after a write
// to a full disk.
func (p *part) abandon(code model.Code) (kept string, err error) {
	// Resuming is useless after a checksum has failed, or if the file no longer exists.
	sound := code != model.CodeCorrupt && code != model.CodeNotFound && p.broken == nil
	if p.keep && sound && (p.written || p.resume.Bytes > 0) {
		return filepath.Join(p.root.Name(), p.name), p.file.Close()
	}
	return "", p.remove()
}

func (p *part) remove() error {
	err := p.root.Remove(p.name)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	err = errors.Join(err, p.file.Close())
	if p.root != p.below {
		err = errors.Join(err, p.root.Close())
	}
	return err
}
