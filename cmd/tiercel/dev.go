package main

import (
	"fmt"
	"os"
	"time"

	"tiercel/cmd/tiercel/internal/dev"
)

func (a *app) devCommand() *command {
	opt, level, file := dev.Options{}, "", ""
	var sites int
	cmd := &command{
		Use:   "dev",
		Short: "Run a cluster of real processes on this machine",
		Long: `Starts --nodes server processes on loopback, with mixed disk types and racks,
separate host labels and short heartbeats. It prints their ready lines and usage
hints, and stops all nodes when it exits. Running it with the same --data-dir
restarts the same cluster. Each start issues a new development licence of
--license-level.

The nodes are named node-1, node-2 and so on. node-1 listens on the default ports if they
are free, so other commands find the cluster without --server. 'tiercel dev stop', 'kill'
and 'start' act on one node, from another terminal.

With --tls the nodes require TLS and tokens. The files are created in --data-dir and reused:
certs/ has the authority and the certificates, admin.token your admin token, and tokens.yaml
the hashes of all tokens. 'tiercel token create --file DIR/tokens.yaml' adds tokens and
'tiercel token revoke --file' removes them; the nodes reload the file within seconds.

With --sites 2 it starts two clusters of --nodes each, and links all files of the default
tenant from the first to the second (see 'tiercel link --help').`,
		Example: "  tiercel dev --nodes 5\n  tiercel dev --nodes 3 --data-dir /tmp/three --heartbeat-interval 1s\n" +
			"  tiercel dev --nodes 2 --license-level standard\n  tiercel dev --tls\n  tiercel dev --sites 2 --nodes 3",
		Args: wantArgs(0, 0, ""),
		RunE: func(c *command, _ []string) error {
			switch {
			case opt.Nodes < 1 || opt.Nodes > dev.MaxNodes:
				return usagef("--nodes is %d; it must be 1 to %d", opt.Nodes, dev.MaxNodes)
			case sites != 1 && sites != 2:
				return usagef("--sites is %d; it must be 1 or 2", sites)
			case opt.Heartbeat < 50*time.Millisecond || opt.MasterInterval < 50*time.Millisecond:
				return usagef("the intervals must be at least 50ms")
			}
			binary, err := os.Executable()
			if err != nil {
				return err
			}
			if opt.License, err = developmentText(level, file); err != nil {
				return err
			}
			opt.Binary, opt.Out = binary, a.stdout
			if sites == 2 {
				return dev.RunSites(c.Context(), opt)
			}
			return dev.Run(c.Context(), opt)
		},
	}
	flags := cmd.Flags()
	flags.IntVar(&opt.Nodes, "nodes", 3, "number of nodes")
	flags.IntVar(&sites, "sites", 1, "number of clusters: 1, or 2 that are linked")
	flags.StringVar(&opt.Dir, "data-dir", "./tiercel-dev", "`DIR` for data and logs")
	flags.BoolVar(&opt.TLS, "tls", false, "with an authority and certificates (certs/), and tokens (tokens.yaml, "+
		"the admin's in admin.token), made in --data-dir")
	flags.DurationVar(&opt.Heartbeat, "heartbeat-interval", 500*time.Millisecond, "worker heartbeat interval")
	flags.DurationVar(&opt.MasterInterval, "master-heartbeat-interval", 500*time.Millisecond,
		"voter heartbeat interval")
	flags.StringVar(&level, "license-level", "enterprise",
		"`LEVEL` of the development licence: free, standard, professional or enterprise")
	flags.StringVar(&file, "license", "", "`FILE` with a licence to run under instead")
	cmd.AddCommand(a.devNodeCommand("stop", "Shut down one node of a running 'tiercel dev'"),
		a.devNodeCommand("kill", "Crash one node of a running 'tiercel dev'"),
		a.devNodeCommand("start", "Start a node of a running 'tiercel dev' again"))
	return cmd
}

func (a *app) devNodeCommand(action, short string) *command {
	cmd := &command{
		Use:     action + " NODE",
		Short:   short,
		Long:    short + ". The node keeps its data.\nWith --sites 2, --data-dir is DIR/site-1 or DIR/site-2.",
		Example: "  tiercel dev " + action + " node-2",
		Args:    wantArgs(1, 1, "one NODE"),
	}
	dir := cmd.Flags().String("data-dir", "./tiercel-dev", "`DIR` of the running cluster")
	cmd.RunE = func(c *command, args []string) error {
		result, err := dev.Control(c.Context(), *dir, action, args[0])
		if err == nil {
			_, err = fmt.Fprintln(a.stdout, result)
		}
		return err
	}
	return cmd
}
