package main

import (
	"os"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/atomicfile"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/store/kv"
	"tiercel/store/snapshot"
)

func (a *app) backupCommand() *command {
	return a.clientVerb(&command{
		Use:   "backup FILE",
		Short: "Write the catalog as it is now to a file",
		Long: `Writes the whole catalog at one point in time to FILE, while writes go on: names, versions,
settings, and where the content of each file is. The content itself is not included; it
stays in the volumes of the workers. The file is verified before it gets its name, and FILE
is replaced only then.

'tiercel restore' makes a new cluster from the backup, which the workers of the old one join
with their volumes; 'tiercel recover --catalog FILE' does that in a node's own directory.
Only 'tiercel recover' also finds later changes, by reading the commit journal.`,
		Example: `  tiercel backup /backups/catalog-2026-12-31
  tiercel backup --server http://10.0.0.5:8880 --output json catalog.backup`,
		Args: wantArgs(1, 1, "one FILE"),
	}, func(c *command, r *remote, args []string) error {
		made, err := a.backup(c, r.conn, args[0])
		if err != nil {
			return err
		}
		return a.printResult(r.output, map[string]any{
			"file": args[0], "index": made.Index, "generation": made.Generation, "cluster_id": made.ClusterID,
			"bytes": made.Bytes,
		}, "%s: the catalog of cluster %s at log index %d, generation %d, %s\n",
			args[0], made.ClusterID, made.Index, made.Generation, config.FormatBytes(made.Bytes))
	})
}

// backup downloads the catalog and reads it back. Only then does the file get its name.
func (a *app) backup(c *command, conn *tiercel.Client, target string) (made tiercel.Backup, err error) {
	err = atomicfile.Write(target, func(f *os.File) (err error) {
		if made, err = conn.Backup(c.Context(), partial{f}, func(int64) {}); err != nil {
			return err
		}
		file, err := fileOf(f.Name())
		if err != nil {
			return err
		}
		meta, err := snapshot.LoadFile(file.FS, file.Name, func([]kv.Pair) error { return nil })
		if err == nil && meta.Index != made.Index {
			err = model.Errorf(model.CodeCorrupt, "backup", "the received backup is at log index %d, not %d",
				meta.Index, made.Index)
		}
		return err
	})
	return made, err
}

// partial is a file that serves as a tiercel.Sink.
type partial struct{ *os.File }

// Restart implements tiercel.Sink.
func (p partial) Restart() error {
	if err := p.Truncate(0); err != nil {
		return err
	}
	_, err := p.Seek(0, 0)
	return err
}
