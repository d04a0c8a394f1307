package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
)

func (a *app) versioningCommand() *command {
	cmd := a.tenantCommand(&command{
		Use:   "versioning",
		Short: "Keep old versions of the files in a directory",
		Long: `Shows which directories keep old versions. There, every write and delete keeps the version
that it replaces, over the HTTP API and over S3. Old versions count for the quota.

'tiercel get --at' fetches a directory as it was at one moment, and 'tiercel rollback' brings
it back to that state.`,
		Example: `  tiercel versioning enable /models --keep 30d
  tiercel versioning ls /models/llm
  tiercel versioning`,
		Args: wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error {
		rules, err := r.conn.Versioning(c.Context())
		if err != nil {
			return err
		}
		return a.printRules(rules, r.output)
	})
	cmd.AddCommand(a.setVersioningCommand(api.VersioningEnabled, &command{
		Use:   "enable PATH",
		Short: "Keep old versions in a directory, or change for how long",
		Long: `Keeps old versions of all files below the directory PATH from now on. --keep counts from the
moment a version is replaced, and also applies to the old versions that exist already. Time
during which the cluster is stopped does not count.`,
		Example: "  tiercel versioning enable /models --keep 30d",
	}), a.setVersioningCommand(api.VersioningSuspended, &command{
		Use:   "suspend PATH",
		Short: "Stop making new versions in a directory",
		Long: `From now on, writes below the directory PATH replace each other. Versions that were written
while versioning was enabled stay until they expire. It can exempt a part of a larger directory.`,
		Example: "  tiercel versioning suspend /models/scratch",
	}), a.setVersioningCommand(api.VersioningOff, &command{
		Use:   "off PATH",
		Short: "Remove the rule of a directory",
		Long: `Removes the rule of the directory PATH, so that the rule above it applies. If there is none,
PATH must have no old versions: 'tiercel versioning suspend PATH --keep 1s' lets them expire.`,
		Example: "  tiercel versioning off /models/scratch",
	}), a.listVersionsCommand(), a.removeVersionCommand())
	return cmd
}

func (a *app) setVersioningCommand(state string, cmd *command) *command {
	var keep string
	if cmd.Args = wantArgs(1, 1, "one PATH"); state != api.VersioningOff {
		cmd.Flags().StringVar(&keep, "keep", "",
			"remove a replaced version after this `TIME`: 12h, 30d, or forever (default: as before; at first forever)")
	}
	return a.tenantCommand(cmd, func(c *command, r *remote, args []string) error {
		change := api.VersioningChange{Prefix: strings.TrimSuffix(args[0], "/") + "/", State: state}
		switch span, ok := parseSpan(keep); {
		case !strings.HasPrefix(args[0], "/"):
			return usagef("%q is not a directory: it must start with /", args[0])
		case keep == "forever" || ok && span >= time.Second:
			change.KeepSeconds = new(uint64(span.Seconds()))
		case keep != "":
			return usagef(
				"--keep %q is not a duration of a second or more; write for example 12h, 30d or forever", keep)
		}
		rules, err := r.conn.SetVersioning(c.Context(), change)
		if err != nil {
			return err
		}
		return a.printRules(rules, r.output)
	})
}

func (a *app) printRules(list api.VersioningRules, output string) error {
	if output == "json" {
		return a.printJSON(list)
	}
	if len(list.Rules) == 0 {
		_, err := fmt.Fprintf(a.stdout,
			"No directory of the tenant %s keeps old versions; see 'tiercel versioning enable --help'.\n", list.Tenant)
		return err
	}
	t := newTable(a.stdout, "TENANT\tDIRECTORY\tSTATE\tKEEP\tCOMPLETE SINCE\tOBJECT LOCK")
	for _, rule := range list.Rules {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", list.Tenant, rule.Prefix, rule.State, spanText(rule.KeepSeconds),
			orDash(text(rule.CompleteSince)), directoryLockText(rule.DirectoryLock))
	}
	return t.Flush()
}

func (a *app) listVersionsCommand() *command {
	var past pastFlags
	cmd := a.tenantCommand(&command{
		Use:   "ls PATH",
		Short: "List the versions of a file, or of all files below a path",
		Long: `Lists versions by path, newest first. STORED is when a version got its path; --at takes that
time as it is. With --output json there is one object on each line.`,
		Example: "  tiercel versioning ls /models/llm/config.json\n  tiercel versioning ls /models/llm --at 2h",
		Args:    wantArgs(1, 1, "one PATH"),
	}, func(c *command, r *remote, args []string) error {
		chosen, err := past.read(c)
		if err != nil {
			return err
		}
		out, first := bufio.NewWriter(a.stdout), true
		for v, err := range transfer.Versions(c.Context(), r.conn, args[0], chosen.At) {
			if err == nil {
				err = printVersion(out, v, r.output, first)
			}
			if first = false; err != nil {
				return errors.Join(err, out.Flush())
			}
		}
		if first {
			return model.Errorf(model.CodeNotFound, "list "+args[0],
				"there is no version of this name, and none below it")
		}
		return out.Flush()
	})
	past.addAt(cmd.Flags())
	return cmd
}

func printVersion(out io.Writer, v api.FileVersion, output string, first bool) error {
	const row = "%10v  %-7v %14v  %-27v  %v\n"
	if output == "json" {
		return json.NewEncoder(out).Encode(v)
	}
	if first {
		fmt.Fprintf(out, row, "VERSION", "STATE", "BYTES", "STORED", "PATH")
	}
	state := "old"
	if v.Current {
		state = "current"
	} else if v.DeleteMarker {
		state = "deleted"
	}
	_, err := fmt.Fprintf(out, row, v.Version, state, v.SizeBytes, orDash(text(v.StoredAt)), v.Path+lockText(v.Lock))
	return err
}

func (a *app) removeVersionCommand() *command {
	var bypass bool
	cmd := a.tenantCommand(&command{
		Use:   "rm PATH VERSION",
		Short: "Permanently delete one version of a file",
		Long: `Permanently deletes a version and frees its quota. If it was the newest, the version before it
becomes current. So deleting the newest line "deleted" of 'tiercel versioning ls' brings the
file back. The directory can no longer be read as of a moment at which the deleted version was
current.`,
		Example: "  tiercel versioning rm /models/llm/config.json 134",
		Args:    wantArgs(2, 2, "PATH and VERSION"),
	}, func(c *command, r *remote, args []string) error {
		version, err := strconv.ParseUint(args[1], 10, 63)
		if err != nil || model.CheckStoredPath(args[0]) != nil {
			return usagef("give the path of a file and a number, as 'tiercel versioning ls' shows them")
		}
		remove := r.conn.DeleteVersion
		if bypass {
			remove = r.conn.DeleteGovernedVersion
		}
		if err := remove(c.Context(), args[0], version); err != nil {
			return err
		}
		return a.printResult(r.output, api.VersionRef{Path: args[0], Version: version},
			"deleted version %d of %s\n", version, args[0])
	})
	cmd.Flags().BoolVar(&bypass, "bypass-governance", false, bypassUsage)
	return cmd
}
