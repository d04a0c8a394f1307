package files

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
)

func relocateCommand(isCopy bool) *cli.Command {
	o := transfer.RelocateOptions{Copy: isCopy}
	subcommand := "mv"
	does := "Move"
	third := "Moves"
	past := "moved"
	tier := "The tier stays as it is. "
	atomic := `

Without -r, a FROM that ends in / is a directory that is renamed to TO atomically. It may have up
to 10,000 files (fewer with versioning, lifecycle rules or a link) and no releases. TO must be
empty unless --overwrite is given.`
	example := "\n  tiercel mv /runs/17.tmp/ /runs/17/"
	if isCopy {
		subcommand = "cp"
		does = "Copy"
		third = "Copies"
		past = "copied"
		tier = ""
		atomic = ""
		example = ""
	}
	cmd := cli.Tenant(&cli.Command{
		Use:   subcommand + " FROM TO",
		Short: does + " files on the server",
		Long: fmt.Sprintf(`%s the file FROM to the path TO on the server; with -r everything below FROM,
file by file. %sNothing is replaced unless --overwrite is given.

If TO ends in /, FROM is placed in it under its base name. So is a single file if TO already
contains files. With -r, if FROM ends in / or TO does not, the contents of FROM are placed
directly in TO, also if TO has files.`, third, tier) + atomic,
		Example: fmt.Sprintf(`  tiercel %[1]s /models/a.bin /models/b.bin
  tiercel %[1]s /models/a.bin /projects/x/
  tiercel %[1]s -r /datasets/v1/ /datasets/old`, subcommand) + example,
	}, func(c *cli.Call) error {
		// An address such as /models/llm@v2 names a release, which would hide files written there. As the source of a
		// copy, it would yield the plain files at that path, and not those of the release.
		if err := rejectAddress(c, c.Args[1]); err != nil {
			return err
		}
		if isCopy {
			if err := rejectSourceAddress(c, c.Args[0]); err != nil {
				return err
			}
		}
		if !isCopy && !o.Recursive && strings.HasSuffix(c.Args[0], "/") {
			to := strings.TrimSuffix(c.Args[1], "/") + "/"
			moved, err := c.Conn.MoveDirectory(c.Context(), c.Args[0], to, o.Overwrite)
			return c.Result(moved, err, "moved %s from %s to %s\n",
				cli.Count(moved.Files, "file"), moved.From, moved.To)
		}
		o.Jobs = c.Jobs
		sum, err := transfer.Relocate(c.Context(), c.Conn, c.Args[0], c.Args[1], o)
		if !o.Overwrite && !c.JSON &&
			slices.ContainsFunc(sum.Failed, func(f transfer.Failure) bool { return f.Code == model.CodeConflict }) {
			// Deferred, so that the advice follows the failures that report prints.
			defer c.Note("--overwrite replaces existing files at TO")
		}
		return report(c, past, false, sum, err)
	})
	cli.AddJobs(cmd.Flags())
	cmd.Flags().BoolVarP(&o.Recursive, "recursive", "r", false, "everything below FROM")
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "replace existing files at TO")
	return cli.Writes(cmd)
}
