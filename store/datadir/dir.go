package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

const (
	versionFile = "VERSION"
	lockFile    = "LOCK"
	// dirLostFound is in the root of some new file systems.
	dirLostFound = "lost+found"
)

// SecureFile marks the directory of a node whose certificates the cluster manages. Such a node starts only with TLS.
const SecureFile = "SECURE"

// CertificateFile has the key and the managed certificate of a node.
const CertificateFile = "tls/node.json"

// IsSecure reports whether a directory has SecureFile, or the key of a managed certificate. The loss of one of them
// must not turn authentication off.
func IsSecure(dir fs.FS) bool {
	_, noMark := fs.Lstat(dir, SecureFile)
	_, noKey := fs.Lstat(dir, CertificateFile)
	return noMark == nil || noKey == nil
}

// MarkSecure creates SecureFile.
func (d *Dir) MarkSecure() error {
	return files.Unavailable(files.Replace(d.FS, SecureFile, nil), "secure data directory", "SECURE cannot be written")
}

// DropCertificate removes CertificateFile, with the authorities that the node trusts. The directory stays secure.
func (d *Dir) DropCertificate() error {
	const op = "drop certificate"
	if _, err := d.FS.Stat(CertificateFile); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := d.MarkSecure(); err != nil {
		return err
	}
	if err := d.FS.Remove(CertificateFile); err != nil {
		return files.Unavailable(err, op, "%s cannot be removed", CertificateFile)
	}
	return files.SyncDir(d.FS, op, path.Dir(CertificateFile))
}

// Dir is an opened data directory. It is locked, has a known version and its layout, and this start is counted in
// node.yaml.
type Dir struct {
	FS vfs.FS

	mu      sync.Mutex // held during writes
	lock    io.Closer
	mark    logMark
	version uint32 // in VERSION

	nodeMu sync.Mutex // guards node; never held during writes, because actors call Identity
	node   NodeFile   // as it is on disk
	aside  *Aside     // the log that was quarantined during this start, or nil
}

// Open locks and checks a data directory, or creates a new one with ids drawn from random. It empties tmp/ and counts
// the start in node.yaml. A new directory is for a node that joins a cluster if joins is set, and otherwise for one
// that bootstraps a cluster. former are the identities on the node's disks: a new directory takes its node id from
// them, and must join.
//
// Errors are model.Error: invalid_argument for an unsupported version, conflict if the directory has other files,
// unavailable if another process uses it or it cannot be written, cluster_full, and corrupt if a necessary part is
// damaged or missing.
func Open(fsys vfs.FS, random io.Reader, joins bool, former ...DiskFile) (*Dir, error) {
	return openDir(fsys, random, joins, former, func(*NodeFile) error { return nil })
}

// OpenToStart is Open for a node that is about to run. It returns corrupt if the directory has lost its log (LostLog).
// Then it changes nothing, so that people can see what is missing.
func OpenToStart(fsys vfs.FS, random io.Reader, joins bool, former ...DiskFile) (*Dir, error) {
	return openDir(fsys, random, joins, former, func(n *NodeFile) (err error) {
		// The directory has taken its id from disks, but was never admitted, and none of the present disks has that id.
		// It has no data yet, so its identity can be replaced.
		if n.Returning() && !slices.ContainsFunc(former, func(f DiskFile) bool { return f.NodeID == n.NodeID }) {
			*n, err = newIdentity(random, joins, former) // an earlier start was given the disks of another node
			return err
		}
		// The cluster was taken over without this node, which now joins under a new id (countStart).
		if n.Abandoned && joins {
			return nil // the log will be quarantined
		}
		// The node will quarantine its log and take a new Raft id before any actor starts.
		if n.GaveUpLog != "" {
			return nil // an interrupted start may have set a part of the log aside
		}
		return RefuseLostLog(fsys, *n)
	})
}

