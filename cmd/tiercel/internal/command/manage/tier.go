package manage

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func tierCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "tier",
		Short: "Show the tiers and change them",
		Long: `Shows the three tiers: how many copies each keeps, when a write counts as stored, on which
disks, and which paths belong to it. 'tiercel storage tier set' changes one, and says what happens
to existing copies.`,
		Example: "  tiercel storage tier\n  tiercel storage tier move 2 /models/old.bin\n" +
			"  tiercel storage tier set 3 --copies 2 --prefix /tmp/ --prefix /cache/",
	}, showTiers, showTierCommand(), setTierCommand(), moveTierCommand())
}

func showTierCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "show [TIER]",
		Short: "Show the tiers, or one",
		Long: `Shows the tiers as they are now, defaults filled in, or only TIER: 1 (critical),
2 (important) or 3 (rebuildable).`,
		Example: "  tiercel storage tier show\n  tiercel storage tier show 1 --output json",
	}, showTiers)
}

func tierArgument(text string) (int, error) {
	tier, ok := model.ParseTier(text)
	if !ok {
		return 0, cli.Usagef("TIER %q is not 1 (critical), 2 (important) or 3 (rebuildable)", text)
	}
	return int(tier), nil
}

// showTiers prints all tiers, or only one.
func showTiers(c *cli.Call) error {
	// Without an argument this fails, and only is 0, which selects all tiers.
	only, err := tierArgument(c.Arg())
	if err != nil && len(c.Args) > 0 {
		return err
	}
	list, err := c.Conn.Tiers(c.KeepRaw())
	shown := slices.DeleteFunc(list.Tiers, func(t api.TierInfo) bool { return only != 0 && t.ID != only })
	// The raw response has all tiers, so the JSON of a single one is built from the decoded value.
	if only != 0 && len(shown) == 1 {
		return c.Show(shown[0], err, func() { printTiers(c, shown) })
	}
	return c.ShowRaw(err, func() { printTiers(c, shown) })
}

func printTiers(out io.Writer, tiers []api.TierInfo) {
	for row, i := range cli.Table(out, "TIER\tNAME\tCOPIES\tLEAST\tREPLICATION\tCONSISTENCY\tDISK\tPATHS", tiers) {
		paths := i.Prefixes
		for _, s := range i.Suffixes {
			paths = append(paths, "*"+s)
		}
		row(i.ID, i.Name, i.Copies, i.MinCopies, i.Replication,
			i.Consistency, i.DiskPreference, strings.Join(paths, " "))
	}
}

// tierFlagNames are the flags of the API's fields.
var tierFlagNames = []struct{ field, flag string }{
	{"copies", "--copies"}, {"min_copies", "--min-copies"}, {"disk_preference", "--disk"}, {"prefixes", "--prefix"},
	{"suffixes", "--suffix"},
}

// tierFlags are the fields of a tier that can be set.
type tierFlags struct {
	copies, minCopies, disk string
	prefixes, suffixes      []string
	yes                     bool
}

