package backup

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/data/recovery"
	"tiercel/store/snapshot"
	"tiercel/store/vfs"
)

const restoreCatalogHelp = `Creates a node in DIR, which must be empty or absent. It belongs to the cluster in the
backup FILE, one generation higher. Then:
1. start that node, without --join. To keep the S3 keys, give it the cluster's
   keyring or, if there was none, first copy an old node's sealing.keys into DIR;
2. start the workers of the old cluster with --join and its rpc address. On a former
   voter run this first, or it exits when it joins:
     tiercel recover --worker --discard-log --data-dir ITS-DIR --yes
   The workers' volumes are matched with the catalog. A --secure cluster gets a new CA: its
   nodes need 'tiercel access join-token create --rejoin', and clients the new tls/ca.crt;
3. remove workers that will not return: 'tiercel workers rm WORKER', with --force
   to give up the data that only they hold. New, empty nodes may join at any time.

The catalog is as it was when the backup was made. For later changes this means:
- files written later go to /lost+found/<generation>/ when their workers have joined, even
  beyond a tenant's quota. 'tiercel status' warns until then. If you can reach the old
  directories, 'tiercel recover --catalog FILE' also replays the journal, which keeps paths;
- files deleted or moved later are there again, under their old names. If their content
  is gone from every worker they are listed, and reading one returns 503, naming the
  workers that should have it, or 500 when it is known to be lost: never other bytes.
  'tiercel cluster replication' counts such volumes as stranded or lost, and 'tiercel cluster replication
  files' lists what is in them.
The restored cluster is the same cluster at a higher generation, so do not let it meet one
that still serves. The new node does not contact old nodes. Both clusters run separately
until --join brings an old node and the new one together. But every member of
the old log that sees the higher generation stops permanently, as after a takeover. So a single
old worker that joins stops the whole old cluster. To only inspect a backup, start the node
where no old node can reach it, without --join, and discard its directory
afterwards.`

// restoreWarning follows the report of a successful restore. It is aligned with the rows of that report.
const restoreWarning = `warning     the old cluster, if it still serves, is left alone. Join its nodes to this one only when it is
            given up: the first node that joins stops all its voters.`

// restoreCommand returns the command `tiercel backup restore-catalog`. Unlike recover, it has no preview and needs no
// confirmation: it writes only to an empty directory, and contacts no other node.
func restoreCommand() *cli.Command {
	var dir string
	opt := recovery.Options{Random: rand.Reader}
	cmd := cli.Local(&cli.Command{
		Use:   "restore-catalog FILE --data-dir DIR",
		Short: "Create a new node from a backup of the catalog",
		Long:  restoreCatalogHelp,
		Example: `  tiercel backup restore-catalog catalog.backup --data-dir /srv/tiercel
  tiercel backup restore-catalog catalog.backup --data-dir /srv/tiercel && tiercel server --data-dir /srv/tiercel`,
	}, func(c *cli.Call) error { return restoreCatalog(c, opt, c.Args[0], dir) })
	flags := cmd.Flags()
	flags.StringVar(&dir, "data-dir", "./tiercel-data", "`DIR` of the new node, empty or absent")
	addConfigFlag(cmd)
	// Unlike recover, a restore reads no old directory, so it cannot see a takeover or recovery after the backup.
	// Workers that have seen the generation of one would refuse a master of a lower generation.
	flags.Uint64Var(&opt.Generation, "generation", 0,
		"begin cluster generation `N`, above all that workers have seen (default: the backup's plus 1)")
	return cmd
}

// restoreCatalog creates a node in dir from the file backup. recovery.Restore refuses the directory of an existing
// node.
func restoreCatalog(c *cli.Call, opt recovery.Options, backup, dir string) error {
	// NewDirFS creates a missing directory, so the check for that must come before it.
	_, statErr := os.Stat(dir)
	createdHere := os.IsNotExist(statErr)
	fs, err := newDataDir("restore", dir)
	if err != nil {
		return err
	}
	opt.Dirs = []recovery.Dir{{Name: dir, FS: fs}}

	if err := runRecovery(c, "restore", recovery.Restore, opt, backup); err != nil {
		// A bad backup should leave no new directory behind. Remove deletes only an empty one, so it fails harmlessly
		// if the restore has written anything.
		if createdHere {
			_ = os.Remove(dir)
		}
		return err
	}
	if c.JSON {
		return nil // the output must stay one JSON document
	}
	_, err = fmt.Fprintln(c, restoreWarning)
	return err
}

// backupFile checks that a path names a backup of the catalog, and returns it as fileOf does. op is the operation for
// errors. It reads only the first bytes, to catch a wrong file early; the recovery verifies the rest.
func backupFile(op, name string) (recovery.Dir, error) {
	info, err := os.Stat(name)
	if err != nil {
		return recovery.Dir{}, model.Errorf(model.CodeNotFound, op,
			"%s cannot be read: %w; name a file that 'tiercel backup save-catalog' has written", name, err)
	}
	if !info.Mode().IsRegular() {
		return recovery.Dir{}, model.Errorf(model.CodeInvalidArgument, op,
			"%s is not a file; name one that 'tiercel backup save-catalog' has written", name)
	}

	file, err := fileOf(name)
	if err != nil {
		return file, err
	}
	if !snapshot.IsFile(file.FS, file.Name) {
		return file, model.Errorf(model.CodeInvalidArgument, op,
			"%s is not a backup of a catalog; name a file that 'tiercel backup save-catalog' has written", name)
	}
	return file, nil
}

// fileOf converts a path to the form in which package recovery takes a file: a file system that is rooted at the file's
// directory, and the name within it. It creates that directory if it is missing.
func fileOf(name string) (recovery.Dir, error) {
	fs, err := vfs.NewDirFS(filepath.Dir(name))
	return recovery.Dir{Name: filepath.Base(name), FS: fs}, err
}
