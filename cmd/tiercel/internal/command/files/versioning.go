package files

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
)

func versioningCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "versioning",
		Short: "Keep old versions of files, roll back to them, and lock them",
		Long: `Shows which directories keep old versions. There, every write and delete keeps the version
that it replaces, over the HTTP API and over S3. Old versions count for the quota.

'tiercel get --at' fetches a directory as it was at one moment, and 'tiercel versioning rollback' brings
it back to that state.`,
		Example: `  tiercel versioning enable /models --keep 30d
  tiercel versioning ls /models/llm
  tiercel versioning`,
	}, listRules, setVersioningCommand(api.VersioningEnabled, &cli.Command{
		Use:   "enable PATH",
		Short: "Keep old versions in a directory, or change for how long",
		Long: `Keeps old versions of all files below the directory PATH from now on. --keep counts from the
moment a version is replaced, and also applies to the old versions that exist already. Time
during which the cluster is stopped does not count.`,
		Example: "  tiercel versioning enable /models --keep 30d",
	}), setVersioningCommand(api.VersioningSuspended, &cli.Command{
		Use:   "suspend PATH",
		Short: "Stop making new versions in a directory",
		Long: `From now on, writes below the directory PATH replace each other. Versions that were written
while versioning was enabled stay until they expire. It can exempt a part of a larger directory.`,
		Example: "  tiercel versioning suspend /models/scratch",
	}), setVersioningCommand(api.VersioningOff, &cli.Command{
		Use:   "off PATH",
		Short: "Remove the rule of a directory",
		Long: `Removes the rule of the directory PATH, so that the rule above it applies. If there is none,
PATH must have no old versions: 'tiercel versioning suspend PATH --keep 1s' lets them expire.`,
		Example: "  tiercel versioning off /models/scratch",
	}), listVersionsCommand(), removeVersionCommand())
}

func setVersioningCommand(state string, cmd *cli.Command) *cli.Command {
	var keep string
	if state != api.VersioningOff {
		cmd.Flags().StringVar(&keep, "keep", "",
			"remove a replaced version after this `TIME`: 12h, 30d, or forever (default: as before; at first forever)")
	}
	return cli.Tenant(cmd, func(c *cli.Call) error {
		change := api.VersioningChange{Prefix: strings.TrimSuffix(c.Args[0], "/") + "/", State: state}
		switch span, ok := c.ParseAge(keep); {
		case !strings.HasPrefix(c.Args[0], "/"):
			return cli.Usagef("%q is not a directory: it must start with /", c.Args[0])
		// For "forever", span is 0, which the API takes as no expiry. Without the flag, nil keeps the present time.
		case keep == "forever" || (ok && span >= time.Second):
			change.KeepSeconds = new(uint64(span.Seconds()))
		case keep != "":
			return cli.Usagef(
				"--keep %q is not a duration of a second or more; write for example 12h, 30d or forever", keep)
		}
		rules, err := c.Conn.SetVersioning(c.Context(), change)
		return printRules(c, rules, err)
	})
}

func listRules(c *cli.Call) error {
	rules, err := c.Conn.Versioning(c.Context())
	return printRules(c, rules, err)
}

func printRules(c *cli.Call, list api.VersioningRules, err error) error {
	if err != nil || c.JSON || len(list.Rules) == 0 {
		return c.Result(list, err,
			"No directory of the tenant %s keeps old versions; see 'tiercel versioning enable --help'.\n", list.Tenant)
	}
	for row, rule := range cli.Table(c, "TENANT\tDIRECTORY\tSTATE\tKEEP\tCOMPLETE SINCE\tOBJECT LOCK", list.Rules) {
		row(list.Tenant, rule.Prefix, rule.State, spanText(rule.KeepSeconds),
			cmp.Or(cli.Text(rule.CompleteSince), "-"), directoryLockText(rule.DirectoryLock))
	}
	return nil
}

func listVersionsCommand() *cli.Command {
	var past pastFlags
	cmd := cli.Tenant(&cli.Command{
		Use:   "ls PATH",
		Short: "List the versions of a file, or of all files below a path",
		Long: `Lists versions by path, newest first. STORED is when a version got its path; --at takes that
time as it is. With --output json there is one object on each line.`,
		Example: "  tiercel versioning ls /models/llm/config.json\n  tiercel versioning ls /models/llm --at 2h",
	}, func(c *cli.Call) error {
		chosen, err := past.read(c)
		if err != nil {
			return err
		}
		n, err := cli.Stream(c, transfer.Versions(c.Context(), c.Conn, c.Args[0], chosen.At), 0,
			fmt.Sprintf(versionRow, "VERSION", "STATE", "BYTES", "STORED", "PATH"), formatVersion)
		if err == nil && n == 0 {
			return model.Errorf(model.CodeNotFound, "list "+c.Args[0],
				"there is no version of this name, and none below it")
		}
		return err
	})
	past.addAt(cmd.Flags())
	return cmd
}

const versionRow = "%10v  %-7v %14v  %-27v  %v\n"

func formatVersion(v api.FileVersion) (any, string) {
	state := "old"
	if v.Current {
		state = "current"
	} else if v.DeleteMarker {
		state = "deleted"
	}
	return v, fmt.Sprintf(versionRow, v.Version, state, v.SizeBytes, cmp.Or(cli.Text(v.StoredAt), "-"),
		v.Path+lockText(v.Lock))
}

func removeVersionCommand() *cli.Command {
	var bypass bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "rm PATH VERSION",
		Short: "Permanently delete one version of a file",
		Long: `Permanently deletes a version and frees its quota. If it was the newest, the version before it
becomes current. So deleting the newest line "deleted" of 'tiercel versioning ls' brings the
file back. The directory can no longer be read as of a moment at which the deleted version was
current.`,
		Example: "  tiercel versioning rm /models/llm/config.json 134",
	}, func(c *cli.Call) error {
		version, err := strconv.ParseUint(c.Args[1], 10, 63)
		if err != nil || model.CheckStoredPath(c.Args[0]) != nil {
			return cli.Usagef("give the path of a file and a number, as 'tiercel versioning ls' shows them")
		}
		remove := c.Conn.DeleteVersion
		if bypass {
			remove = c.Conn.DeleteGovernedVersion
		}
		err = remove(c.Context(), c.Args[0], version)
		return c.Result(api.VersionRef{Path: c.Args[0], Version: version}, err,
			"deleted version %d of %s\n", version, c.Args[0])
	})
	cmd.Flags().BoolVar(&bypass, "bypass-governance", false, bypassUsage)
	return cmd
}
