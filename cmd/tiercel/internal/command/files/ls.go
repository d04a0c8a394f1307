package files

import (
	"bufio"
	"encoding/json"
	"errors"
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
  tiercel ls -r --output json / | jq .size_bytes`,
	}, func(c *cli.Call) error {
		if limit < 0 {
			return cli.Usagef("--limit %d must not be negative", limit)
		}
		l := lister{conn: c.Conn, long: long, json: c.JSON, limit: limit, out: bufio.NewWriter(c)}
		path := "/"
		if len(c.Args) == 1 {
			path = c.Args[0]
		}
		entries, err := l.choose(c, path, recursive)
		if err != nil {
			return err
		}
		return errors.Join(l.print(entries), l.out.Flush())
	})
	cmd.Flags().BoolVarP(&long, "long", "l", false, "also show tier, size, time and version")
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "everything below, not only the next level")
	cmd.Flags().Int64Var(&limit, "limit", 0, "stop after `N` entries; 0: all")
	return cmd
}

// longFormat is a line of ls -l. The widths are fixed, because entries are printed as they arrive.
const longFormat = "%-4v %14v  %-19v %10v  %s"

type lister struct {
	conn       *tiercel.Client
	out        *bufio.Writer
	long, json bool
	limit      int64
}

// choose finds what path means and returns its entries.
func (l *lister) choose(c *cli.Call, path string, recursive bool) (iter.Seq2[tiercel.Entry, error], error) {
	prefix, starred := strings.CutSuffix(path, "*")
	if err := model.CheckStoredPrefix(prefix); err != nil || prefix == "" {
		return nil, fmt.Errorf("%w: %q is not a path: it must start with / and have no empty, . or .. part",
			transfer.ErrUsage, path)
	}
	delimiter := "/"
	if recursive {
		delimiter = ""
	}
	if starred || strings.HasSuffix(prefix, "/") {
		return l.conn.List(c.Context(), prefix, delimiter), nil
	}
	file, found, err := l.conn.Find(c.Context(), prefix)
	if err != nil {
		return nil, err
	}
	below := l.conn.List(c.Context(), prefix+"/", delimiter)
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
		if !something {
			yield(tiercel.Entry{},
				model.Errorf(model.CodeNotFound, "ls "+path, "there is no file of this name, and none below it"))
		}
	}, nil
}

// print writes entries as they come.
func (l *lister) print(entries iter.Seq2[tiercel.Entry, error]) error {
	n := int64(0)
	for e, err := range entries {
		if err != nil {
			return err
		}
		if n == 0 && l.long && !l.json {
			fmt.Fprintf(l.out, longFormat+"\n", "TIER", "BYTES", "MODIFIED (UTC)", "VERSION", "PATH")
		}
		if err := l.line(e); err != nil {
			return fmt.Errorf("cannot write the listing: %w", err)
		}
		if n++; n == l.limit {
			break
		}
	}
	return nil
}

func (l *lister) line(e tiercel.Entry) error {
	switch {
	case l.json && e.Prefix != "":
		return json.NewEncoder(l.out).Encode(map[string]string{"prefix": e.Prefix})
	case l.json:
		return json.NewEncoder(l.out).Encode(e.File)
	}
	name := e.Prefix + e.File.Path
	if l.long {
		facts := []any{"-", "-", "-", "-"}
		if e.Prefix == "" {
			facts = []any{
				e.File.Tier, e.File.SizeBytes, e.File.ModifiedAt.Time().UTC().Format(time.DateTime), e.File.Version,
			}
		}
		name = fmt.Sprintf(longFormat, append(facts, name)...)
	}
	_, err := fmt.Fprintln(l.out, name)
	return err
}
