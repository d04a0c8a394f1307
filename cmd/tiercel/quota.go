package main

import (
	"fmt"
	"io"
	"strconv"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi/api"
)

// nothingOf reports whether a tenant has no limit and no usage. The server answers for any name, so this means that it
// is unknown.
func nothingOf(q *api.Quota) bool {
	return q.LimitBytes == nil && q.LimitFiles == nil && q.UsedBytes == 0 && q.ReservedBytes == 0 && q.Files == 0
}

func (a *app) quotaCommand() *command {
	cmd := a.clientCommand(&command{
		Use:   "quota",
		Short: "Limit what tenants may store, and show their usage",
		Long: `A quota limits the total size of a tenant's files with their metadata, and their number.
A write that would exceed it is refused and leaves nothing behind. A write that declares more
than 8 MiB is checked before its body is read, and its length is then RESERVED. A smaller
write is checked when it has arrived, and a write of unknown length after every 8 MiB.
Without a subcommand, this lists all tenants.`,
		Example: "  tiercel quota\n  tiercel quota set research 10GiB\n  tiercel quota remove research\n" +
			"  tiercel quota verify",
		Args: wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error { return a.listQuotas(c, r, "") })
	cmd.AddCommand(a.listQuotasCommand(), a.setQuotaCommand(), a.removeQuotaCommand(), a.verifyQuotasCommand())
	return cmd
}

func (a *app) listQuotasCommand() *command {
	return a.clientCommand(&command{
		Use:   "list [TENANT]",
		Short: "Show limits and usage of all tenants, or of one",
		Long: `Shows every tenant that has files or a limit. If TENANT has neither, and no write in flight,
the exit status is 1. RESERVED is the space held for in-flight writes. FULL is when usage
will reach the limit at its current trend; it is - if usage is not growing or the current
master has too few samples.`,
		Example: "  tiercel quota list\n  tiercel quota list research --output json",
		Args:    wantArgs(0, 1, "one TENANT"),
	}, func(c *command, r *remote, args []string) error {
		tenant := ""
		if len(args) == 1 {
			if err := checkTenantArgument(args[0]); err != nil {
				return err
			}
			tenant = args[0]
		}
		return a.listQuotas(c, r, tenant)
	})
}

// listQuotas prints the limits and usage of all tenants, or of one.
func (a *app) listQuotas(c *command, r *remote, tenant string) error {
	quotas, err := collect(tiercel.Pages(func(cursor string) ([]api.Quota, string, error) {
		page, err := r.conn.Quotas(c.Context(), tenant, cursor)
		return page.Quotas, page.NextCursor, err
	}))
	switch {
	case err != nil:
		return err
	case tenant != "" && (len(quotas) == 0 || nothingOf(&quotas[0])):
		return model.Errorf(model.CodeNotFound, "", "tenant %s was not found: "+
			"it has no files, no limit and no writes under way; list all with 'tiercel quota list', "+
			"or limit it with 'tiercel quota set %s SIZE'", tenant, tenant)
	case r.output == "json":
		return a.printJSON(map[string]any{"quotas": quotas})
	}
	return printQuotas(a.stdout, quotas)
}

func printQuotas(out io.Writer, quotas []api.Quota) error {
	t := newTable(out, "TENANT\tLIMIT\tUSED\tRESERVED\tSHARE\tFILES\tFULL")
	for _, q := range quotas {
		limit, share, full := "none", "-", "-"
		if q.LimitBytes != nil {
			limit = config.FormatBytes(*q.LimitBytes)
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
		if q.ForecastFullAt != nil {
			full = string(*q.ForecastFullAt)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", q.Tenant, limit, config.FormatBytes(q.UsedBytes),
			config.FormatBytes(q.ReservedBytes), share, files, full)
	}
	return t.Flush()
}

func checkTenantArgument(tenant string) error {
	if err := model.CheckTenant(tenant); err != nil {
		return usagef("TENANT %q: %s", tenant, err.(*model.Error).Message)
	}
	return nil
}

func (a *app) setQuotaCommand() *command {
	var files int64
	cmd := a.clientCommand(&command{
		Use:   "set TENANT [SIZE]",
		Short: "Limit what a tenant may store",
		Long: `Limits the bytes of a tenant's files together, their number (--files), or both. A limit that
is not given stays as it is. A limit below what is used is allowed: nothing is deleted, but
writes that raise the usage are refused until it is below the limit. The tenant need not have
files yet.`,
		Example: "  tiercel quota set research 10GiB\n  tiercel quota set default 1500000000 --files 100000",
		Args:    wantArgs(1, 2, "one TENANT and one SIZE"),
	}, func(c *command, r *remote, args []string) error {
		change := api.QuotaChange{Tenant: args[0]}
		if err := checkTenantArgument(args[0]); err != nil {
			return err
		}
		if c.Flags().Changed("files") {
			change.LimitFiles = new(&files)
		}
		if len(args) == 2 {
			limit, err := config.ParseBytes(args[1])
			if err != nil {
				return usagef("SIZE: %w", err)
			}
			change.LimitBytes = new(&limit)
		} else if change.LimitFiles == nil {
			return usagef("give one TENANT and one SIZE, or --files")
		}
		q, err := r.conn.ChangeQuota(r.keepRaw(c), change)
		return a.printQuota(r, q, err)
	})
	cmd.Flags().Int64Var(&files, "files", 0,
		"maximum number of files, counting old versions, delete markers and parts of uploads")
	return cmd
}

func (a *app) removeQuotaCommand() *command {
	var onlyFiles bool
	cmd := a.clientCommand(&command{
		Use:     "remove TENANT",
		Short:   "Remove the limits of a tenant",
		Long:    "Removes the limits of a tenant; its files stay. A tenant without one is left as it is.",
		Example: "  tiercel quota remove research\n  tiercel quota remove research --files",
		Args:    wantArgs(1, 1, "one TENANT"),
	}, func(c *command, r *remote, args []string) (err error) {
		if err := checkTenantArgument(args[0]); err != nil {
			return err
		}
		var q api.Quota
		if !onlyFiles {
			q, err = r.conn.SetQuota(r.keepRaw(c), args[0], nil)
		}
		if onlyFiles || q.LimitFiles != nil { // an older cluster has no such limit, and would reject the request
			q, err = r.conn.ChangeQuota(r.keepRaw(c), api.QuotaChange{Tenant: args[0], LimitFiles: new(*int64)})
		}
		return a.printQuota(r, q, err)
	})
	cmd.Flags().BoolVar(&onlyFiles, "files", false, "remove only the limit on the number of files")
	return cmd
}

// printQuota prints the result of a change of limits.
func (a *app) printQuota(r *remote, q api.Quota, err error) error {
	if err != nil || r.output == "json" {
		return a.orJSON(r, err)
	}
	text := fmt.Sprintf("tenant %s has no limit; it uses %s\n", q.Tenant, config.FormatBytes(q.UsedBytes))
	if q.LimitBytes != nil {
		text = fmt.Sprintf("tenant %s may store %s (%d bytes); it uses %s\n", q.Tenant,
			config.FormatBytes(*q.LimitBytes), *q.LimitBytes, config.FormatBytes(q.UsedBytes))
	} else if q.LimitFiles != nil {
		text = fmt.Sprintf("tenant %s has no limit on bytes; it uses %s\n", q.Tenant, config.FormatBytes(q.UsedBytes))
	}
	if q.LimitBytes != nil && q.UsedBytes > *q.LimitBytes {
		text += fmt.Sprintf("that is %s over the limit: writes that increase the usage are refused\n",
			config.FormatBytes(q.UsedBytes-*q.LimitBytes))
	}
	if q.LimitFiles != nil {
		text += fmt.Sprintf("it may have %s, and has %d\n", counted(int(*q.LimitFiles), "file"), q.Files)
	}
	_, err = io.WriteString(a.stdout, text)
	return err
}

func (a *app) verifyQuotasCommand() *command {
	return a.clientCommand(&command{
		Use:   "verify",
		Short: "Add up every file and compare with the recorded usage",
		Long: `Adds up the files of each tenant while the cluster keeps serving, and reports every tenant
whose recorded usage differs. That is a fault, and the exit status is 1.`,
		Example: "  tiercel quota verify",
		Args:    wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error {
		v, err := r.conn.VerifyQuotas(r.keepRaw(c))
		if err != nil || r.output == "json" {
			if err := a.orJSON(r, err); err != nil {
				return err
			}
		} else {
			for _, d := range v.Differences {
				fmt.Fprintf(a.stdout, "tenant %s: %d bytes in %d files are counted, its files are %d bytes in %d\n",
					d.Tenant, d.CountedBytes, d.CountedFiles, d.FoundBytes, d.FoundFiles)
			}
			fmt.Fprintf(a.stdout, "%s in %s were added up\n", counted(int(v.Files), "file"),
				counted(int(v.Tenants), "tenant"))
		}
		if !v.OK {
			return fmt.Errorf("the usage of %s does not match the total size of the files; keep the cluster's "+
				"data and report this", counted(len(v.Differences), "tenant"))
		}
		return nil
	})
}