// openDir calls judge with the node's identity before it changes anything but the lock file. judge may replace the
// identity, or reject the directory.
func openDir(fsys vfs.FS, random io.Reader, joins bool, former []DiskFile, judge func(*NodeFile) error) (*Dir, error) {
	const op = "open data directory"
	// Check before anything is written, so that a directory of another version stays unchanged.
	if _, err := checkVersion(fsys); err != nil {
		return nil, err
	}
	lock, err := fsys.Lock(lockFile)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, inUse(fsys, op)
	}
	if err != nil {
		return nil, files.Unavailable(err, op, "LOCK cannot be taken; make the data directory writable for this user")
	}
	d := &Dir{FS: fsys, lock: lock}
	if err := d.prepare(random, joins, former, judge); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return d, nil
}

// IsLocked reports whether another process has opened a data directory or a disk.
func IsLocked(fsys vfs.FS) bool {
	lock, err := fsys.Lock(lockFile)
	if err == nil {
		_ = lock.Close() // nothing was written under it
	}
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// inUse returns the error for a directory that another process has locked, with the name of that process.
func inUse(fsys vfs.FS, op string) error {
	who := vfs.LockHolder(fsys, lockFile)
	if who == "" {
		who = "another process"
	}
	return model.Errorf(model.CodeUnavailable, op,
		"the data directory is in use by %s, which holds its LOCK; stop that process first, or name another directory",
		who).With(model.DetailReason, model.ReasonInUse)
}

// prepare checks the directory, creates its layout and counts the start. It changes nothing if a check fails.
func (d *Dir) prepare(random io.Reader, joins bool, former []DiskFile, judge func(*NodeFile) error) error {
	const op = "open data directory"
	// Check again under the lock: another process may have used the directory since the first check.
	version, err := checkVersion(d.FS)
	if err != nil {
		return err
	}
	d.version = version
	if err := d.readNode(random, joins, former); err != nil {
		return err
	}
	if err := judge(&d.node); err != nil {
		return err
	}
	if err := d.FS.MkdirAll(files.TmpDir); err != nil {
		return files.Unavailable(err, op, "tmp/ cannot be made")
	}
	if err := emptyTmp(d.FS); err != nil {
		return files.Unavailable(err, op, "tmp/ cannot be emptied")
	}
	// A new directory gets the oldest version, because it may join a cluster whose upgrade is not finalized.
	if err := d.RaiseVersion(model.CatalogFormat.Oldest); err != nil {
		return err
	}
	// This must precede the syncs below. If a killed process has moved a volume to quarantine/, its new name must be
	// durable before its removal from volumes/ is.
	if err := files.SyncAside(d.FS); err != nil {
		return files.Unavailable(err, op, "%s/ cannot be synced", files.QuarantineDir)
	}
	for _, dir := range layout() {
		if err := d.FS.MkdirAll(dir); err != nil {
			return files.Unavailable(err, op, "%s/ cannot be made", dir)
		}
		// Files of a killed process may not be durable yet.
		if err := d.FS.SyncDir(dir); err != nil {
			return files.Unavailable(err, op, "%s/ cannot be synced", dir)
		}
	}
	return d.countStart(random, joins)
}

func layout() []string { return withTierDirs(files.LogDir, files.SnapshotsDir, files.QuarantineDir) }

func withTierDirs(dirs ...string) []string {
	for _, tier := range model.Tiers {
		dirs = append(dirs, files.TierDir(tier))
	}
	return dirs
}

// RaiseVersion writes a cluster version to VERSION, unless that has the same or a newer one. From then on, programs
// that do not know the version reject the directory. Any goroutine may call it.
func (d *Dir) RaiseVersion(version uint32) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if version <= d.version {
		return nil
	}
	if err := files.Replace(d.FS, versionFile, fmt.Appendln(nil, version)); err != nil {
		return files.Unavailable(err, "set the version of the data directory", "VERSION cannot be written")
	}
	d.version = version
	return nil
}

