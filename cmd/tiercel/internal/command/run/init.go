package run

import (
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
		Example: "  tiercel cluster init\n" +
			"  tiercel cluster init --wait --server https://node-1.example:8880 --tls-ca ca.crt",
	}, func(c *cli.Call) error {
		f, err := initCluster(c, wait)
		return c.ShowRaw(err, func() {
			outcome := "bootstrapped cluster " + f.ClusterID
			detail := "all nodes of --join have joined it"
			if f.Already {
				outcome = "cluster " + f.ClusterID + " exists already"
				detail = "nothing was changed"
			}
			if len(f.NotJoined) > 0 {
				detail = "not joined yet: " + strings.Join(f.NotJoined, ", ") + " (their logs say why)"
			}
			fmt.Fprintf(c, "%s; %s\n", outcome, detail)
		})
	})
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all nodes are running, without a timeout")
	return cmd
}

// initCluster calls Init. With wait it repeats the call while nodes cannot be reached, and prints each new reason.
func initCluster(c *cli.Call, wait bool) (api.InitResult, error) {
	for last := ""; ; {
		f, err := c.Conn.Init(c.KeepRaw())
		if code := model.CodeOf(err); !wait || (code != model.CodeUnavailable && code != model.CodeDeadlineExceeded) {
			return f, err
		}
		if reason := tiercel.Message(err); reason != last && !c.Quiet {
			last = reason
			c.Note("waiting: " + reason)
		}
		if cli.Sleep(c.Context(), time.Second) != nil {
			return f, err
		}
	}
}
