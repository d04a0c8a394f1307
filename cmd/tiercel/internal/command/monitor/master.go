package monitor

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

func masterCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "master",
		Short: "Show the master and the candidates to succeed it",
		Long: `Shows the node that leads the cluster, since when, and the candidates to succeed it, ranked
by health, licence, disk and free space.`,
		Example: "  tiercel cluster master\n  tiercel cluster master promote store-2",
	}, func(c *cli.Call) error {
		m, err := c.Conn.Master(c.KeepRaw())
		return c.ShowRaw(err, func() {
			fmt.Fprintf(c, "master     %s at %s, epoch %s since %s\n",
				cmp.Or(m.WorkerName, m.WorkerID), m.Address, m.Epoch, cmp.Or(cli.Text(m.Since), "unknown"))
			if m.Promoted {
				fmt.Fprintln(c, "promoted   by an operator: it stays master, though others are better, "+
					"until it fails or another is promoted")
			}
			for row, k := range cli.Table(c, "RANK\tCANDIDATE\tSCORE\tINELIGIBLE BECAUSE", m.Candidates) {
				row(k.Rank, cmp.Or(k.WorkerName, k.WorkerID), fmt.Sprintf("%.2f", k.Score),
					strings.TrimSpace(k.Refusal))
			}
		})
	}, promoteCommand())
}

func promoteCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "promote WORKER",
		Short: "Transfer leadership to a worker",
		Long: `Transfers leadership to a voter whose log has caught up, or reports why it cannot.
In-flight writes wait for the new master and then continue. 'tiercel cluster master' lists the
candidates.

The worker stays master even if others rank higher, until it is unhealthy, its disk is slow
or less than 5 % free, or another worker is promoted. To let the best worker lead again,
promote the candidate of rank 0.`,
		Example: "  tiercel cluster master promote store-2",
	}, func(c *cli.Call) error {
		p, err := c.Conn.Promote(c.KeepRaw(), c.Args[0])
		if err != nil {
			return err
		}
		name := cmp.Or(p.WorkerName, p.WorkerID)
		said := name + " is already the master"
		// Promote can return before the worker leads, so the command waits for the handover.
		if !p.Already {
			m, err := awaitMaster(c.Context(), c.Conn, p.WorkerID, name)
			if err != nil {
				return err
			}
			said = fmt.Sprintf("%s leads, epoch %s since %s", name, m.Epoch, cmp.Or(cli.Text(m.Since), "unknown"))
		}
		return c.Result(c.Raw, nil, "%s\n", said)
	})
}

// awaitMaster waits until the worker id is master. During the handover no master answers.
func awaitMaster(ctx context.Context, conn *tiercel.Client, id, name string) (m api.Master, err error) {
	const timeout, pause = 15 * time.Second, 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for err == nil {
		// Errors of this request are ignored. Only the end of ctx, which Sleep reports, ends the loop.
		if m, err := conn.Master(ctx); err == nil && m.WorkerID == id {
			return m, nil
		}
		err = cli.Sleep(ctx, pause)
	}
	return m, model.Errorf(model.CodeUnavailable, "promote "+name,
		"the worker did not take over leadership within %s; 'tiercel cluster master' shows the current master", timeout)
}
