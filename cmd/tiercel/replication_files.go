package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi/api"
)

func (a *app) affectedCommand() *command {
	var state string
	cmd := a.tenantVerb(&command{
		Use:   "files",
		Short: "List the files that are unreadable or lost",
		Long: `Lists the files of all tenants with content in a volume that 'tiercel replication'
counts as stranded or lost, by tenant and path. A file has the state of its worst piece:

  stranded  no intact copy can be reached; it can be read again when the worker is back
  damaged   every copy of its volume is damaged, or missing on its disk. If only some
            bytes flipped, the file may still be intact: get it to find out. The
            compaction job moves the intact files and names the others
  lost      a piece is gone for good: delete the file, or store it again

The list comes from the catalog, so a worker counts as away only once the master has
noticed. With --output json there is one object on each line.`,
		Example: `  tiercel replication files
  tiercel replication files --state lost --tenant research
  tiercel replication files --state lost --output json | jq -r '[.tenant, .path] | @tsv'`,
		Args: wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error {
		tenant := ""
		if c.Flags().Changed("tenant") { // ignore TIERCEL_TENANT: this verb covers all tenants
			tenant = r.tenant
		}
		if err := oneOf("state", state, contentStates); err != nil {
			return &usageError{err: err}
		}
		if tenant != "" {
			if err := model.CheckTenant(tenant); err != nil {
				return usagef("--tenant %q: %s", tenant, err.(*model.Error).Message)
			}
		}
		out := bufio.NewWriter(a.stdout)
		return errors.Join(listAffected(c, r.conn, tenant, state, r.output == "json", out), out.Flush())
	})
	cmd.Flags().Lookup("tenant").Usage = "only files of this `TENANT` (default: of all)"
	cmd.Flags().StringVar(&state, "state", "", "only files in this `STATE`: stranded, damaged or lost")
	return cmd
}

// contentStates are the states of files that cannot be read.
var contentStates = []string{"stranded", "damaged", "lost"}

// listAffected follows the pages to their end, and prints each as it comes.
func listAffected(c *command, conn *tiercel.Client, tenant, state string, asJSON bool, out io.Writer) error {
	found := 0
	files := tiercel.Pages(func(cursor string) ([]api.AffectedFile, string, error) {
		page, err := conn.Affected(c.Context(), tenant, state, cursor)
		return page.Files, page.NextCursor, err
	})
	for f, err := range files {
		if err != nil {
			return err
		}
		if found++; found == 1 && !asJSON {
			fmt.Fprintf(out, affectedRow, "STATE", "SIZE", "VERSION", "VOLUMES", "TENANT", "PATH")
		}
		if err := printAffected(out, &f, asJSON); err != nil {
			return fmt.Errorf("cannot write the list: %w", err)
		}
	}
	if found == 0 && !asJSON {
		if state == "" {
			state = "stranded, damaged or lost"
		}
		_, err := fmt.Fprintf(out, "no file is %s\n", state)
		return err
	}
	return nil
}

const affectedRow = "%-8s  %10s  %10s  %-12s  %-12s  %s\n"

func printAffected(out io.Writer, f *api.AffectedFile, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(f)
	}
	var ids []string
	for _, id := range f.VolumeIDs {
		ids = append(ids, strconv.FormatUint(id, 10))
	}
	name := f.Path
	if f.Old {
		name += " (old version)"
	}
	_, err := fmt.Fprintf(out, affectedRow, f.State, config.FormatBytes(f.SizeBytes), strconv.FormatUint(f.Version, 10),
		strings.Join(ids, ","), f.Tenant, name)
	return err
}
