package run

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/cmd/tiercel/internal/dev"
	"tiercel/internal/version"
)

func devCommand() *cli.Command {
	opt := dev.Options{}
	level := ""
	file := ""
	var sites int
	cmd := cli.Plain(&cli.Command{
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

With --disks each node has that many directories as disks, numbered from 1.
'tiercel dev fail-disk' and 'replace-disk' act on one of them.

With --tls the nodes require TLS and tokens. The files are created in --data-dir and reused:
certs/ has the authority and the certificates, admin.token your admin token, and tokens.yaml
the hashes of all tokens. 'tiercel security token-file create --file DIR/tokens.yaml' adds tokens and
'tiercel security token-file revoke --file' removes them; the nodes reload the file within seconds.

With --sites 2 it starts two clusters of --nodes each, and links all files of the default
tenant from the first to the second (see 'tiercel link --help').`,
		Example: "  tiercel dev --disks 4\n  tiercel dev --nodes 5 --data-dir /tmp/five --heartbeat-interval 1s\n" +
			"  tiercel dev --nodes 2 --license-level standard\n  tiercel dev --tls\n  tiercel dev --sites 2 --nodes 3",
	}, func(c *cli.Call) error {
		switch {
		case opt.Nodes < 1 || opt.Nodes > dev.MaxNodes:
			return cli.Usagef("--nodes is %d; it must be 1 to %d", opt.Nodes, dev.MaxNodes)
		case opt.Disks < 0 || opt.Disks > dev.MaxDisks:
			return cli.Usagef("--disks is %d; it must be 0 to %d", opt.Disks, dev.MaxDisks)
		case sites != 1 && sites != 2:
			return cli.Usagef("--sites is %d; it must be 1 or 2", sites)
		case opt.Heartbeat < 50*time.Millisecond || opt.MasterInterval < 50*time.Millisecond:
			return cli.Usagef("the intervals must be at least 50ms")
		}
		binary, err := os.Executable()
		if err != nil {
			return err
		}
		if opt.License, err = developmentText(level, file); err != nil {
			return err
		}
		opt.Binary = binary
		opt.Out = c.Stdout
		if sites == 2 {
			return dev.RunSites(c.Context(), opt)
		}
		return dev.Run(c.Context(), opt)
	})
	flags := cmd.Flags()
	flags.IntVar(&opt.Nodes, "nodes", 3, "number of nodes")
	flags.IntVar(&opt.Disks, "disks", 0, "number of disks of each node (default: only its data directory)")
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
	flags.StringVar(&opt.Keyring, "keyring", "", "`FILE` of encryption keys, from 'tiercel security keyring create'")
	cmd.AddCommand(devNodeCommand("stop", "Shut down one node of a running 'tiercel dev'"),
		devNodeCommand("kill", "Crash one node of a running 'tiercel dev'"),
		devNodeCommand("start", "Start a node of a running 'tiercel dev' again"),
		devDiskCommand("fail-disk", "Pull a disk out of a node of 'tiercel dev'", "pulled out", dev.FailDisk),
		devDiskCommand("replace-disk", "Replace a disk of 'tiercel dev' with an empty one", "empty", dev.ReplaceDisk))
	return cmd
}

func devDiskCommand(action, short, outcome string, apply func(dir, node string, number int) error) *cli.Command {
	var dir string
	cmd := cli.Local(&cli.Command{
		Use:     action + " NODE NUMBER",
		Short:   short,
		Long:    short + ". The node detects the change by itself.\nDisks are numbered from 1 to --disks.",
		Example: "  tiercel dev " + action + " node-2 1",
	}, func(c *cli.Call) error {
		number, err := strconv.Atoi(c.Args[1])
		if err != nil {
			return cli.Usagef("%q is not the number of a disk", c.Args[1])
		}
		result := fmt.Sprintf("disk %d of %s is now %s; see 'tiercel disks'", number, c.Args[0], outcome)
		return c.Result(result, apply(dir, c.Args[0], number), "%s\n", result)
	})
	cmd.Flags().StringVar(&dir, "data-dir", "./tiercel-dev", "`DIR` of the cluster")
	return cmd
}

func devNodeCommand(action, short string) *cli.Command {
	var dir string
	cmd := cli.Plain(&cli.Command{
		Use:     action + " NODE",
		Short:   short,
		Long:    short + ". The node keeps its data.\nWith --sites 2, --data-dir is DIR/site-1 or DIR/site-2.",
		Example: "  tiercel dev " + action + " node-2",
	}, func(c *cli.Call) error {
		result, err := dev.Control(c.Context(), dir, action, c.Args[0])
		return c.Result(result, err, "%s\n", result)
	})
	cmd.Flags().StringVar(&dir, "data-dir", "./tiercel-dev", "`DIR` of the running cluster")
	return cmd
}

// developmentText returns the licence of a local cluster: the verified text of file, or without a file a new
// development licence of the level.
func developmentText(level, file string) (string, error) {
	keys, err := signed.KeysOf(version.LicenseKey)
	switch {
	case err != nil:
		return "", err
	case file != "":
		text, err := os.ReadFile(file)
		if err != nil {
			return "", model.Errorf(model.CodeInvalidArgument, "read the licence",
				"--license %s cannot be read: %w", file, err)
		}
		_, err = keys.Verify(string(text))
		return string(text), err
	case !license.Level(level).Known():
		return "", cli.Usagef("--license-level %q is not one of %s", level, cli.List(license.Levels[:], "and"))
	case !keys.Development():
		return "", cli.Usagef("this program was built with a release key and does not accept development licences; " +
			"name a licence with --license FILE")
	}
	return signed.Develop(license.Level(level), time.Now())
}
