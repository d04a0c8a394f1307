package files

import (
	"fmt"
	"time"

	"github.com/spf13/pflag"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
)

func rollbackCommand() *cli.Command {
	var (
		past   pastFlags
		dryRun bool
	)
	cmd := cli.Tenant(&cli.Command{
		Use:   "rollback PATH (--at WHEN | --version N)",
		Short: "Bring a file or directory back to an earlier state",
		Long: `Restores the versions that PATH had at a moment, and deletes the files that were added
since. It needs versioning ('tiercel versioning --help'). No content is copied, but each
restored file counts again for the quota.

The present state stays in the history, so a rollback can be rolled back. Up to 1,000 files
(fewer with long paths) change at one moment, or not at all. Larger rollbacks take several
steps, in the order in which they were stored; after an interruption, repeat the command.`,
		Example: `  tiercel versioning rollback /models/llm --at 2026-12-24T18:00:00Z --dry-run
  tiercel versioning rollback /models/llm/config.json --version 134`,
	}, func(c *cli.Call) error {
		to, err := past.read(c)
		if err != nil {
			return err
		}
		if to == (transfer.Past{}) {
			return cli.Usagef("give --at WHEN or --version N; 'tiercel versioning ls %s' shows both", c.Args[0])
		}
		steps, err := transfer.PlanRollback(c.Context(), c.Conn, c.Args[0], to)
		if err != nil {
			return err
		}
		if dryRun {
			return printRollback(c, steps, "would change")
		}
		if done, err := transfer.Rollback(c.Context(), c.Conn, steps); err != nil {
			if model.CodeOf(err) == model.CodeQuotaExceeded {
				c.Note(
					"restored files count again for the quota; raise it, or free room with 'tiercel versioning rm'")
			}
			if done > 0 {
				c.Notef("only %d of %d files are rolled back; repeat the command with --at %s",
					done,
					len(steps), to.At)
			}
			return err
		}
		return printRollback(c, steps, "changed")
	})
	past.addTo(cmd.Flags())
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would change; the quota is not checked")
	return cli.Writes(cmd)
}

func printRollback(c *cli.Call, steps []api.VersionRef, outcome string) error {
	if c.JSON {
		return c.PrintJSON(map[string]any{"steps": append([]api.VersionRef{}, steps...)})
	}
	if c.Quiet {
		return nil
	}
	for _, step := range steps {
		// The file did not exist at the chosen moment.
		if step.Version == 0 {
			fmt.Fprintf(c, "delete   %s\n", step.Path)
		} else {
			fmt.Fprintf(c, "restore  %s to version %d\n", step.Path, step.Version)
		}
	}
	return c.Printf("%s %s\n", cli.Count(len(steps), "file"), outcome)
}

// pastFlags are --at and --version.
type pastFlags struct {
	at      string
	version uint64
}

func (p *pastFlags) addAt(flags *pflag.FlagSet) {
	flags.StringVar(&p.at, "at", "",
		"the state at the moment `WHEN`: 2026-12-24T18:00:00Z, how long ago (2h, 3d), or now")
}

func (p *pastFlags) addTo(flags *pflag.FlagSet) {
	p.addAt(flags)
	flags.Uint64Var(&p.version, "version", 0, "version `N` of a single file, as 'tiercel versioning ls' shows it")
}

// read returns what the flags choose. An empty value is wrong usage: it must not mean the current files.
func (p *pastFlags) read(c *cli.Call) (transfer.Past, error) {
	byTime := c.Changed("at")
	byNumber := c.Changed("version")
	switch {
	case byTime && byNumber:
		return transfer.Past{}, cli.Usagef("give either --at or --version")
	case byNumber && p.version == 0:
		return transfer.Past{}, cli.Usagef("--version 0 is not a valid version")
	case !byTime:
		return transfer.Past{Version: p.version}, nil
	case p.at == string(tiercel.Now):
		return transfer.Past{At: tiercel.Now}, nil
	}
	at, err := time.Parse(time.RFC3339, p.at)
	if ago, ok := cli.ParseSpan(p.at); ok && ago > 0 {
		at = time.Now().Add(-ago)
		err = nil
	}
	if err != nil {
		return transfer.Past{}, cli.Usagef(
			"--at %q is not a valid time; write a time with its zone (2026-12-24T18:00:00Z), how long ago (2h, 3d), "+
				"or now", p.at)
	}
	return transfer.Past{At: api.Timestamp(at.UTC().Format(time.RFC3339Nano))}, nil
}
