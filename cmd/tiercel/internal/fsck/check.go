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

const op = "fsck"

// Interrupted is Report.Incomplete of a check whose context has ended. Its other fields may be partial.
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
	Jobs  int  // files checked at a time
	Quick bool // leave the content unread
	Watch Watch
	Step  func(doing string) // is told what the check does next; may be nil
	// OpenDisk opens the paths that the node has used as disks, and those in Disks.
	OpenDisk recovery.OpenPath
	Disks    []string
}

// Check checks the data directory dir. An error means that it could not be checked at all: not_found if it is not a
// data directory, unavailable when a node uses it, invalid_argument for another format version. Damage is in the
// report, and so is an interruption.
func Check(ctx context.Context, dir string, o Options) (*Report, error) {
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
	below, err := vfs.NewDirFS(dir)
	if err != nil {
		return nil, err
	}
	report, err := checkFS(ctx, below, o)
	if damage := sealing.CheckFile(dir); damage != nil && err == nil {
		report.add(Problem{Kind: KindKey, Message: sealing.FileName + ": " + damage.Error()})
	}
	if damage := authority.CheckFile(dir); damage != nil && err == nil {
		report.add(Problem{Kind: KindKey, Message: damage.Error()})
	}
	return report, err
}

// checkFS is Check over any file system.
func checkFS(ctx context.Context, below vfs.FS, o Options) (_ *Report, err error) {
	if err := mustHoldData(below); err != nil {
		return nil, err
	}
	if o.Step == nil {
		o.Step = func(string) {}
	}
	over := newOverlay(below)
	// Its writes (the number of this start, empty directories) stay in the overlay.
	dir, err := datadir.Open(over, rand.Reader, false)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()

	c := &check{ctx: ctx, fs: over, dir: dir, o: o, node: dir.Identity(), report: newReport()}
	c.report.NodeID, c.report.ClusterID, c.report.Quick = c.node.NodeID, c.node.ClusterID, o.Quick
	if err := lsm.WithScratch(catalog.LargeTables, c.run); err != nil && !errors.Is(err, lsm.ErrInterrupted) {
		return nil, err
	}
	if ctx.Err() != nil {
		c.report.Incomplete = Interrupted
	}
	return c.report, nil
}

// mustHoldData returns not_found if the directory has none of a node's files.
func mustHoldData(below vfs.FS) error {
	names, err := below.List(".")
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
	fs     vfs.FS
	dir    *datadir.Dir
	o      Options
	node   datadir.NodeFile
	report *Report

	scratch *lsm.Scratch
	index   kv.Stored
	catalog *catalog.Catalog
	disks   []*diskCheck
	rows    map[uint64]*messages.VolumeRow
	removed map[uint64]bool // copies that the newest log entries remove
	newest  []wal.Entry     // those entries, which the catalog has not applied
}

func (c *check) run(scratch *lsm.Scratch) (err error) {
	c.scratch, scratch.Stop = scratch, c.ctx.Done()
	c.o.Step("loading the snapshot")
	if err := c.loadCatalog(); err != nil {
		return err
	}
	c.o.Step("opening the volumes")
	disks, err := c.openDisks()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disks.Close()) }()
	if c.catalog == nil {
		if c.report.HoldsLog {
			c.report.Incomplete = "without a catalog, files could not be checked"
		}
		c.eachDisk((*diskCheck).scanVolumes)
		return nil
	}
	c.o.Step("checking the catalog")
	for _, problem := range c.catalog.Verify() {
		c.report.add(Problem{Kind: KindCatalog, Message: problem})
	}
	c.o.Step("checking the files")
	c.rows = map[uint64]*messages.VolumeRow{}
	for _, row := range c.catalog.Volumes() {
		c.rows[row.Id] = row
	}
	c.eachDisk((*diskCheck).checkVolumes)
	c.checkFiles()
	if err := c.index.Err(); err != nil { // it would look like damaged files
		return fmt.Errorf("%w: %w", lsm.ErrScratch, err)
	}
	c.eachDisk((*diskCheck).scanVolumes)
	c.confirmRemovals()
	return nil
}