// checkVersion returns the version of a directory, or 0 if it is empty. It returns an error if this program does not
// support the version, if the directory has data but no VERSION, and if it has other files.
func checkVersion(fsys vfs.FS) (uint32, error) {
	const op = "open data directory"
	text, err := vfs.ReadFile(fsys, versionFile, 64)
	version, malformed := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 32)
	switch {
	case err == nil && malformed == nil:
		return uint32(version), model.CatalogFormat.Check(op, "the data directory (file VERSION)", uint32(version))
	case err == nil, errors.Is(err, vfs.ErrTooLong):
		return 0, model.Errorf(model.CodeInvalidArgument, op,
			"VERSION is not a format version; choose another directory with --data-dir")
	case !errors.Is(err, fs.ErrNotExist):
		return 0, files.Unavailable(err, op, "VERSION cannot be read; check the permissions of the data directory")
	}
	names, err := fsys.List(".")
	if err != nil {
		return 0, files.Unavailable(err, op, "the data directory cannot be listed")
	}
	// Without VERSION, any of these shows that this is a damaged data directory, and not a new or a foreign one.
	for _, name := range names {
		switch name {
		case nodeFile, files.LogDir + "/", files.VolumesDir + "/", files.SnapshotsDir + "/", files.QuarantineDir + "/":
			return 0, model.Errorf(model.CodeCorrupt, op,
				"VERSION is missing but %s is there; if this program has written the data, write %d into VERSION, "+
					"else restore the directory",
				name, model.CatalogFormat.Oldest)
		}
	}
	return 0, checkEmpty(fsys, names)
}

// checkEmpty returns an error if a directory without VERSION has files that do not belong to an interrupted first start
// or to the file system.
func checkEmpty(fsys vfs.FS, names []string) error {
	const op, shown = "open data directory", 5
	var strange []string
	for _, name := range names {
		switch name {
		case lockFile, dirLostFound + "/":
		case files.TmpDir + "/":
			left, err := fsys.List(files.TmpDir)
			if err != nil {
				return files.Unavailable(err, op, "tmp/ cannot be listed")
			}
			for _, name := range left {
				if name != versionFile { // files.Replace writes it here first
					strange = append(strange, path.Join(files.TmpDir, name))
				}
			}
		default:
			strange = append(strange, name)
		}
	}
	if len(strange) == 0 {
		return nil
	}
	more := ""
	if n := len(strange) - shown; n > 0 {
		more = fmt.Sprintf(" and %d more", n)
	}
	return model.Errorf(model.CodeConflict, op,
		"this is not the data directory of a node, and it is not empty: it holds %s%s; nothing was changed. "+
			"Name an empty or a new directory with --data-dir",
		strings.Join(strange[:min(shown, len(strange))], ", "), more)
}

// IsNew reports whether Open would create a new node in a directory. Its errors are those of Open about VERSION.
func IsNew(fsys vfs.FS) (bool, error) {
	version, err := checkVersion(fsys)
	if err != nil || version == 0 {
		return err == nil, err
	}
	// An interrupted first start may have written VERSION and nothing else.
	if _, err = fsys.Stat(nodeFile); errors.Is(err, fs.ErrNotExist) {
		_, err = fsys.Stat(spareNodeFile) // which is written only after node.yaml
		return err != nil, nil
	}
	return false, files.Unavailable(err, "open data directory", "node.yaml cannot be read")
}

// emptyTmp removes unfinished files of earlier starts.
func emptyTmp(fsys vfs.FS) error {
	names, err := fsys.List(files.TmpDir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			continue // this program makes no directories there
		}
		if err := fsys.Remove(path.Join(files.TmpDir, name)); err != nil {
			return err
		}
	}
	return nil
}

// hasData returns the name of a file in the directories of the layout, or "".
func (d *Dir) hasData() (string, error) {
	for _, dir := range layout() {
		names, err := files.ListIfExists(d.FS, dir)
		if err != nil {
			return "", err
		}
		if len(names) > 0 {
			return path.Join(dir, names[0]), nil
		}
	}
	return "", nil
}

// Close releases the lock. Call it last.
func (d *Dir) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lock == nil {
		return nil
	}
	d.mark.close()
	err := d.lock.Close()
	d.lock = nil
	return err
}

// RaiseEpoch makes it durable that the node has accepted orders of this epoch.
func (d *Dir) RaiseEpoch(epoch model.Epoch) error {
	return d.UpdateNode(func(n *NodeFile) {
		if n.HighestEpoch.Less(epoch) {
			n.HighestEpoch = epoch
		}
	})
}
