package manage

import (
	"cmp"
	"fmt"
	"strings"

	"tiercel/cmd/tiercel/internal/cli"
)

func upgradeCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "upgrade",
		Short: "Show or finalize a rolling upgrade",
		Long: `Shows the cluster version, and the program of each node.

To upgrade, restart one node at a time with the new program. The cluster keeps its version,
and each node can go back to the previous program, until you run 'tiercel upgrade finalize'.`,
		Example: "  tiercel upgrade\n  tiercel upgrade finalize",
	}, showUpgrade, finalizeCommand())
}

type nodeProgram struct {
	Worker  string `json:"worker"`
	State   string `json:"state"`
	Program string `json:"program"`
}

func showUpgrade(c *cli.Call) error {
	status, err := c.Conn.Status(c.Context())
	if err != nil {
		return err
	}
	list, err := c.Conn.Workers(c.Context())
	var nodes []nodeProgram
	for _, w := range list.Workers {
		if w.State != "left" {
			nodes = append(nodes, nodeProgram{cmp.Or(w.Name, w.WorkerID), w.State, w.Version})
		}
	}
	return c.Show(map[string]any{"cluster_version": status.ClusterVersion, "nodes": nodes}, err, func() {
		fmt.Fprintf(c, "cluster version %d\n\n", status.ClusterVersion)
		for row, n := range cli.Table(c, "WORKER\tSTATE\tPROGRAM", nodes) {
			row(n.Worker, n.State, n.Program)
		}
		for _, w := range status.Warnings {
			if strings.HasPrefix(w.Code, "upgrade_") {
				fmt.Fprintf(c, "\n%s\n", w.Text)
			}
		}
	})
}

func finalizeCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "finalize",
		Short: "Enable the features of the new program, and rule out a downgrade",
		Long: `Raises the cluster version to that of the new program. This cannot be undone: afterwards,
the previous program rejects the data directories. Take a backup first.

It fails if a node still has the previous program. A node that is down counts with the
program that it ran last; remove it with 'tiercel workers rm' if it will not return.`,
		Example: "  tiercel upgrade finalize",
	}, func(c *cli.Call) error {
		result, err := c.Conn.FinalizeUpgrade(c.Context())
		if result.Already {
			return c.Result(result, err, "the cluster already has version %d; nothing was changed\n",
				result.ClusterVersion)
		}
		return c.Result(result, err, "the upgrade is finalized: the cluster has version %d\n", result.ClusterVersion)
	})
}
