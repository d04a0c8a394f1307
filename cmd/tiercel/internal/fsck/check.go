package fsck

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/internal/trust/authority"
	"tiercel/internal/trust/sealing"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/kv/lsm"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// op is the name of the operation in errors.
const op = "fsck"

// Interrupted is the value of Report.Incomplete if the context of the check has ended. The other fields of that report
// may be partial.
const Interrupted = "interrupted"

// Watch receives the progress of a check, from several goroutines.
type Watch interface {
	// Found adds files and bytes to the total.
	Found(files, bytes int64)
	// Moved reports bytes that have been checked.
	Moved(bytes int64)
	// Done reports a finished file.
	Done()
}

// Options configures Check.
type Options struct {
	Jobs  int                // how many files are checked concurrently; at least 1
	Quick bool               // do not read the content of files and volumes
	Watch Watch              // must not be nil
	Step  func(doing string) // is called with a description of each step as it begins; may be nil
	// OpenDisk opens the paths that the node has used as disks, and those in Disks.
	OpenDisk recovery.OpenPath
	// Disks are further paths of the node's disks, for example of one that is now mounted elsewhere.
	Disks []string
}

// Check checks the data directory dir. Damage is in the report, and so is an interruption. An error means that the
// directory could not be checked at all: not_found if it is not a data directory, unavailable if a node uses it,
// invalid_argument for another format version.
func Check(ctx context.Context, dir string, opt Options) (*Report, error) {
	// NewDirFS would create a missing directory, so the path is examined first.
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, model.Errorf(model.CodeNotFound, op,
			"there is no directory %s; name the node's with --data-dir", dir)
	case err != nil:
		return nil, model.Errorf(model.CodeUnavailable, op, "%s cannot be read: %w", dir, err)
	case !info.IsDir():
		return nil, model.Errorf(model.CodeInvalidArgument, op, "%s is not a directory", dir)
	}
	onDisk, err := vfs.NewDirFS(dir)
	if err != nil {
		return nil, err
	}

	report, err := checkFS(ctx, onDisk, opt)
	if err != nil {
		return report, err
	}
	checkKeyFiles(dir, report)
	return report, nil
}

// checkKeyFiles reports damage of the files with the sealing keys and the TLS keys, and permissions that open them to
// other users. Their packages read them by path and not through a vfs.FS, so this is no part of checkFS.
func checkKeyFiles(dir string, report *Report) {
	if damage := sealing.CheckFile(dir); damage != nil {
		report.add(Problem{Kind: KindKey, Message: sealing.FileName + ": " + damage.Error()})
	}
	if damage := authority.CheckFile(dir); damage != nil {
		report.add(Problem{Kind: KindKey, Message: damage.Error()})
	}
}

// checkFS is Check over any file system, without the key files.
func checkFS(ctx context.Context, onDisk vfs.FS, opt Options) (_ *Report, err error) {
	if err := requireNodeFiles(onDisk); err != nil {
		return nil, err
	}
	if opt.Step == nil {
		opt.Step = func(string) {}
	}

	// Opening a data directory writes to it: it counts a start, and creates missing subdirectories. From here on, all
	// access therefore goes through the overlay.
	overlaid := newOverlay(onDisk)
	const joins = false // as for a node without --join; a new identity would stay in the overlay
	dir, err := datadir.Open(overlaid, rand.Reader, joins)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()

	c := &check{ctx: ctx, fs: overlaid, dir: dir, opt: opt, node: dir.Identity(), report: newReport()}
	c.report.NodeID = c.node.NodeID
	c.report.ClusterID = c.node.ClusterID
	c.report.Quick = opt.Quick
	if err := lsm.WithScratch(catalog.LargeTables, c.run); err != nil && !errors.Is(err, lsm.ErrInterrupted) {
		return nil, err
	}
	// Only the steps that use the index end with ErrInterrupted; the others just return early. So the context decides
	// whether the report is incomplete. An interrupted check must never look clean.
	if ctx.Err() != nil {
		c.report.Incomplete = Interrupted
	}
	return c.report, nil
}