func setTierCommand() *cli.Command {
	var f tierFlags
	cmd := cli.Client(&cli.Command{
		Use:   "set TIER",
		Short: "Change a tier",
		Long: `Changes the fields that are given, and leaves the rest; the value default resets copies,
min-copies or disk. Prefixes and suffixes replace the existing list, and an empty value
clears it. A pattern that belongs to another tier must be removed there first.

Nodes apply the change to new files within seconds. Existing files stay in the tier. If the
number of copies changes, a job adds or removes copies.`,
		Example: `  tiercel storage tier set 1 --copies 3 --min-copies 2
  tiercel storage tier set 2 --copies default --disk ssd
  tiercel storage tier set 3 --prefix /tmp/ --prefix /cache/`,
	}, func(c *cli.Call) error {
		tier, err := tierArgument(c.Args[0])
		if err != nil {
			return err
		}
		fields, err := f.fields(c)
		if err != nil {
			return err
		}
		if fields["copies"] == uint64(1) && tier == int(model.TierCritical) && !f.yes {
			return cli.Usagef("--copies 1 deletes all but one copy of every critical file, so that one failed disk " +
				"loses data; repeat with --yes to do that")
		}
		t, err := c.Conn.SetTier(c.KeepRaw(), tier, fields)
		if model.CodeOf(err) == model.CodeInvalidArgument {
			return cli.Usage(byFlags(err, tierFlagNames))
		}
		return c.ShowRaw(err, func() {
			printTiers(c, []api.TierInfo{t})
			switch {
			case t.JobID == nil && f.copies != "":
				fmt.Fprintln(c,
					"open volumes are re-replicated when they are sealed; 'tiercel jobs' then shows the job")
			case t.JobID != nil:
				fmt.Fprintf(c,
					"job %s adjusts the number of copies; 'tiercel jobs %[1]s --watch' shows its progress\n", *t.JobID)
			}
			cli.PrintWarnings(c, t.Warnings)
		})
	})
	flags := cmd.Flags()
	flags.StringVar(&f.copies, "copies", "", "`N` copies of each file, 1 to 16, or default")
	flags.BoolVar(&f.yes, "yes", false, "confirm one copy for tier 1")
	flags.StringVar(&f.minCopies, "min-copies", "", "refuse writes with fewer than `N` copies, or default")
	flags.StringVar(&f.disk, "disk", "", "`TYPE` of disk that is preferred: nvme, ssd, hdd, any, or default")
	flags.StringArrayVar(&f.prefixes, "prefix", nil, "`PREFIX` of paths that belong to the tier; may be repeated")
	flags.StringArrayVar(&f.suffixes, "suffix", nil,
		"`SUFFIX` of file names that belong to the tier, such as .emm; may be repeated")
	return cmd
}

// fields returns the change that the given flags describe.
func (f *tierFlags) fields(c *cli.Call) (api.TierChange, error) {
	fields := api.TierChange{}
	for _, number := range []struct{ flag, key, text string }{
		{"copies", "copies", f.copies}, {"min-copies", "min_copies", f.minCopies},
	} {
		if !c.Changed(number.flag) {
			continue
		}
		n, err := strconv.ParseUint(number.text, 10, 32)
		switch {
		case number.text == "default":
			// It is sent as null, which resets the field to its default.
			fields[number.key] = nil
		case err != nil:
			return nil, cli.Usagef("--%s %q is neither a number nor the word default", number.flag, number.text)
		default:
			fields[number.key] = n
		}
	}
	if c.Changed("disk") {
		fields["disk_preference"] = any(f.disk)
		if f.disk == "default" {
			fields["disk_preference"] = nil
		}
	}
	for _, list := range []struct {
		flag, key string
		values    []string
	}{{"prefix", "prefixes", f.prefixes}, {"suffix", "suffixes", f.suffixes}} {
		if slices.Contains(list.values, "default") {
			return nil, cli.Usagef("--%s has no default: list all values for the tier", list.flag)
		}
		if c.Changed(list.flag) {
			fields[list.key] = list.values
		}
		if len(list.values) == 1 && list.values[0] == "" { // --prefix "": none
			fields[list.key] = []string{}
		}
	}
	if len(fields) == 0 {
		return nil, cli.Usagef("nothing to change: give --copies, --min-copies, --disk, --prefix or --suffix")
	}
	return fields, nil
}

// byFlags rewrites an API validation error so that it names flags instead of JSON fields.
func byFlags(err error, names []struct{ field, flag string }) error {
	var coded *model.Error
	if !errors.As(err, &coded) {
		return err
	}
	var problems []string
	for _, n := range names {
		if text := coded.Details[n.field]; text != "" {
			problems = append(problems, n.flag+": "+text)
		}
	}
	if len(problems) == 0 || len(problems) < len(coded.Details) { // not all have a flag
		return errors.New(tiercel.Message(err))
	}
	return joinProblems(problems)
}
