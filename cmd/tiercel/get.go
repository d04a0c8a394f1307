package main

import "tiercel/cmd/tiercel/internal/transfer"

func (a *app) getCommand() *command {
	var (
		fsync bool
		past  pastFlags
	)
	cmd := a.tenantCommand(&command{
		Use:   "get SRC DST",
		Short: "Fetch a file, or all files below a path",
		Long: `Fetches the file at the path SRC, or everything below it, to the local DST.

A DST that ends in / (or is . or ..) is a directory: SRC is saved in it under
its base name. Otherwise DST is the new name, except that a single file is saved
in DST if that is an existing directory. If SRC ends in /, its contents are
saved directly in DST. The DST "-" is standard output, for a single file.
Missing directories are created.

A file gets its final name only after it is complete and its checksum is verified. An older
file of that name gets the new content and keeps its mode, owner and links. A DST that is a
pipe or device is written to. An interrupted large download resumes where it stopped, even in a
later run. Nothing below SRC is ever written outside of DST. For files stored by 'tiercel put',
the modification time is restored; new files also get their mode, subject to the umask.

In a directory with versioning ('tiercel versioning --help'), --at fetches the files as they
were at one moment, regardless of concurrent writes.`,
		Example: `  tiercel get /models/model.safetensors .
  tiercel get /datasets/v2 ./v2           # ./v2/…
  tiercel get /datasets/v2 ./data/        # ./data/v2/…
  tiercel get --at 2h /models/llm ./llm   # as it was two hours ago
  tiercel get /projects/backup.sql - | psql mydb`,
		Args: wantArgs(2, 2, "SRC and DST"),
	}, func(c *command, r *remote, args []string) error {
		if args[1] == "/dev/stdout" {
			args[1] = "-"
		}
		chosen, err := past.read(c)
		if err != nil {
			return err
		}
		if args[1] == "-" && r.output == "json" {
			return usagef("standard output cannot take both the file (-) and a result (--output json)")
		}
		progress, stop := a.watchProgress(r.quiet, "fetching")
		sum, err := transfer.Get(c.Context(), r.conn, args[0], args[1],
			transfer.GetOptions{Past: chosen, Jobs: r.jobs, Fsync: fsync, Progress: progress, Stdout: a.stdout})
		stop()
		if err != nil {
			return err
		}
		if args[1] == "-" {
			r.quiet = true // standard output carries only the file
		}
		return a.report(r, "fetched", true, sum)
	})
	addJobs(cmd.Flags())
	past.addTo(cmd.Flags())
	cmd.Flags().BoolVar(&fsync, "fsync", false, "sync each file to disk before it counts as fetched")
	return cmd
}
