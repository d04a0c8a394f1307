package main

import (
	"cmp"
	"fmt"

	"tiercel/cmd/tiercel/internal/config"
	"tiercel/httpapi/api"
)

func (a *app) replicationCommand() *command {
	cmd := a.clientCommand(&command{
		Use:   "replication",
		Short: "Show missing copies and replication lag by tier",
		Long: `Shows, by tier, the volumes by state, the bytes of copies that are missing (debt), for how
long, and how far followers are behind. An open volume takes writes; a sealed one does not.
A retiring volume is being emptied by compaction. A degraded volume has fewer intact copies
than its tier needs, and a job adds them. A stranded volume has no reachable intact copy,
but one may come back. A lost volume is partly missing permanently, or damaged in every
copy. 'tiercel replication files' lists the files concerned.`,
		Example: "  tiercel replication\n  tiercel replication --output json | jq '.tiers[].debt_bytes'",
		Args:    wantArgs(0, 0, ""),
	}, func(c *command, r *remote, _ []string) error {
		s, err := r.conn.Replication(r.keepRaw(c))
		if err != nil || r.output == "json" {
			return a.orJSON(r, err)
		}
		return a.printReplication(&s)
	})
	cmd.AddCommand(a.affectedCommand(), a.dropCommand())
	return cmd
}

func (a *app) printReplication(s *api.Replication) error {
	t := newTable(a.stdout, "TIER\tNAME\tOPEN\tSEALED\tRETIRING\tDEGRADED\tSTRANDED\tLOST\tDEBT\tOLDEST")
	for _, i := range s.Tiers {
		oldest, v := "-", i.Volumes
		if i.DebtBytes > 0 {
			oldest = seconds(i.OldestDebtSeconds)
		}
		fmt.Fprintf(t, "%d\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t%s\t%s\n", i.Tier, i.Name, v.Open, v.Sealed, v.Retiring,
			v.Degraded, v.Stranded, v.Lost, config.FormatBytes(i.DebtBytes), oldest)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, i := range s.Tiers {
		for _, f := range i.Followers {
			if f.LagBytes > 0 {
				fmt.Fprintf(a.stdout,
					"tier %d: %s is %s behind, by %d ms\n",
					i.Tier, cmp.Or(f.WorkerName, f.WorkerID), config.FormatBytes(f.LagBytes), f.LagMs)
			}
		}
	}
	_, err := fmt.Fprintf(a.stdout, "%s under way or wanted\n", counted(int(s.PendingOperations), "operation"))
	return err
}
