package manage

import (
	"cmp"
	"fmt"
	"io"
	"strconv"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

// nothingOf reports whether a tenant has no limit and no usage. The server answers for any name, so this means that it
// is unknown.
func nothingOf(q *api.Quota) bool {
	return q.LimitBytes == nil && q.LimitFiles == nil && q.UsedBytes == 0 && q.ReservedBytes == 0 && q.Files == 0
}

func quotaCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "quota",
		Short: "Limit what tenants may store, and show their usage",
		Long: `A quota limits the total size of a tenant's files with their metadata, and their number.
A write that would exceed it is refused and leaves nothing behind. A write that declares more
than 8 MiB is checked before its body is read, and its length is then RESERVED. A smaller
write is checked when it has arrived, and a write of unknown length after every 8 MiB.
Without a subcommand, this lists all tenants.`,
		Example: "  tiercel storage quota\n  tiercel storage quota set research 10GiB\n" +
			"  tiercel storage quota rm research\n  tiercel storage quota verify",
	}, listQuotas, listQuotasCommand(), setQuotaCommand(), removeQuotaCommand(), verifyQuotasCommand())
}

func listQuotasCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "ls [TENANT]",
		Short: "Show limits and usage of all tenants, or of one",
		Long: `Shows every tenant that has files or a limit. If TENANT has neither, and no write in flight,
the exit status is 1. RESERVED is the space held for in-flight writes. FULL is when usage
will reach the limit at its current trend; it is - if usage is not growing or the current
master has too few samples.`,
		Example: "  tiercel storage quota ls\n  tiercel storage quota ls research --output json",
	}, listQuotas)
}

// listQuotas prints the limits and usage of all tenants, or of one.
func listQuotas(c *cli.Call) error {
	tenant := c.Arg()
	if err := checkTenantArgument(tenant); err != nil && len(c.Args) > 0 {
		return err
	}
	quotas, err := cli.Collect(tiercel.Pages(func(cursor string) ([]api.Quota, string, error) {
		page, err := c.Conn.Quotas(c.Context(), tenant, cursor)
		return page.Quotas, page.NextCursor, err
	}))
	if err == nil && tenant != "" && (len(quotas) == 0 || nothingOf(&quotas[0])) {
		return model.Errorf(model.CodeNotFound, "", "tenant %s was not found: "+
			"it has no files, no limit and no writes in flight; list all with 'tiercel storage quota ls', "+
			"or limit it with 'tiercel storage quota set %s SIZE'", tenant, tenant)
	}
	return c.Show(map[string]any{"quotas": quotas}, err, func() { printQuotas(c, quotas) })
}

func printQuotas(out io.Writer, quotas []api.Quota) {
	for row, q := range cli.Table(out, "TENANT\tLIMIT\tUSED\tRESERVED\tSHARE\tFILES\tFULL", quotas) {
		limit := "none"
		share := "-"
		if q.LimitBytes != nil {
			limit = cli.Bytes(*q.LimitBytes)
			if *q.LimitBytes > 0 {
				share = strconv.FormatFloat(100*float64(q.UsedBytes)/float64(*q.LimitBytes), 'f', 1, 64) + "%"
			}
		}
		if q.OverQuota {
			share += " over"
		}
		files := strconv.FormatInt(q.Files, 10)
		if q.LimitFiles != nil {
			files += "/" + strconv.FormatInt(*q.LimitFiles, 10)
		}
		row(q.Tenant, limit, cli.Bytes(q.UsedBytes),
			cli.Bytes(q.ReservedBytes), share, files, cmp.Or(cli.Text(q.ForecastFullAt), "-"))
	}
}

func checkTenantArgument(tenant string) error {
	if err := model.CheckTenant(tenant); err != nil {
		return cli.Usagef("TENANT %q: %s", tenant, cli.Reason(err))
	}
	return nil
}

