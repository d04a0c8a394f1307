package files

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/repository"
	"tiercel/httpapi/api"
)

const prefixHelp = `PREFIX is a directory: /cache covers /cache/a, but not /cache2. With * at its end it covers
all paths that begin with it: '/logs/2026-*'.`

func lifecycleCommand() *cli.Command {
	return cli.Tenant(&cli.Command{
		Use:   "lifecycle",
		Short: "Delete files, or move them to another tier, by age",
		Long: `Shows the lifecycle rules of a tenant. A rule deletes the files with a prefix at some age,
moves them to another tier, or lets the cluster evict them when disks are short of space.
For each action, the rule with the longest prefix that sets it applies.`,
		Example: `  tiercel storage lifecycle set /cache --expire-after 24h --evict
  tiercel storage lifecycle`,
	}, listLifecycle, setLifecycleCommand(), removeLifecycleCommand(), resumeCommand(), cli.Tenant(&cli.Command{
		Use:     "ls [PREFIX]",
		Short:   "List the lifecycle rules",
		Long:    "Lists all rules of the tenant, or those at and below PREFIX.\n\n" + prefixHelp,
		Example: "  tiercel storage lifecycle ls\n  tiercel storage lifecycle ls /cache",
	}, listLifecycle))
}

func listLifecycle(c *cli.Call) (err error) {
	prefix := ""
	if len(c.Args) > 0 {
		if prefix, err = rulePrefix(c.Args[0]); err != nil {
			return err
		}
	}
	list, err := c.Conn.Lifecycle(c.Context(), prefix)
	if err != nil || c.JSON || len(list.Rules) == 0 {
		return c.Result(list, err,
			"The tenant %s has no lifecycle rules under %s; see 'tiercel storage lifecycle set --help'.\n", list.Tenant,
			prefixArgument(cmp.Or(prefix, "/")))
	}
	for row, rule := range cli.Table(c, "TENANT\tPREFIX\tACTIONS", list.Rules) {
		row(list.Tenant, prefixArgument(rule.Prefix), ruleActions(rule))
	}
	return nil
}

func setLifecycleCommand() *cli.Command {
	var flags ruleFlags
	var dryRun bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "set PREFIX",
		Short: "Create or replace the lifecycle rule of a prefix",
		Long: `Replaces the rule of PREFIX with the given actions. The time for old versions, which
'tiercel versioning enable --keep' also sets, stays unless --keep-versions is given. So does
their number, unless --keep-newest-versions is given or the time ends.

The rule also applies to existing files: try it with --dry-run first. The age of a file counts
from when it was stored at its path. Time during which the cluster is stopped does not count.

` + prefixHelp,
		Example: `  tiercel storage lifecycle set /cache --expire-after 24h --evict
  tiercel storage lifecycle set /runs --to-tier 3 --after 30d --dry-run
  tiercel storage lifecycle set /docs --keep-versions 30d --keep-newest-versions 5
  tiercel storage lifecycle set /models --keep-releases 3`,
	}, func(c *cli.Call) error {
		rule, err := flags.read(c, c.Args[0])
		if err != nil {
			return err
		}
		old, _, err := findRule(c, rule.Prefix)
		if err != nil {
			return err
		}
		if err := carryVersions(c, &rule, cmp.Or(old, &api.LifecycleRule{})); err != nil {
			return err
		}
		summary := fmt.Sprintf("%s: %s\n", prefixArgument(rule.Prefix), ruleActions(rule))
		if old != nil && ruleActions(*old) != ruleActions(rule) {
			summary += fmt.Sprintf("previous rule: %s\n", ruleActions(*old))
		}
		if dryRun {
			effect, err := c.Conn.LifecycleEffect(c.Context(), rule)
			return c.Result(effect, err, "%s%s", summary, effectTable(effect))
		}
		rules, err := c.Conn.SetLifecycle(c.Context(), rule)
		return c.Result(rules, err, "%s", summary)
	})
	flags.addTo(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only count the files that would be affected")
	return cmd
}

// carryVersions completes a rule with what the old one says about old versions, so that a missing flag deletes none.
func carryVersions(c *cli.Call, rule, old *api.LifecycleRule) error {
	if !c.Changed("keep-versions") {
		rule.KeepVersionsSeconds = old.KeepVersionsSeconds
	}
	// nil means that the time is inherited, and 0 forever. The number of newest versions to keep is an exception to an
	// expiry, so it needs a time in the same rule.
	switch expires := rule.KeepVersionsSeconds != nil && *rule.KeepVersionsSeconds != 0; {
	case expires && !c.Changed("keep-newest-versions"):
		rule.KeepNewestVersions = old.KeepNewestVersions
	case expires && rule.KeepNewestVersions == nil && old.KeepNewestVersions != nil:
		rule.KeepNewestVersions = new(uint64) // the server keeps the number unless it gets 0
	case !expires && rule.KeepNewestVersions != nil:
		return cli.Usagef("--keep-newest-versions needs a time for the other versions; " +
			"--keep-versions 1s removes them immediately")
	}
	return nil
}

