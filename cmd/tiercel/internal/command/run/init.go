package run

import (
	"context"
	"fmt"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func initCommand() *cli.Command {
	var wait bool
	cmd := cli.Client(&cli.Command{
		Use:   "init",
		Short: "Bootstrap a cluster of nodes that all have the same --join list",
		Long: `Nodes that all start with the same --join list, themselves included, wait for this
command. Send it to any of them. It bootstraps the cluster if every listed node responds,
none belongs to a cluster, and their --license allows that many nodes.

It is safe to repeat: if a node of the list belongs to a cluster, nothing changes and the
exit status is 0. It fails if they belong to different clusters.
A node that starts without --join needs no init.`,
		Example: "  tiercel init\n  tiercel init --wait --server https://node-1.example:8880 --tls-ca ca.crt",
	}, func(c *cli.Call) error {
		f, err := initCluster(c, c.KeepRaw(), c.Conn, wait, c.Quiet)
		switch {
		case err != nil || c.JSON:
			return c.OrJSON(err)
		case f.Already && len(f.NotJoined) > 0:
			fmt.Fprintf(c, "cluster %s exists already; not joined yet: %s (their logs say why)\n",
				f.ClusterID, strings.Join(f.NotJoined, ", "))
		case f.Already:
			fmt.Fprintf(c, "cluster %s exists already; nothing was changed\n", f.ClusterID)
		case len(f.NotJoined) > 0:
			fmt.Fprintf(c, "founded cluster %s; not joined yet: %s (their logs say why)\n",
				f.ClusterID, strings.Join(f.NotJoined, ", "))
		default:
			fmt.Fprintf(c, "founded cluster %s; all nodes of --join have joined it\n", f.ClusterID)
		}
		return nil
	})
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all nodes are running, without a timeout")
	return cmd
}

// initCluster calls Init. With wait it repeats the call while nodes cannot be reached, and prints each new reason.
func initCluster(c *cli.Call, ctx context.Context, conn *tiercel.Client, wait, quiet bool) (api.Founding, error) {
	for last := ""; ; {
		f, err := conn.Init(ctx)
		if code := model.CodeOf(err); !wait || code != model.CodeUnavailable && code != model.CodeDeadlineExceeded {
			return f, err
		}
		if reason := tiercel.Message(err); reason != last && !quiet {
			last = reason
			c.Note("waiting: " + reason)
		}
		select {
		case <-ctx.Done():
			return f, err
		case <-time.After(time.Second):
		}
	}
}
