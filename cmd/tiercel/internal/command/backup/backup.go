package backup

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/repository"
	"tiercel/internal/atomicfile"
	"tiercel/internal/data/recovery"
	"tiercel/node/config"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
)

func backupCommand() *cli.Command {
	cmd := &cli.Command{
		Use:   "backup",
		Short: "Back up the cluster to a directory or to S3, and restore it",
		Long: `'tiercel backup create' makes a complete backup, which survives the loss of the cluster.
'tiercel backup restore' brings it back, or a part of it.

save-catalog and restore-catalog handle only the catalog, without the content of files.`,
		Example: `  tiercel backup create --to s3://backups/tiercel
  tiercel backup ls --from s3://backups/tiercel
  tiercel backup restore --from s3://backups/tiercel`,
		Args: cli.SubcommandOrArgument,
	}
	// 'tiercel backup FILE' is the former name of save-catalog. A mistyped subcommand would thus become the name of a
	// file, so such a word is rejected unless it looks like a path.
	return cli.Client(cmd, func(c *cli.Call) error {
		subcommands := []string{"create", "ls", "list", "verify", "prune", "restore", "extract", "release"}
		// Nearest would also suggest save-catalog for "catalog", which is a likely name of the file.
		if c.Args[0] != "catalog" {
			subcommands = append(subcommands, "save-catalog")
		}
		if near := config.Nearest(c.Args[0], subcommands); near != "" && !strings.ContainsAny(c.Args[0], "./") {
			return cli.Usagef("did you mean 'tiercel backup %s'? To save the catalog to this file, run "+
				"'tiercel backup save-catalog %s'", near, c.Args[0])
		}
		return saveCatalog(c)
	}, createCommand(), listBackupsCommand(), verifyCommand(), pruneCommand(), restoreContentCommand(),
		extractCommand(), releaseBackupCommand(), saveCatalogCommand())
}

func saveCatalogCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "save-catalog FILE",
		Short: "Save only the catalog to a file, without the content",
		Long: `Writes the catalog to FILE, without blocking writes: names, versions, settings, and the
location of each file's content. The content itself is not included; it stays in the volumes
of the workers. The file is verified before it gets its name, and FILE is replaced only then.

The workers keep the content of the backup for the time in the setting backup.keep_seconds,
even if its files are deleted. After that, a restore may find content missing.

'tiercel backup restore-catalog' creates a new cluster from the file, which the workers of the
old one join with their volumes; 'tiercel recover --catalog FILE' does that in a node's own
directory. Only 'tiercel recover' also finds later changes, by reading the commit journal.`,
		Example: `  tiercel backup save-catalog /backups/catalog-2026-12-31
  tiercel backup save-catalog --server http://10.0.0.5:8880 --output json catalog.backup`,
	}, saveCatalog)
}

func saveCatalog(c *cli.Call) error {
	made, needsKeys, err := backup(c, c.Args[0])
	result := map[string]any{
		"file": c.Args[0], "index": made.Index, "generation": made.Generation, "cluster_id": made.ClusterID,
		"bytes": made.Bytes, "id": nil, "restorable_until": nil, "needs_sealing_keys": needsKeys,
	}
	pin := "Its content is not pinned, so compaction can make files in it unrestorable at any time.\n" +
		"A pin needs backup.keep_seconds above 0 and fewer than 256 pinned backups."
	// The id is that of the pin, which keeps compaction from removing the content that the backup refers to.
	if made.ID != 0 {
		result["id"] = made.ID
		result["restorable_until"] = made.RestorableUntil
		pin = fmt.Sprintf("It stays restorable until %s; 'tiercel backup release %d' frees its space earlier.",
			made.RestorableUntil, made.ID)
	}
	pin += "\nIt has no content, and is useless without the disks; 'tiercel backup create' saves everything."
	if needsKeys {
		pin += "\nIt lacks the key that decrypts S3 keys. Also copy sealing.keys from a node's\n" +
			"data directory, and store it separately, as a secret."
	}
	return c.Result(result, err, "%s: the catalog of cluster %s at log index %d, generation %d, %s\n%s\n",
		c.Args[0], made.ClusterID, made.Index, made.Generation, cli.Bytes(made.Bytes), pin)
}

func listBackupsCommand() *cli.Command {
	var f targetFlags
	cmd := cli.Client(&cli.Command{
		Use:   "ls",
		Short: "List the backups in a target, or those that the cluster pins",
		Long: `With --from, lists the backups in TARGET, oldest first. That needs no cluster and no key.

Otherwise it lists the backups whose content the workers still keep. 'tiercel status' shows
how much space they pin.`,
		Example: "  tiercel backup ls --from s3://backups/tiercel\n  tiercel backup ls",
	}, func(c *cli.Call) error {
		if c.Changed("from") {
			return listTarget(c, &f)
		}
		list, err := c.Conn.Backups(c.Context())
		// Result returns the error, or prints the JSON. So the text appears only for an empty list.
		if err != nil || c.JSON || len(list.Backups) == 0 {
			return c.Result(list, err, "No backup is pinned; 'tiercel backup save-catalog FILE' makes one.\n")
		}
		for row, b := range cli.Table(c, "ID\tLOG INDEX\tRESTORABLE UNTIL", list.Backups) {
			index := "in progress"
			if b.Index != 0 {
				index = strconv.FormatUint(b.Index, 10)
			}
			row(b.ID, index, cmp.Or(cli.Text(b.RestorableUntil), "-"))
		}
		return nil
	})
	return f.addTo(cli.Offline(cmd, "from"), "from", "identity")
}

func releaseBackupCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "release ID",
		Short: "Free the space that a backup pins",
		Long: `Lets compaction free the content that only this backup needs. A restore from it may then find
files unreadable, even files that have not changed. 'tiercel backup ls' shows the ids.`,
		Example:           "  tiercel backup release 4711",
		ValidArgsFunction: cobra.NoFileCompletions, // not the ids of jobs
	}, func(c *cli.Call) error {
		id, err := strconv.ParseUint(c.Args[0], 10, 64)
		if err != nil {
			return cli.Usagef("%q is not the id of a backup; 'tiercel backup ls' shows them", c.Args[0])
		}
		err = c.Conn.ReleaseBackup(c.Context(), id)
		return c.Result(map[string]uint64{"id": id}, err, "released backup %d\n", id)
	})
}

// backup downloads the catalog and reads it back. Only then does the file get its name. needsKeys reports whether it
// has secrets that can be decrypted only with a node's sealing.keys.
func backup(c *cli.Call, target string) (made tiercel.Backup, needsKeys bool, err error) {
	err = atomicfile.Write(target, func(f *os.File) (err error) {
		if made, err = c.Conn.Backup(c.Context(), repository.FileSink{File: f}, func(int64) {}); err != nil {
			return err
		}
		file, err := fileOf(f.Name())
		if err != nil {
			return err
		}
		meta, err := snapshot.LoadFile(file.FS, file.Name, func(rows []kv.Pair) error {
			needsKeys = needsKeys || slices.ContainsFunc(rows, recovery.NeedsSealingFile)
			return nil
		})
		if err == nil && meta.Index != made.Index {
			err = model.Errorf(model.CodeCorrupt, "backup", "the received backup is at log index %d, not %d",
				meta.Index, made.Index)
		}
		return err
	})
	return made, needsKeys, err
}