func setQuotaCommand() *cli.Command {
	var files int64
	cmd := cli.Client(&cli.Command{
		Use:   "set TENANT [SIZE]",
		Short: "Limit what a tenant may store",
		Long: `Limits the bytes of a tenant's files together, their number (--files), or both. A limit that
is not given stays as it is. A limit below what is used is allowed: nothing is deleted, but
writes that raise the usage are refused until it is below the limit. The tenant need not have
files yet.`,
		Example: "  tiercel storage quota set research 10GiB\n" +
			"  tiercel storage quota set default 1500000000 --files 100000",
	}, func(c *cli.Call) error {
		change := api.QuotaChange{Tenant: c.Args[0]}
		if err := checkTenantArgument(c.Args[0]); err != nil {
			return err
		}
		if c.Changed("files") {
			// The fields are pointers to pointers, so that they can also say "unchanged" and "no limit"; see
			// removeQuotaCommand.
			change.LimitFiles = new(&files)
		}
		if len(c.Args) == 2 {
			limit, err := config.ParseBytes(c.Args[1])
			if err != nil {
				return cli.Usagef("SIZE: %w", err)
			}
			change.LimitBytes = new(&limit)
		} else if change.LimitFiles == nil {
			return cli.Usagef("give one TENANT and one SIZE, or --files")
		}
		q, err := c.Conn.ChangeQuota(c.KeepRaw(), change)
		return printQuota(c, q, err)
	})
	cmd.Flags().Int64Var(&files, "files", 0,
		"maximum number of files, counting old versions, delete markers and parts of uploads")
	return cmd
}

func removeQuotaCommand() *cli.Command {
	var onlyFiles bool
	cmd := cli.Client(&cli.Command{
		Use:     "rm TENANT",
		Short:   "Remove the limits of a tenant",
		Long:    "Removes the limits of a tenant; its files stay. A tenant without one is left as it is.",
		Example: "  tiercel storage quota rm research\n  tiercel storage quota rm research --files",
	}, func(c *cli.Call) (err error) {
		if err := checkTenantArgument(c.Args[0]); err != nil {
			return err
		}
		// A pointer to nil is sent as null, which removes the limit. A nil field leaves the limit as it is.
		change := api.QuotaChange{Tenant: c.Args[0], LimitFiles: new(*int64)}
		if !onlyFiles {
			change.LimitBytes = new(*int64)
		}
		q, err := c.Conn.ChangeQuota(c.KeepRaw(), change)
		return printQuota(c, q, err)
	})
	cmd.Flags().BoolVar(&onlyFiles, "files", false, "remove only the limit on the number of files")
	return cmd
}

// printQuota prints the result of a change of limits.
func printQuota(c *cli.Call, q api.Quota, err error) error {
	text := fmt.Sprintf("tenant %s has no limit; it uses %s\n", q.Tenant, cli.Bytes(q.UsedBytes))
	if q.LimitBytes != nil {
		text = fmt.Sprintf("tenant %s may store %s (%d bytes); it uses %s\n", q.Tenant,
			cli.Bytes(*q.LimitBytes), *q.LimitBytes, cli.Bytes(q.UsedBytes))
	} else if q.LimitFiles != nil {
		text = fmt.Sprintf("tenant %s has no limit on bytes; it uses %s\n", q.Tenant, cli.Bytes(q.UsedBytes))
	}
	if q.LimitBytes != nil && q.UsedBytes > *q.LimitBytes {
		text += fmt.Sprintf("that is %s over the limit: writes that increase the usage are refused\n",
			cli.Bytes(q.UsedBytes-*q.LimitBytes))
	}
	if q.LimitFiles != nil {
		text += fmt.Sprintf("it may have %s, and has %d\n", cli.Count(*q.LimitFiles, "file"), q.Files)
	}
	return c.ShowRaw(err, func() { fmt.Fprint(c, text) })
}

func verifyQuotasCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "verify",
		Short: "Add up every file and compare with the recorded usage",
		Long: `Adds up the files of each tenant while the cluster keeps serving, and reports every tenant
whose recorded usage differs. That is a fault, and the exit status is 1.`,
		Example: "  tiercel storage quota verify",
	}, func(c *cli.Call) error {
		v, err := c.Conn.VerifyQuotas(c.KeepRaw())
		err = c.ShowRaw(err, func() {
			for _, d := range v.Differences {
				fmt.Fprintf(c, "tenant %s: %d bytes in %d files are counted, its files are %d bytes in %d\n",
					d.Tenant, d.CountedBytes, d.CountedFiles, d.FoundBytes, d.FoundFiles)
			}
			fmt.Fprintf(c, "%s in %s were added up\n", cli.Count(v.Files, "file"),
				cli.Count(v.Tenants, "tenant"))
		})
		if err == nil && !v.OK {
			return fmt.Errorf("the usage of %s does not match the total size of the files; keep the cluster's "+
				"data and report this", cli.Count(len(v.Differences), "tenant"))
		}
		return err
	})
}
