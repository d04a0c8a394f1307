package files

import (
	"fmt"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

const bypassUsage = "override a governance retention; needs the role admin"

func lockCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "lock",
		Short: "Protect versions of files against deletion",
		Long: `Shows which directories have object lock. There, a version with a retention or a legal hold
cannot be deleted by any client, lifecycle rule or link. Its file can still be overwritten or
deleted: the locked version stays as an old version. 'tiercel versioning ls' shows the locks.`,
		Example: `  tiercel versioning lock enable /audit --mode compliance --for 365d
  tiercel versioning lock hold /audit/2026.log
  tiercel versioning lock`,
	}, listRules, enableLockCommand(), retainCommand(), holdCommand(true, &cli.Command{
		Use:     "hold PATH",
		Short:   "Put a legal hold on a version",
		Long:    "A version under a legal hold cannot be deleted until 'tiercel versioning lock release'.",
		Example: "  tiercel versioning lock hold /audit/2026.log --version 134",
	}), holdCommand(false, &cli.Command{
		Use:     "release PATH",
		Short:   "Release the legal hold of a version",
		Long:    "Releases the legal hold of a version. Its retention stays.",
		Example: "  tiercel versioning lock release /audit/2026.log --version 134",
	}))
}

func enableLockCommand() *cli.Command {
	var mode, period string
	cmd := cli.Tenant(&cli.Command{
		Use:   "enable PATH",
		Short: "Enable object lock in a directory, or change its default retention",
		Long: `Enables versioning and object lock below the directory PATH. This cannot be undone while the
directory has files or versions. With --mode and --for, each new version gets that retention.
Without them, new versions get none. Existing versions keep their locks.`,
		Example: "  tiercel versioning lock enable /audit --mode governance --for 30d",
	}, func(c *cli.Call) error {
		span, ok := c.ParseAge(period)
		switch {
		case !strings.HasPrefix(c.Args[0], "/"):
			return cli.Usagef("%q is not a directory: it must start with /", c.Args[0])
		// Without both flags, the directory gets no default retention. With one of them, both must be valid.
		case mode+period != "" && (!retains(mode) || !ok || span < time.Second):
			return cli.Usagef(
				"a default retention needs --mode governance or compliance, and --for, such as 12h or 30d")
		}
		rules, err := c.Conn.SetVersioning(c.Context(), api.VersioningChange{
			Prefix: strings.TrimSuffix(c.Args[0], "/") + "/", State: api.VersioningEnabled,
			DirectoryLock: api.DirectoryLock{
				ObjectLock: true, DefaultRetentionMode: mode, DefaultRetentionSeconds: uint64(span.Seconds()),
			},
		})
		return printRules(c, rules, err)
	})
	cmd.Flags().StringVar(&mode, "mode", "", "`MODE` of the default retention: governance or compliance")
	cmd.Flags().StringVar(&period, "for", "", "`TIME` for which each new version is retained: 12h, 30d")
	return cmd
}

func retains(mode string) bool {
	return mode == api.RetentionGovernance || mode == api.RetentionCompliance
}

func retainCommand() *cli.Command {
	var change api.LockChange
	var until string
	var bypass bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "retain PATH",
		Short: "Set or extend the retention of a version",
		Long: `A retention can always be extended. An admin can shorten a governance retention, change its mode,
or remove it (--mode none), with --bypass-governance. Nobody can do that to a compliance retention.`,
		Example: `  tiercel versioning lock retain /audit/2026.log --mode governance --until 90d
  tiercel versioning lock retain /audit/2026.log --version 134 --mode compliance --until 2040-01-01T00:00:00Z`,
	}, func(c *cli.Call) error {
		date, err := time.Parse(time.RFC3339, until)
		if span, ok := c.ParseAge(until); ok && span > 0 {
			date = time.Now().Add(span)
			err = nil
		}
		switch {
		case retains(change.RetentionMode) && err == nil:
			change.RetainUntil = new(api.Timestamp(date.UTC().Format("2006-01-02T15:04:05.000Z")))
		// The only other valid form is --mode none without --until, which removes the retention.
		case change.RetentionMode != api.RetentionNone || until != "":
			return cli.Usagef("give --mode governance or compliance with --until, such as 30d or " +
				"2040-01-01T00:00:00Z; or --mode none")
		}
		return changeLock(c, c.Args[0], change, bypass)
	})
	cmd.Flags().StringVar(&change.RetentionMode, "mode", "", "`MODE`: governance, compliance or none")
	cmd.Flags().StringVar(&until, "until", "", "`WHEN` the retention ends: a time in RFC 3339, or 30d from now")
	cmd.Flags().Uint64Var(&change.Version, "version", 0, "version `N` (default: the current one)")
	cmd.Flags().BoolVar(&bypass, "bypass-governance", false, bypassUsage)
	return cmd
}

func holdCommand(hold bool, cmd *cli.Command) *cli.Command {
	change := api.LockChange{LegalHold: &hold}
	cmd.Flags().Uint64Var(&change.Version, "version", 0, "version `N` (default: the current one)")
	return cli.Tenant(cmd, func(c *cli.Call) error {
		return changeLock(c, c.Args[0], change, false)
	})
}

func changeLock(c *cli.Call, path string, change api.LockChange, bypass bool) error {
	if change.Path = path; model.CheckStoredPath(path) != nil {
		return cli.Usagef("%q is not the path of a file", path)
	}
	err := c.Conn.SetLock(c.Context(), change, bypass)
	return c.Result(change, err, "changed the lock of %s\n", path)
}

// lockText returns what follows the path of a version in a listing.
func lockText(lock api.Lock) (out string) {
	if lock.RetainUntil != nil {
		out = fmt.Sprintf("  (%s until %s)", lock.RetentionMode, *lock.RetainUntil)
	}
	if lock.LegalHold {
		out += "  (legal hold)"
	}
	return out
}

func directoryLockText(lock api.DirectoryLock) string {
	switch {
	case lock.DefaultRetentionMode != "":
		return lock.DefaultRetentionMode + " for " + spanText(lock.DefaultRetentionSeconds)
	case lock.ObjectLock:
		return "enabled"
	}
	return "-"
}
