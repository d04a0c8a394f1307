package main

import "tiercel/cmd/tiercel/internal/transfer"

func (a *app) getCommand() *command {
	var (
		fsync bool
		past  pastFlags
	)
	cmd := a.tenantVerb(&command{
		Use:   "get SRC DST",
		Short: "Fetch a file, or all files below a path",
		Long: `Fetches the file at the path SRC, or everything below it, to the local DST.

A DST that ends in / (or is . or ..) is a directory: SRC arrives in it under its
own name. Without the / it is the new name; a single file goes into DST if that
is a directory already. A SRC that ends in / has no own name: what is below it
goes directly into DST. The DST "-" is standard output, for a single file.
Directories that are missing on the way to DST, and in it, are made.

A file gets its name only when all of it is there and its checksum is right. An older
file of that name gets the new content and keeps its mode, owner and links. A DST that is
a pipe or device is written to. An interrupted large download goes on where it stopped,
also in the next run. Nothing below SRC is ever written outside of DST.
Files that 'tiercel put' has stored get their modification time back, new ones also their mode,
as far as the umask allows.

In a directory with versioning ('tiercel versioning --help'), --at fetches the files as they
were at one moment, whatever is written meanwhile.`,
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
	cmd.Flags().BoolVar(&fsync, "fsync", false, "have every file on the disk before it counts as fetched")
	return cmd
}
