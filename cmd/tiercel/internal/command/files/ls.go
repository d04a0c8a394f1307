package files

import (
	"fmt"
	"iter"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
)

func lsCommand() *cli.Command {
	var (
		long, recursive bool
		limit           int64
	)
	cmd := cli.Tenant(&cli.Command{
		Use:   "ls [PATH]",
		Short: "List files",
		Long: `Lists the file PATH and the contents of the directory PATH (default: the root), in
byte order. Directories end in / and exist only while they hold files. A PATH that
ends in * lists all paths with that prefix.

With --output json there is one object on each line: {"path":…,"size_bytes":…}
for a file, {"prefix":…} for a directory.`,
		Example: `  tiercel ls /models
  tiercel ls -l '/datasets/2026-*'
  tiercel ls -l /models/llm --release latest
  tiercel ls /models/llm@v2
  tiercel ls -r --output json / | jq .size_bytes`,
	}, func(c *cli.Call) error {
		if limit < 0 {
			return cli.Usagef("--limit %d must not be negative", limit)
		}
		path := "/"
		if len(c.Args) > 0 {
			path = c.Args[0]
		}
		release, address, err := chosenRelease(c, path)
		if err != nil {
			return err
		}
		// An address such as /models/llm@v2 names a release. Its files are listed under the real directory, and printed
		// under the address again. Shown changes nothing if address is nil.
		listed := path
		if address != nil {
			listed = address.Real(path)
		}
		entries, err := listEntries(c, listed, release, recursive)
		if err != nil {
			return err
		}
		header := ""
		if long {
			header = fmt.Sprintf(longFormat, "TIER", "BYTES", "MODIFIED (UTC)", "VERSION", "PATH")
		}
		n, err := cli.Stream(c, entries, limit, header, func(e tiercel.Entry) (any, string) {
			e.Prefix = address.Shown(e.Prefix)
			e.File.Path = address.Shown(e.File.Path)
			return formatEntry(e, long && !c.JSON)
		})
		if n == 0 && err == nil && !c.JSON && !c.Quiet {
			c.Notef("no files in %s", path)
		}
		return err
	})
	cmd.Flags().BoolVarP(&long, "long", "l", false, "also show tier, size, time and version")
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "everything below, not only the next level")
	cmd.Flags().Int64Var(&limit, "limit", 0, "stop after `N` entries; 0: all")
	cmd.Flags().String("release", "", "list the files of the release `NAME`; latest is the current one")
	return cmd
}

// longFormat is a line of ls -l. The widths are fixed, because entries are printed as they arrive.
const longFormat = "%-4v %14v  %-19v %10v  %s\n"

// listEntries returns the entries of a file, a directory or a prefix.
func listEntries(c *cli.Call, path, release string, recursive bool) (iter.Seq2[tiercel.Entry, error], error) {
	prefix, starred := strings.CutSuffix(path, "*")
	if err := model.CheckStoredPrefix(prefix); err != nil || prefix == "" {
		return nil, fmt.Errorf("%w: %q is not a path: it must start with / and have no empty, . or .. part",
			transfer.ErrUsage, path)
	}
	delimiter := "/"
	if recursive {
		delimiter = ""
	}
	conn := c.Conn.InRelease(release)
	if starred || strings.HasSuffix(prefix, "/") {
		return conn.List(c.Context(), prefix, delimiter), nil
	}
	// A path can be both a file and a directory, so both are listed.
	file, found, err := conn.Find(c.Context(), prefix)
	if err != nil {
		return nil, err
	}
	below := conn.List(c.Context(), prefix+"/", delimiter)
	return func(yield func(tiercel.Entry, error) bool) {
		if found && !yield(tiercel.Entry{File: file}, nil) {
			return
		}
		something := found
		for e, err := range below {
			something = something || err == nil
			if !yield(e, err) || err != nil {
				return
			}
		}
		// A plain name that matches nothing is an error. A PATH that ends in / or * has returned above, and may be
		// empty.
		if !something {
			yield(tiercel.Entry{},
				model.Errorf(model.CodeNotFound, "ls "+path, "there is no file of this name, and none below it"))
		}
	}, nil
}

func formatEntry(e tiercel.Entry, long bool) (any, string) {
	switch f := e.File; {
	case e.Prefix != "" && long:
		return nil, fmt.Sprintf(longFormat, "-", "-", "-", "-", e.Prefix)
	case e.Prefix != "":
		return map[string]string{"prefix": e.Prefix}, e.Prefix + "\n"
	case long:
		return nil, fmt.Sprintf(longFormat, f.Tier, f.SizeBytes, f.ModifiedAt.Time().UTC().Format(time.DateTime),
			f.Version, f.Path)
	}
	return e.File, e.File.Path + "\n"
}
