package backup

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/atomicfile"
	"tiercel/internal/data/recovery"
	"tiercel/internal/platform"
	"tiercel/store/vfs"
)

const recoverHelp = `Recovers a cluster whose voters are all gone or have lost their log/. With --worker, it
recovers one node whose log is lost or damaged in a running cluster (see below).

It first checks the logs in the given directories, and refuses if another way would lose less:
- If a majority of the voters have their logs, start those voters. Nothing is lost.
- If fewer do, run 'tiercel takeover' on the most complete log. That keeps all its changes. The
  other voters can join again as new nodes, with their volumes.

While it runs, a cluster writes checkpoints of its catalog and a journal of all changes into
volumes of tier 1 ('tiercel status' says how far behind they are at most, usually seconds).
recover looks for them in the volumes of the directories it is given, rebuilds the catalog, and
makes the first directory the only voter of a new log, one generation higher. A single node
whose log has lost its end is recovered the same way; the rest of its log is used.

Deletes and renames are preserved up to the end of the journal. When the cluster runs again,
it scans the volumes of each worker that joins, and stores later content under
/lost+found/<generation>/, with its old path in the name and in X-Meta-Original-Path, even
beyond a tenant's quota. 'tiercel status' warns until the scan is complete.

Stop every node first: a node that still runs stops permanently when it contacts the recovered
cluster. The recovered node does not contact the others; they join it. Name as many directories
as you can reach from one machine: the journal is spread over volumes on several workers.
Without --yes nothing is changed: it reports what would happen, so that you can try several
sets of directories. The exit status is then 0 if --yes would succeed, and 1 if it would be
refused.

The disks of a node are found at the paths that it used. Name others with --disk. If all data
directories are lost, name one empty directory and the disks: it replaces the directory of the
first disk's node. The other nodes then join with empty data directories.

If a directory is on another machine, transfer its checkpoint and journal pieces: run
'tiercel recover --data-dir DIR --export FILE' there, which changes nothing, and pass
--import FILE here.

Afterwards start the first node, then the others with --join. Before a former voter that you
could not name is started, make a worker of it:
  tiercel recover --worker --data-dir DIR --yes
Do the same for a node whose log is lost or damaged in a running cluster. It keeps its id
and its volumes, and votes again under a new Raft id. If its log is still readable and it has not
met the recovered cluster, add --discard-log to confirm that the log must not be used.

A node that was removed from the cluster needs --worker --new-id. It joins as a new node, and
the cluster adopts those of its copies that it needs.

With --catalog, a --secure cluster gets a new CA, as after 'tiercel backup restore-catalog'.

No data is deleted: old logs go to quarantine/recovered-<generation>-<raft id>/.`

// recoverFlags are the flags of `tiercel recover`. They select one of three modes: --export writes the archived
// checkpoints and journal to a file, --worker converts directories to workers, and without these two the command
// rebuilds the catalog.
type recoverFlags struct {
	opt     recovery.Options // has the flags that need no conversion; opt.Apply is --yes
	dirs    []string         // --data-dir
	imports []string         // files that --export has written on other machines
	catalog string           // a backup of the catalog to start from, or ""
	export  string           // the file to export to, or ""
	worker  bool
}

func recoverCommand() *cli.Command {
	f := &recoverFlags{opt: recovery.Options{Random: rand.Reader, OpenDisk: recovery.OpenLive}}
	cmd := cli.Local(&cli.Command{
		Use:   "recover --data-dir DIR [--data-dir DIR…] [--yes]",
		Short: "Rebuild the catalog when all voters lost their logs, or let one node rejoin",
		Long:  recoverHelp,
		Example: `  tiercel recover --data-dir /srv/a --data-dir /mnt/b --data-dir /mnt/c
  tiercel recover --data-dir /srv/a --data-dir /mnt/b --data-dir /mnt/c --yes
  tiercel recover --data-dir /srv/a --catalog catalog.backup --yes
  tiercel recover --data-dir /srv/new --disk /mnt/a --disk /mnt/b --yes
  tiercel recover --data-dir /srv/d --export d.pieces
  tiercel recover --data-dir /srv/a --import d.pieces --import e.pieces --yes
  tiercel recover --worker --data-dir /srv/d --yes
  tiercel recover --worker --config /etc/tiercel/tiercel.yaml --yes`,
	}, f.run)
	flags := cmd.Flags()
	flags.StringArrayVar(&f.dirs, "data-dir", []string{"./tiercel-data"},
		"`DIR` of a stopped node; may be given several times, the first becomes the voter")
	addConfigFlag(cmd)
	flags.StringArrayVar(&f.opt.Disks, "disk", nil,
		"`PATH` of a disk that has moved, or whose data directory is lost; may be given several times")
	flags.StringVar(&f.catalog, "catalog", "",
		"build on this `FILE` of 'tiercel backup save-catalog' instead of a checkpoint")
	flags.StringVar(&f.export, "export", "",
		"only write the pieces of checkpoint and journal found here to this `FILE`")
	flags.StringArrayVar(&f.imports, "import", nil,
		"read pieces from this `FILE` of another machine; may be given several times")
	flags.BoolVar(&f.worker, "worker", false,
		"only convert the directories to workers: the cluster runs without their logs, or was recovered elsewhere")
	flags.BoolVar(&f.opt.NewID, "new-id", false, "with --worker: join as a new node, because this one was removed")
	flags.BoolVar(&f.opt.DiscardLog, "discard-log", false,
		"quarantine a log even if it is intact, is for a newer program, or this user may not read it")
	flags.BoolVar(&f.opt.Apply, "yes", false, "confirm that every node of the cluster is stopped, and recover")
	return cmd
}

