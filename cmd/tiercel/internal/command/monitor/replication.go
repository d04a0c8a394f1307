package monitor

import (
	"cmp"
	"fmt"

	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func replicationCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "replication",
		Short: "Show missing copies and replication lag by tier",
		Long: `Shows, by tier, the volumes by state, the bytes of copies that are missing (debt), for how
long, and how far followers are behind. An open volume takes writes; a sealed one does not.
A retiring volume is being emptied by compaction. A degraded volume has fewer intact copies
than its tier needs, and a job adds them. A stranded volume has no reachable intact copy,
but one may come back. A lost volume is partly missing permanently, or damaged in every
copy. 'tiercel replication files' lists the files concerned.`,
		Example: "  tiercel replication\n  tiercel replication --output json | jq '.tiers[].debt_bytes'",
	}, func(c *cli.Call) error {
		s, err := c.Conn.Replication(c.KeepRaw())
		if err != nil || c.JSON {
			return c.OrJSON(err)
		}
		return printReplication(c, &s)
	}, affectedCommand(), dropCommand())
}

func printReplication(c *cli.Call, s *api.Replication) error {
	t := cli.NewTable(c, "TIER\tNAME\tOPEN\tSEALED\tRETIRING\tDEGRADED\tSTRANDED\tLOST\tDEBT\tOLDEST")
	for _, i := range s.Tiers {
		oldest, v := "-", i.Volumes
		if i.DebtBytes > 0 {
			oldest = cli.Seconds(i.OldestDebtSeconds)
		}
		fmt.Fprintf(t, "%d\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t%s\t%s\n", i.Tier, i.Name, v.Open, v.Sealed, v.Retiring,
			v.Degraded, v.Stranded, v.Lost, cli.Bytes(i.DebtBytes), oldest)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, i := range s.Tiers {
		for _, f := range i.Followers {
			if f.LagBytes > 0 {
				fmt.Fprintf(c,
					"tier %d: %s is %s behind, by %d ms\n",
					i.Tier, cmp.Or(f.WorkerName, f.WorkerID), cli.Bytes(f.LagBytes), f.LagMs)
			}
		}
	}
	_, err := fmt.Fprintf(c, "%s under way or wanted\n", cli.Count(s.PendingOperations, "operation"))
	return err
}