func removeLifecycleCommand() *cli.Command {
	var dryRun bool
	cmd := cli.Tenant(&cli.Command{
		Use:   "rm PREFIX",
		Short: "Remove the lifecycle rule of a prefix",
		Long: `Removes the rule of PREFIX, including its time for old versions. Rules with a shorter prefix
then apply to its files; --dry-run shows their effect.

` + prefixHelp,
		Example: "  tiercel storage lifecycle rm /cache",
	}, func(c *cli.Call) error {
		prefix, err := rulePrefix(c.Args[0])
		if err != nil {
			return err
		}
		old, tenant, err := findRule(c, prefix)
		if err != nil {
			return err
		}
		if old == nil {
			return model.Errorf(model.CodeNotFound, "lifecycle rm",
				"the tenant %s has no rule for %s; see 'tiercel storage lifecycle ls'", tenant, prefixArgument(prefix))
		}
		if dryRun {
			effect, err := c.Conn.RemoveLifecycleEffect(c.Context(), prefix)
			return c.Result(effect, err, "%s", effectTable(effect))
		}
		err = c.Conn.RemoveLifecycle(c.Context(), prefix)
		return c.Result(old, err, "removed the rule of %s: %s\n", prefixArgument(prefix), ruleActions(*old))
	})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only count the files that the remaining rules would affect")
	return cmd
}

// findRule returns the rule with exactly this prefix, or nil.
func findRule(c *cli.Call, prefix string) (rule *api.LifecycleRule, tenant string, err error) {
	list, err := c.Conn.Lifecycle(c.Context(), prefix)
	// The list has the rules at and below the prefix, in order. So an exact match comes first.
	if len(list.Rules) > 0 && list.Rules[0].Prefix == prefix {
		rule = &list.Rules[0]
	}
	return rule, list.Tenant, err
}

// rulePrefix returns the prefix that an argument stands for. prefixArgument is its inverse.
func rulePrefix(arg string) (string, error) {
	if !strings.HasPrefix(arg, "/") {
		return "", cli.Usagef("%q is not a prefix: it must start with /", arg)
	}
	if raw, ok := strings.CutSuffix(arg, "*"); ok {
		return raw, nil
	}
	return strings.TrimSuffix(arg, "/") + "/", nil
}

func prefixArgument(prefix string) string {
	if strings.HasSuffix(prefix, "/") {
		return prefix
	}
	return prefix + "*"
}

// ruleFlags are the actions of 'lifecycle set'.
type ruleFlags struct {
	rule                                             api.LifecycleRule
	expireAfter, moveAfter, keepVersions, abortAfter string
	keepNewest                                       uint64
}

func (f *ruleFlags) addTo(cmd *cli.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.expireAfter, "expire-after", "", "delete a file at this `AGE`: 12h, 30d")
	flags.IntVar(&f.rule.MoveToTier, "to-tier", 0, "move files to this `TIER`")
	flags.StringVar(&f.moveAfter, "after", "", "with --to-tier: move a file at this `AGE` (default: immediately)")
	flags.BoolVar(&f.rule.Evict, "evict", false, "delete the oldest tier 3 files when their disks are short of space")
	flags.StringVar(&f.keepVersions, "keep-versions", "",
		"remove a replaced version after this `TIME`: 30d, forever, or inherit from a shorter prefix")
	flags.Uint64Var(&f.keepNewest, "keep-newest-versions", 0,
		"keep the newest `N` old versions of each file beyond the time of --keep-versions; 0: none")
	flags.BoolVar(&f.rule.RemoveDeleteMarkers, "remove-delete-markers", false,
		"remove a delete marker as soon as it hides no version")
	flags.StringVar(&f.abortAfter, "abort-uploads-after", "", "abort an upload that gets no part for this `TIME`")
	flags.Uint64Var(&f.rule.KeepReleases, "keep-releases", 0,
		"delete all but the newest `N` releases of each directory; current, tagged and kept ones and branch heads stay")
	flags.BoolVar(&f.rule.BuildImages, "build-images", false,
		"compute the digests of each new release, so that its first pull as a container image does not wait")
	cli.CompleteFlag(cmd, "to-tier", "1", "2", "3")
}

