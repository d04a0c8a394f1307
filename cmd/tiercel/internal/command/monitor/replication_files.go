package monitor

import (
	"cmp"
	"fmt"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func affectedCommand() *cli.Command {
	var state string
	cmd := cli.Tenant(&cli.Command{
		Use:   "files",
		Short: "List the files that are unreadable or lost",
		Long: `Lists the files of all tenants with content in a volume that 'tiercel cluster replication'
counts as stranded or lost, by tenant and path. A file has the state of its worst piece:

  stranded  no intact copy can be reached; it can be read again when the worker is back
  damaged   every copy of its volume is damaged, or missing on its disk. If only some
            bytes flipped, the file may still be intact: get it to find out. The
            compaction job moves the intact files and names the others
  lost      a piece is permanently lost: delete the file, or store it again

The list comes from the catalog, so a worker counts as down only once the master has
noticed. With --output json there is one object on each line. 'tiercel cluster replication drop'
deletes the unreadable files of tier 3.`,
		Example: `  tiercel cluster replication files
  tiercel cluster replication files --state lost --tenant research
  tiercel cluster replication files --state lost --output json | jq -r '[.tenant, .path] | @tsv'`,
	}, func(c *cli.Call) error {
		tenant, err := onlyTenant(c)
		if err != nil {
			return err
		}
		if err := oneOf("state", state, contentStates); err != nil {
			return cli.Usage(err)
		}
		files := tiercel.Pages(func(cursor string) ([]api.AffectedFile, string, error) {
			page, err := c.Conn.Affected(c.Context(), tenant, state, cursor)
			return page.Files, page.NextCursor, err
		})
		header := fmt.Sprintf(affectedRow, "STATE", "TIER", "SIZE", "VERSION", "TENANT", "PATH")
		// The 0 means no limit. The sentence below is only for an empty list in text form.
		if n, err := cli.Stream(c, files, 0, header, formatAffected); err != nil || n > 0 || c.JSON {
			return err
		}
		return c.Printf("no file is %s\n", cmp.Or(state, cli.List(contentStates, "or")))
	})
	cmd.Flags().Lookup("tenant").Usage = "only files of this `TENANT` (default: of all)"
	cmd.Flags().StringVar(&state, "state", "", "only files in this `STATE`: stranded, damaged or lost")
	cli.CompleteFlag(cmd, "state", contentStates...)
	return cmd
}

// onlyTenant returns --tenant for a command that covers all tenants by default, and so ignores TIERCEL_TENANT.
func onlyTenant(c *cli.Call) (string, error) {
	if !c.Changed("tenant") || c.Options.Tenant == "" {
		return "", nil
	}
	if err := model.CheckTenant(c.Options.Tenant); err != nil {
		return "", cli.Usagef("--tenant %q: %s", c.Options.Tenant, cli.Reason(err))
	}
	return c.Options.Tenant, nil
}

// contentStates are the states of files that cannot be read.
var contentStates = []string{"stranded", "damaged", "lost"}

const affectedRow = "%-8s  %4v  %10s  %10v  %-12s  %s\n"

func formatAffected(f api.AffectedFile) (any, string) {
	return f, fmt.Sprintf(affectedRow, f.State, f.Tier, cli.Bytes(f.SizeBytes), f.Version, f.Tenant, affectedName(&f))
}

func affectedName(f *api.AffectedFile) string {
	if f.ReleaseDirectory != "" {
		return f.Path + " (release " + cmp.Or(f.ReleaseID, "of "+f.ReleaseDirectory) + ")"
	}
	if f.Old {
		return f.Path + " (old version)"
	}
	return f.Path
}
