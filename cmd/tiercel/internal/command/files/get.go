package files

import (
	"regexp"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
)

func getCommand() *cli.Command {
	var fsync, prune, trust bool
	var past pastFlags
	cmd := cli.Tenant(&cli.Command{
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
were at one moment, regardless of concurrent writes.

--release fetches one release ('tiercel release --help'), even if it is replaced or deleted
meanwhile. Files that DST already has are not fetched. The others replace the old ones only
after all have arrived. If DST has files that are not in the release, the command fails unless
--delete is given. SRC may also name the release, as in /models/llm@v2. With the full id of a
release, all files are verified against that id, so the server need not be trusted.`,
		Example: `  tiercel get /models/model.safetensors .
  tiercel get /datasets/v2 ./v2           # ./v2/…
  tiercel get /datasets/v2 ./data/        # ./data/v2/…
  tiercel get --at 2h /models/llm ./llm   # as it was two hours ago
  tiercel get /models/llm ./llm --release latest
  tiercel get /models/llm@v2/config.json -
  tiercel get /projects/backup.sql - | psql mydb`,
	}, func(c *cli.Call) error {
		c.Args[0] = cli.RemotePath(c.Args[0])
		if c.Args[1] == "/dev/stdout" {
			c.Args[1] = "-"
		}
		chosen, err := past.read(c)
		if err != nil {
			return err
		}
		o := transfer.GetOptions{
			Past: chosen, Delete: prune, TrustServer: trust, Jobs: c.Jobs, Fsync: fsync,
			Stdout: cli.Unescaped(c.Stdout),
		}
		source, err := sourceOfGet(c, &o)
		switch {
		case err != nil:
			return err
		case o.Release != "" && chosen != transfer.Past{}:
			return cli.Usagef("--release cannot be combined with --at or --version")
		case o.Release == "" && prune:
			return cli.Usagef("--delete needs --release")
		case c.Args[1] == "-" && c.JSON:
			return cli.Usagef("standard output cannot take both the file (-) and a result (--output json)")
		}
		progress, stop := c.WatchProgress("fetching")
		o.Progress = progress
		sum, err := transfer.Get(c.Context(), c.Conn, source, c.Args[1], o)
		stop()
		if c.Args[1] == "-" {
			c.Quiet = true // standard output carries only the file
		}
		err = report(c, "fetched", true, sum, err)
		if err == nil && o.Release != "" && !c.JSON && !c.Quiet {
			return c.Printf("from release %s\n", releaseText(*sum.Release))
		}
		return err
	})
	cli.AddJobs(cmd.Flags())
	past.addTo(cmd.Flags())
	cmd.Flags().BoolVar(&fsync, "fsync", false, "sync each file to disk before it counts as fetched")
	cmd.Flags().String("release", "", "fetch the release `NAME`; latest is the current one")
	cmd.Flags().BoolVar(&prune, "delete", false, "with --release: delete files in DST that are not in the release")
	cmd.Flags().BoolVar(&trust, "trust-server", false, "do not verify a release against its id")
	return cmd
}

// pinnedAddress matches DIRECTORY@ID/REST, in which a release is named by its full id.
var pinnedAddress = regexp.MustCompile(`(?s)^(.*?[^/])@([0-9a-f]{40})(/.*)?$`)

// sourceOfGet returns the path to fetch, and sets its release in o. An address is a path that names a release, such as
// /models/llm@v2. The server resolves it. But if it has a full id, directory and id are taken from the argument, so
// that the files are verified against what the user has typed.
func sourceOfGet(c *cli.Call, o *transfer.GetOptions) (string, error) {
	source := c.Args[0]
	release, address, err := chosenRelease(c, source)
	o.Release = release
	switch pin := pinnedAddress.FindStringSubmatch(source); {
	// With --release, the source is not read as an address.
	case err != nil || c.Changed("release"):
	// The server says that this is a plain path. Accepting that would let it bypass the verification.
	case pin != nil && !o.TrustServer && address == nil:
		err = model.Errorf(model.CodeNotFound, "get "+source,
			"%s has no such release; if this is a plain path, %s", pin[1], transfer.TrustAdvice)
	case pin != nil && !o.TrustServer:
		// The groups are the directory, the id and the path below the directory.
		source = pin[1] + pin[3]
		o.Release = pin[2]
	case address != nil: // the id comes from the server, so it proves nothing
		source = address.Real(source)
		o.TrustServer = true
	}
	return source, err
}