func (f *ruleFlags) read(c *cli.Call, arg string) (rule api.LifecycleRule, err error) {
	rule = f.rule
	rule.Prefix, err = rulePrefix(arg)
	given := c.Changed
	age := func(flag, text string) uint64 {
		span, ok := c.ParseAge(text)
		if err == nil && given(flag) && (!ok || span < time.Second) {
			err = cli.Usagef("--%s %q is not a duration of a second or more; write for example 12h or 30d", flag, text)
		}
		return uint64(math.Ceil(span.Seconds()))
	}
	rule.ExpireAfterSeconds = age("expire-after", f.expireAfter)
	rule.MoveAfterSeconds = age("after", f.moveAfter)
	rule.AbortUploadsAfterSeconds = age("abort-uploads-after", f.abortAfter)
	if f.keepNewest != 0 {
		rule.KeepNewestVersions = &f.keepNewest
	}
	if f.keepVersions == "forever" {
		rule.KeepVersionsSeconds = new(uint64(0))
	} else if given("keep-versions") && f.keepVersions != "inherit" {
		rule.KeepVersionsSeconds = new(age("keep-versions", f.keepVersions))
	}
	switch {
	case err != nil:
	case given("to-tier") && (rule.MoveToTier < 1 || rule.MoveToTier > 3):
		err = cli.Usagef("--to-tier %d is not 1, 2 or 3", rule.MoveToTier)
	case given("keep-releases") && (rule.KeepReleases < 1 || rule.KeepReleases > model.MaxKeptReleases):
		err = cli.Usagef("--keep-releases %d must be from 1 to %d", rule.KeepReleases, model.MaxKeptReleases)
	case f.keepNewest > model.MaxKeptVersions:
		err = cli.Usagef("--keep-newest-versions %d must be at most %d", f.keepNewest, model.MaxKeptVersions)
	case given("after") && !given("to-tier"):
		err = cli.Usagef("--after needs --to-tier; to delete files by age, use --expire-after")
	// --keep-newest-versions 0 leaves the rule empty here, but is an action: carryVersions then drops the old number.
	case rule == api.LifecycleRule{Prefix: rule.Prefix} && !given("keep-newest-versions"):
		err = cli.Usagef("give an action, such as --expire-after, --to-tier or --evict; " +
			"'tiercel storage lifecycle rm' removes a rule")
	}
	return rule, err
}

// ruleActions describes a rule: "expire after 1d, evict".
func ruleActions(r api.LifecycleRule) string {
	var actions []string
	add := func(set bool, action string) {
		if set {
			actions = append(actions, action)
		}
	}
	add(r.ExpireAfterSeconds != 0, "expire after "+spanText(r.ExpireAfterSeconds))
	move := fmt.Sprintf("move to tier %d", r.MoveToTier)
	add(r.MoveToTier != 0 && r.MoveAfterSeconds == 0, move+" immediately")
	add(r.MoveToTier != 0 && r.MoveAfterSeconds != 0, move+" after "+spanText(r.MoveAfterSeconds))
	add(r.Evict, "evict")
	if keep := r.KeepVersionsSeconds; keep != nil {
		add(true, "keep versions "+spanText(*keep))
	}
	if n := r.KeepNewestVersions; n != nil {
		add(*n != 0, "always keep "+cli.Count(*n, "old version"))
	}
	add(r.RemoveDeleteMarkers, "remove delete markers")
	add(r.AbortUploadsAfterSeconds != 0, "abort uploads after "+spanText(r.AbortUploadsAfterSeconds))
	add(r.KeepReleases != 0, "keep "+cli.Count(r.KeepReleases, "release"))
	add(r.BuildImages, "build images")
	return cmp.Or(strings.Join(actions, ", "), "none (disabled through S3)")
}

// spanText formats seconds as cli.ParseSpan reads them, in the largest unit that is exact. 0 is "forever".
func spanText(seconds uint64) string {
	switch span := time.Duration(seconds) * time.Second; {
	case span == 0:
		return "forever"
	case span%cli.Day == 0:
		return fmt.Sprintf("%dd", span/cli.Day)
	case span%time.Hour == 0:
		return fmt.Sprintf("%dh", span/time.Hour)
	case span%time.Minute == 0:
		return fmt.Sprintf("%dm", span/time.Minute)
	default:
		return span.String()
	}
}

func effectTable(e api.LifecycleEffect) string {
	var b strings.Builder
	row := func(name, noun string, n api.FileCount) {
		cli.RowPrinter(&b, 12)(name, "%s, %s", cli.Count(n.Files, noun), cli.Bytes(n.Bytes))
	}
	row("covered", "file", api.FileCount{Files: e.Files, Bytes: e.Bytes})
	row("expire now", "file", e.Expired)
	row("move now", "file", e.Moved)
	row("evictable", "file", e.Evictable)
	row("remove now", "old version", e.Versions)
	return b.String() + "Dry run: nothing was changed.\n"
}

func resumeCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "resume",
		Short: "Let the rules act on restored data",
		Long: `'tiercel backup restore' pauses the lifecycle rules wherever it writes, and 'tiercel status' warns
of that. This ends the pauses of all tenants. Review the rules first: the ages of restored files
count from the restore, but --keep-releases and --evict act immediately.`,
		Example: "  tiercel storage lifecycle resume",
	}, func(c *cli.Call) error {
		ended, err := repository.ResumeRules(c.Context(), c.Conn)
		return c.Result(map[string]uint64{"resumed": ended}, err, "ended %s\n", cli.Count(ended, "pause"))
	})
}
