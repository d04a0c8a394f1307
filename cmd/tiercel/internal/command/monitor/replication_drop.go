package monitor

import (
	"cmp"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// dropChecks is how many files are checked concurrently. Each check waits for a worker that is down.
const dropChecks = 64

func dropCommand() *cli.Command {
	var yes bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "drop",
		Short: "Delete the tier 3 files that cannot be read",
		Long: `Shows the tier 3 files of all tenants that cannot be read. With --yes it deletes them
permanently: they stay deleted if their worker returns, and a link passes the deletion on.

Each file is read just before it is deleted. Files that can be read again, locked versions
and files of other tiers are kept. So are files of releases: delete those releases with
'tiercel release rm PATH ID'. With --output json there is one object on each line.`,
		Example: "  tiercel cluster replication drop\n  tiercel cluster replication drop --yes",
	}, func(c *cli.Call) error {
		tenant, err := onlyTenant(c)
		if err != nil {
			return err
		}
		d := &dropping{c: c, yes: yes}
		for cursor, more := "", true; more; more = cursor != "" {
			page, err := c.Conn.Affected(c.Context(), tenant, "", cursor)
			if err == nil {
				err = d.page(page.Files)
			}
			if err != nil {
				return err
			}
			cursor = page.NextCursor
		}
		total := fmt.Sprintf("%s of tier 3 (%s)", cli.Count(d.files, "file"), cli.Bytes(d.bytes))
		switch {
		case c.JSON:
		// "nothing to drop" would mislead: there are unreadable files, and the line below says how to delete them.
		case d.files == 0 && d.inReleases:
		case d.files == 0:
			fmt.Fprintln(c, "nothing to drop; 'tiercel cluster replication files' lists unreadable files of all tiers")
		case yes:
			fmt.Fprintln(c, "deleted "+total)
		default:
			fmt.Fprintln(c, "would delete "+total+"; repeat the command with --yes to delete them")
		}
		if d.inReleases && !c.JSON {
			fmt.Fprintln(c, "releases cannot be changed; delete those above with 'tiercel release rm PATH ID'")
		}
		return nil
	})
	cmd.Flags().Lookup("tenant").Usage = "only files of this `TENANT` (default: of all)"
	cmd.Flags().BoolVar(&yes, "yes", false, "delete the files instead of only showing them")
	return cmd
}

// dropping is one run of 'replication drop'.
type dropping struct {
	c     *cli.Call
	yes   bool
	files int
	bytes int64

	inReleases bool // some unreadable files belong to releases
}

// dropped is a line of the output.
type dropped struct {
	api.AffectedFile
	Deleted bool   `json:"deleted"`
	Kept    string `json:"kept,omitempty"` // the reason
}

// page drops the tier 3 files of a page, tenant by tenant.
func (d *dropping) page(files []api.AffectedFile) error {
	files = slices.DeleteFunc(files, func(f api.AffectedFile) bool { return f.Tier != int(model.TierRebuildable) })
	for len(files) > 0 {
		n := 1
		for n < len(files) && files[n].Tenant == files[0].Tenant {
			n++
		}
		// The list is sorted by tenant, and each run of files gets a client for its tenant.
		d.c.Options.Tenant = files[0].Tenant
		conn, err := cli.NewClient(d.c.Options)
		if err != nil {
			return err
		}
		err = d.drop(conn, files[:n])
		conn.Close()
		if err != nil {
			return err
		}
		files = files[n:]
	}
	return nil
}

// drop drops files of one tenant, and prints the outcomes in order. It starts no further file after an error.
func (d *dropping) drop(conn *tiercel.Client, files []api.AffectedFile) error {
	done := make([]*dropped, len(files))
	group, failed := errgroup.WithContext(d.c.Context())
	group.SetLimit(dropChecks)
	for i, f := range files {
		group.Go(func() error {
			if failed.Err() != nil {
				return failed.Err()
			}
			// A release is immutable, so its files cannot be deleted singly.
			if f.ReleaseDirectory != "" {
				done[i] = &dropped{f, false, "in a release of " + f.ReleaseDirectory}
				return nil
			}
			// The last argument is dryRun. The context is not that of the group, so a deletion in flight finishes and
			// is reported even if another one fails.
			kept, err := conn.DropUnreadable(d.c.Context(), f.Path, f.Version, !d.yes)
			if err == nil {
				done[i] = &dropped{f, d.yes && kept == "", kept}
			}
			return err
		})
	}
	err := group.Wait()
	for _, f := range slices.DeleteFunc(done, func(f *dropped) bool { return f == nil }) {
		d.inReleases = d.inReleases || f.ReleaseDirectory != ""
		action := "keep (" + f.Kept + ")"
		if f.Kept == "" {
			action = "delete"
			d.files++
			d.bytes += f.SizeBytes
		}
		printErr := d.c.Result(f, nil, "%s  %s  %s\n", action, f.Tenant, affectedName(&f.AffectedFile))
		err = cmp.Or(err, printErr)
	}
	return err
}
