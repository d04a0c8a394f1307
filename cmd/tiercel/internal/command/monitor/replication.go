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
copy. 'tiercel cluster replication files' lists the files concerned.`,
		Example: "  tiercel cluster replication\n" +
			"  tiercel cluster replication --output json | jq '.tiers[].debt_bytes'",
	}, func(c *cli.Call) error {
		s, err := c.Conn.Replication(c.KeepRaw())
		return c.ShowRaw(err, func() { printReplication(c, &s) })
	}, affectedCommand(), dropCommand())
}

func printReplication(c *cli.Call, s *api.Replication) {
	const header = "TIER\tNAME\tOPEN\tSEALED\tRETIRING\tDEGRADED\tSTRANDED\tLOST\tDEBT\tOLDEST"
	for row, i := range cli.Table(c, header, s.Tiers) {
		oldest := "-"
		v := i.Volumes
		if i.DebtBytes > 0 {
			oldest = cli.Seconds(i.OldestDebtSeconds)
		}
		row(i.Tier, i.Name, v.Open, v.Sealed, v.Retiring,
			v.Degraded, v.Stranded, v.Lost, cli.Bytes(i.DebtBytes), oldest)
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
	fmt.Fprintf(c, "%s in progress or pending\n", cli.Count(s.PendingOperations, "operation"))
}