// requireNodeFiles returns not_found if a directory has none of a node's files. Otherwise an empty directory would be
// opened as a new node, and reported as clean. One of the files is enough, so that a damaged data directory is not
// mistaken for a wrong path.
func requireNodeFiles(onDisk vfs.FS) error {
	names, err := onDisk.List(".")
	if err != nil {
		return model.Errorf(model.CodeUnavailable, op, "the data directory cannot be listed: %w", err)
	}
	for _, name := range names {
		switch name {
		case "VERSION", "node.yaml", "log/", "snapshots/", "volumes/":
			return nil
		}
	}
	return model.Errorf(model.CodeNotFound, op,
		"this is not the data directory of a node: it has neither VERSION nor node.yaml, log/, snapshots/ or volumes/")
}

// check is the state of one check.
type check struct {
	ctx    context.Context
	fs     vfs.FS // the data directory behind its overlay
	dir    *datadir.Dir
	opt    Options
	node   datadir.NodeFile // the content of node.yaml
	report *Report

	scratch *lsm.Scratch // provides temporary indexes, which move to disk if the catalog is large
	index   kv.Stored    // holds the rows of catalog
	// catalog is the state after the entries that are known to be committed. It is nil if the node holds no log, or if
	// its log is lost or has no intact snapshot.
	catalog    *catalog.Catalog
	volumeRows map[uint64]*messages.VolumeRow // the volumes of that catalog, by id
	disks      []*diskCheck

	// unapplied are the entries at the end of the log that are not known to be committed. pendingRemovals has the ids
	// of the volumes whose copies on this node they remove; such a copy may rightly be missing already.
	unapplied       []wal.Entry
	pendingRemovals map[uint64]bool
}

// run does all steps of the check. It adds damage to the report, and returns an error only if it cannot continue.
func (c *check) run(scratch *lsm.Scratch) (err error) {
	c.scratch = scratch
	scratch.Stop = c.ctx.Done()

	c.opt.Step("loading the snapshot")
	if err := c.loadCatalog(); err != nil {
		return err
	}

	c.opt.Step("opening the volumes")
	disks, err := c.openDisks()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disks.Close()) }()

	if c.catalog != nil {
		return c.checkWithCatalog()
	}
	// A worker without a log never has a catalog, so the scan of its records is all that can be checked. A node that
	// holds a log should have a catalog, so its report must say that the files were left out.
	if c.report.HoldsLog {
		c.report.Incomplete = "without a catalog, files could not be checked"
	}
	c.eachDisk((*diskCheck).scanVolumes)
	return nil
}

// checkWithCatalog checks the catalog, and the volumes and files against it.
func (c *check) checkWithCatalog() error {
	c.opt.Step("checking the catalog")
	for _, problem := range c.catalog.Verify() {
		c.report.add(Problem{Kind: KindCatalog, Message: problem})
	}

	c.opt.Step("checking the files")
	c.volumeRows = map[uint64]*messages.VolumeRow{}
	for _, row := range c.catalog.Volumes() {
		c.volumeRows[row.Id] = row
	}
	// checkVolumes finds the copies that are still catching up. checkFiles needs that, because a record that has not
	// arrived yet is no damage.
	c.eachDisk((*diskCheck).checkVolumes)
	c.checkFiles()
	// If the temporary index has failed, intact files may have been reported as damaged. That report must not be shown.
	if err := c.index.Err(); err != nil {
		return fmt.Errorf("%w: %w", lsm.ErrScratch, err)
	}

	// The scan finds damage in records that no file refers to. It follows checkFiles, because it skips each volume of
	// which that step has read as many bytes as the volume has.
	c.eachDisk((*diskCheck).scanVolumes)
	// This step comes last, because it moves the catalog beyond the state that the others check.
	c.confirmRemovals()
	return nil
}