// run carries out the mode that the flags select.
func (f *recoverFlags) run(c *cli.Call) error {
	// The flags are checked first, because addDirs may create a directory.
	if err := f.checkMode(); err != nil {
		return err
	}
	if err := addDirs(&f.opt, f.dirs); err != nil {
		return err
	}

	if f.export != "" {
		return exportPieces(c, f.opt, f.export)
	}
	if f.worker {
		return runRecovery(c, "recover --worker", recovery.AsWorker, f.opt, "")
	}
	for _, name := range f.imports {
		file, err := fileOf(name)
		if err != nil {
			return err
		}
		f.opt.Carried = append(f.opt.Carried, file)
	}
	return runRecovery(c, "recover", recovery.Recover, f.opt, f.catalog)
}

// checkMode returns a usage error for flags that belong to another mode. It allows --discard-log with --export,
// which accepts any log and discards none.
func (f *recoverFlags) checkMode() error {
	hasCatalogSource := f.catalog != "" || len(f.imports) > 0
	switch {
	case f.export != "" && (f.worker || f.opt.Apply || hasCatalogSource):
		return cli.Usagef(
			"--export only writes what is here to a file; it cannot be used with --yes, --worker, " +
				"--import or --catalog")
	case f.worker && hasCatalogSource:
		return cli.Usagef(
			"--worker needs no --catalog and no --import: the catalog is where the cluster was recovered")
	case f.opt.NewID && !f.worker:
		return cli.Usagef("--new-id needs --worker")
	}
	return nil
}

// addDirs adds the named data directories to opt, and makes the paths of its disks absolute. Each directory must be
// named once, and must be that of a node, unless it replaces a lost one.
func addDirs(opt *recovery.Options, dirs []string) error {
	// Nodes record the absolute paths of their disks. Under a relative path, the same disk would be opened twice.
	for i, disk := range opt.Disks {
		absolute, err := filepath.Abs(disk)
		if err != nil {
			return err
		}
		opt.Disks[i] = absolute
	}

	// If all data directories are lost, the operator names the disks and one empty directory, which replaces that of
	// the first disk's node.
	mayReplaceLostDir := len(dirs) == 1 && len(opt.Disks) > 0
	for i, dir := range dirs {
		if slices.ContainsFunc(dirs[:i], func(earlier string) bool { return sameDir(dir, earlier) }) {
			return cli.Usagef("--data-dir %s is given twice; name each directory once", dir)
		}
		fs, err := existingDir("recover", dir)
		if model.CodeOf(err) == model.CodeNotFound && mayReplaceLostDir {
			fs, err = replacementDir(dir, opt.Apply)
		}
		if err != nil {
			return err
		}
		opt.Dirs = append(opt.Dirs, recovery.Dir{Name: dir, FS: fs})
	}
	return nil
}

// replacementDir opens the directory that replaces a lost one. NewDirFS creates a missing directory, which a preview
// must not do, so a preview gets an empty one in memory instead.
func replacementDir(dir string, apply bool) (vfs.FS, error) {
	if _, err := os.Stat(dir); os.IsNotExist(err) && !apply {
		const anySeed = 1
		return vfs.NewMemFS(anySeed), nil
	}
	return newDataDir("recover", dir)
}

// newDataDir opens or creates the directory for a new node.
func newDataDir(op, dir string) (vfs.FS, error) {
	if err := platform.CheckRootMayWrite(dir + "/."); err != nil {
		return nil, model.Errorf(model.CodePermissionDenied, op, "%w", err)
	}
	return vfs.NewDirFS(dir)
}

// sameDir reports whether two paths lead to the same existing directory, for example through a symbolic link.
func sameDir(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// runRecovery calls run, which is Recover, AsWorker or Restore of package recovery, and prints its report. command is
// the name for errors and for the audit logs. backup is the path of a backup of the catalog, or "". An interrupt ends
// the recovery only until it begins to change the directories.
func runRecovery(
	c *cli.Call, command string, run func(recovery.Options) (*recovery.Report, error),
	opt recovery.Options, backup string,
) error {
	if backup != "" {
		file, err := backupFile(command, backup)
		if err != nil {
			return err
		}
		opt.Backup = file
	}
	opt.Now = time.Now()
	opt.Stop = c.Context().Done()
	opt.Step = c.SlowSteps() // names a step on standard error if it takes long

	report, runErr := run(opt)
	opt.Step("") // ends the last step, so that its name is not printed into the report
	if report == nil {
		return runErr // it has failed before it replaced any log
	}

	// A report can come with an error, if the recovery has failed after it changed some directories. Their audit logs
	// and the operator must learn of those changes, too.
	auditChangedDirs(c, report, command, runErr)
	succeeded := runErr == nil
	if err := reportRecovery(c, report, succeeded); err != nil {
		return err
	}
	return runErr
}

// exportPieces writes the parts of checkpoints and the segments of the journal that the directories have to the file
// target. After any error, target is as it was.
func exportPieces(c *cli.Call, opt recovery.Options, target string) error {
	opt.Stop = c.Context().Done()
	opt.Step = c.SlowSteps()
	var count int
	err := atomicfile.Write(target, func(f *os.File) (err error) {
		count, err = recovery.Export(opt, f)
		opt.Step("")
		if err != nil {
			return err
		}
		// This error is returned from within Write, so that no empty export is left for the operator to transfer.
		if count == 0 {
			return model.Errorf(model.CodeNotFound, "recover",
				"there is no piece of a checkpoint or journal in these directories, so nothing was written; "+
					"export from the directories of other nodes")
		}
		return nil
	})
	return c.Result(count, err, "%s: %s of checkpoint and journal\n", target, cli.Count(count, "piece"))
}
