package files

import (
	"errors"
	"regexp"
	"strings"
	"sync"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
)

func putCommand() *cli.Command {
	var (
		o    transfer.PutOptions
		tier string
		meta []string
	)
	cmd := cli.Tenant(&cli.Command{
		Use:   "put SRC… DST",
		Short: "Store files and whole directories",
		Long: `Stores local files, or directories with everything below them, at the path DST.

A DST that ends in / is a directory: each SRC is stored in it under its base
name. Otherwise DST is the new name of the one SRC, except that a single file is
stored in DST if that already contains files. If SRC ends in /, its contents are
stored directly in DST. The SRC "-" is standard input.

Every file is verified by its checksum, and retried when the server is busy
or the connection breaks, without being applied twice. Symlinks, pipes and devices
are skipped unless they are named as SRC, or for symlinks --follow is given; empty
directories are not stored, because only files have paths.

After Ctrl-C or a crash, run the same command again. Files that are stored with the
same size, time, mode and SHA-256 are skipped, unless SRC is one single file. A file
above 32 MiB resumes where it stopped; 'tiercel storage uploads' lists the unfinished ones.
Modes and times are kept for 'tiercel get'. The content type is derived from the
name.

With --release, the one directory SRC is published as a release ('tiercel release --help'): its
files replace all content of the target directory in one step, or not at all. Files that the
current release has are not sent again, and share their bytes with it. The first release of a
directory is rejected if it would delete files. The name, --if-current and your permission are
checked before the upload. If the command is interrupted or the publish fails, the uploaded
files are kept, and the same command resumes with them.`,
		Example: `  tiercel put model.safetensors /models/
  tiercel put dataset /datasets/          # becomes /datasets/dataset/…
  tiercel put dataset/ /datasets/v2       # its contents become /datasets/v2/…
  tiercel put checkpoint /models/llm --release step-900
  pg_dump mydb | tiercel put - /projects/backup.sql --tier 1 --meta host=db1`,
	}, func(c *cli.Call) (err error) {
		o.Jobs = c.Jobs
		o.Stdin = c.Stdin
		c.Args[len(c.Args)-1] = cli.RemotePath(c.Args[len(c.Args)-1])
		if o.Tier, err = cli.ParseTier(tier); err != nil {
			return err
		}
		if o.Meta, err = parseMeta(meta); err != nil {
			return err
		}
		// An address such as /models/llm@v2 names a release, which would hide files written there.
		if err := rejectAddress(c, c.Args[len(c.Args)-1]); err != nil {
			return err
		}
		if release, err := releaseFlag(c); err != nil {
			return err
		} else if release != "" {
			return putRelease(c, release, o)
		} else if c.Changed("if-current") || c.Changed("branch") || c.Changed("message") {
			return cli.Usagef("--if-current, --branch and --message need --release")
		}
		progress, stop := c.WatchProgress("storing")
		o.Progress = progress
		sum, err := transfer.Put(c.Context(), c.Conn, c.Args[:len(c.Args)-1], c.Args[len(c.Args)-1], o)
		stop()
		return report(c, "stored", true, sum, err)
	})
	flags := cmd.Flags()
	cli.AddJobs(flags)
	flags.StringVar(&tier, "tier", "",
		"`TIER` of the files: 1 or critical, 2 or important, 3 or rebuildable (default: by path)")
	flags.StringArrayVar(&meta, "meta", nil, "`NAME=VALUE` kept with every file; may be repeated")
	flags.BoolVar(&o.Follow, "follow", false, "store what symlinks point to")
	flags.BoolVar(&o.Force, "force", false, "send unchanged files, too")
	flags.String("release", "", "publish the directory SRC as the release `NAME`")
	flags.StringVar(&o.Branch, "branch", "", "publish on the `BRANCH`, and keep the current release")
	flags.StringVarP(&o.Message, "message", "m", "", "`TEXT` that describes the release")
	addIfCurrent(cmd)
	return cli.Writes(cmd)
}

func putRelease(c *cli.Call, name string, o transfer.PutOptions) error {
	if len(c.Args) != 2 {
		return cli.Usagef("--release takes one SRC, the directory with all files of the release")
	}
	if c.Changed("branch") && o.Branch == "" { // an unset variable must not publish a candidate as the current release
		return cli.Usagef("--branch is empty; name the branch, or omit the flag")
	}
	o.IfCurrent = ifCurrent(c)
	progress, stop := c.WatchProgress("storing")
	o.Progress = progress
	// The progress bar ends when the server begins to hash, or else when PutRelease returns.
	stop = sync.OnceFunc(stop)
	o.Hashing = func(p api.HashProgress) {
		stop() // the upload is complete
		noteHashing(c, p)
	}
	sum, err := transfer.PutRelease(c.Context(), c.Conn, c.Args[0], c.Args[1], name, o)
	stop()
	err = report(c, "sent", true, sum, err)
	switch {
	case c.JSON:
	// report has listed the files that failed. This adds that none of the others has become visible.
	case errors.Is(err, cli.ErrReported) && sum.Release == nil:
		c.Notef("the release %s was not published, and its directory is unchanged", name)
	case err == nil && !c.Quiet:
		return c.Printf("%s\n", publishedText(*sum.Release))
	}
	return err
}

func noteHashing(c *cli.Call, p api.HashProgress) {
	if !c.Quiet {
		c.Notef("the server has hashed %s of %s", cli.Bytes(p.HashedBytes), cli.Bytes(p.TotalBytes))
	}
}

var metaName = regexp.MustCompile(`^[\w-]+$`)

// parseMeta reads name=value pairs within the limits of the API.
func parseMeta(pairs []string) (map[string]string, error) {
	meta := make(map[string]string, len(pairs))
	total := 0
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || !metaName.MatchString(name) {
			return nil, cli.Usagef("--meta %q is not NAME=VALUE with a name of letters, digits, - and _", pair)
		}
		if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
			return nil, cli.Usagef("--meta %s: the value may have printable ASCII only", name)
		}
		name = strings.ToLower(name)
		if _, twice := meta[name]; twice {
			return nil, cli.Usagef("--meta %s is given twice", name)
		}
		meta[name] = value
		total += len(name) + len(value)
	}
	if len(meta) > model.MaxMetaEntries || total > model.MaxMetaBytes {
		return nil, cli.Usagef("--meta: at most %d entries of %d bytes together are kept", model.MaxMetaEntries,
			model.MaxMetaBytes)
	}
	return meta, nil
}
