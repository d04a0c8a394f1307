package monitor

import (
	"fmt"
	"io"
	"strings"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func whatIfCommand() *cli.Command {
	var lose []string
	cmd := cli.Client(&cli.Command{
		Use:   "what-if",
		Short: "Show the effect of losing disks, hosts, racks or datacenters",
		Long: `Shows whether writes would continue, which files would be unreadable, and how much would
have to be repaired. It changes nothing. Parts that are down or in maintenance count as lost.

Name each part as dc:NAME, rack:NAME, rack:DC/NAME, host:NAME, disk:ID or disk:WORKER:PATH.

Exit status: 0 if writes would continue and all files of tiers 1 and 2 would be readable.
Otherwise 1, also if a name is unknown or the cluster does not answer.`,
		Example: "  tiercel inspect what-if --lose rack:a\n" +
			"  tiercel inspect what-if --lose host:store-2 --lose disk:store-3:/mnt/d1",
	}, func(c *cli.Call) error {
		if len(lose) == 0 {
			return cli.Usagef("give --lose, such as --lose host:store-2")
		}
		answer, err := c.Conn.WhatIf(c.KeepRaw(), lose...)
		if err != nil {
			return err // ShowRaw would accept a response that cannot be decoded
		}
		harm := harmOf(answer)
		if err := c.ShowRaw(nil, func() { printWhatIf(c, answer, harm) }); err != nil || harm == "" {
			return err
		}
		// The report is printed already. This error only sets the exit status, and the code for JSON output.
		return cli.Reported(model.CodeUnavailable, "%s", harm)
	})
	cmd.Flags().StringArrayVar(&lose, "lose", nil, "assume the loss of this `KIND:NAME`; may be repeated")
	return cmd
}

// harmOf returns why a loss is not safe, or "" if it is.
func harmOf(a api.WhatIf) string {
	var harms []string
	if !a.Writable {
		harms = append(harms, "writes would stop")
	}
	// Tier 3 holds files that can be rebuilt, so their loss does not count as harm.
	for _, tier := range []string{"1", "2"} {
		if e, known := a.ByTier[tier]; !known {
			harms = append(harms, "the effect on tier "+tier+" is unknown")
		} else if e.UnreadableFiles > 0 || e.UnreadableBytes > 0 {
			harms = append(harms, "files of tier "+tier+" would be unreadable")
		}
	}
	return strings.Join(harms, "; ")
}

func printWhatIf(out io.Writer, a api.WhatIf, harm string) {
	if harm == "" {
		fmt.Fprint(out, "Safe: writes would continue, and all files of tiers 1 and 2 would be readable.\n\n")
	} else {
		fmt.Fprintf(out, "Not safe: %s.\n\n", harm)
	}
	for row, tier := range cli.Table(out, "TIER\tWRITES\tUNREADABLE\tREPAIR", []string{"1", "2", "3"}) {
		e := a.ByTier[tier]
		writes := "stop"
		unreadable := "none"
		repair := "none"
		if e.Writable {
			writes = "continue"
		}
		if e.UnreadableFiles > 0 || e.UnreadableBytes > 0 {
			unreadable = cli.Count(e.UnreadableFiles, "file") + ", " + cli.Bytes(e.UnreadableBytes)
		}
		if e.RepairBytes > 0 && e.RepairFits {
			repair = cli.Bytes(e.RepairBytes) + ", about " + cli.Seconds(max(1, e.RepairSeconds))
		} else if e.RepairBytes > 0 {
			repair = cli.Bytes(e.RepairBytes) + ", does not fit"
		}
		row(tier, writes, unreadable, repair)
	}
	if a.Partial {
		fmt.Fprintln(out, "note: further unreadable files were not counted")
	}
	for _, reason := range a.Reasons {
		fmt.Fprintln(out, "note: "+reason)
	}
	if len(a.SamplePaths) > 0 {
		for row, path := range cli.Table(out, "\nUnreadable files include:", a.SamplePaths) {
			row("  " + path)
		}
	}
}

// survivalText says in one sentence what tier 1 and the log survive.
func survivalText(s api.Survival) string {
	// The fields count the further losses that are survived. A negative one means that too much is lost already.
	if s.Hosts < 0 {
		return "some files of tier 1 are unavailable now"
	}
	var survived, fatal []string
	// The order is that of durability.Level, so fatal[0] is the smallest loss that is not survived.
	for i, n := range []int{s.Disks, s.Hosts, s.Racks, s.Datacenters} {
		if level := durability.Level(i).String(); n > 0 {
			survived = append(survived, cli.Count(n, level))
		} else {
			fatal = append(fatal, level)
		}
	}
	if len(survived) == 0 {
		return "tier 1 or the log may not survive the loss of a single disk or host"
	}
	text := "tier 1 and the log survive the loss of any " + cli.List(survived, "or")
	if len(fatal) > 0 {
		text += ", but not of a " + fatal[0]
	}
	return text
}
