package files

import (
	"regexp"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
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
same size, time, mode and checksum are skipped, unless SRC is one single file. A file
above 32 MiB resumes where it stopped; 'tiercel uploads' lists the unfinished ones.
Modes and times are kept for 'tiercel get'. The content type is derived from the
name.`,
		Example: `  tiercel put model.safetensors /models/
  tiercel put dataset /datasets/          # becomes /datasets/dataset/…
  tiercel put dataset/ /datasets/v2       # its contents become /datasets/v2/…
  pg_dump mydb | tiercel put - /projects/backup.sql --tier 1 --meta host=db1`,
	}, func(c *cli.Call) (err error) {
		o.Jobs, o.Stdin = c.Jobs, c.Stdin
		if o.Tier, err = cli.ParseTier(tier); err != nil {
			return err
		}
		if o.Meta, err = parseMeta(meta); err != nil {
			return err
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
	return cmd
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
