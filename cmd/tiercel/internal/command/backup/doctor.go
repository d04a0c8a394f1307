package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/doctor"
	"tiercel/cluster/warning"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/internal/data/inspect"
	"tiercel/internal/data/recovery"
	"tiercel/node/config"
)

const (
	defaultDataDir = "./tiercel-data"
	// A node without a master answers the status within a few seconds.
	statusTimeout = 8 * time.Second
	dialTimeout   = 2 * time.Second
)

const doctorHelp = `Examines the data directories and disks of this machine, asks the node at --server for the
status, and prints what to do next: the least destructive steps first, each with what it
would lose. It needs no master, and changes nothing.

Run it on each machine whose node does not start. Name all directories that are mounted
here. If a data directory is lost, name its disks with --disk. The log of a running node is
not read.

It suggests a takeover or a recovery only if no other node answers. It cannot tell a lost
machine from one that is switched off or cut off; that decision is yours.

Exit status: 0 if there is nothing to do, 1 otherwise.`

func doctorCommand() *cli.Command {
	machine := inspect.Machine{Open: recovery.OpenLive, Random: rand.Reader}
	cmd := cli.OptionalClient(&cli.Command{
		Use:   "doctor [--data-dir DIR…] [--disk PATH…]",
		Short: "Find out what is wrong after an outage, and what to run next",
		Long:  doctorHelp,
		Example: `  tiercel doctor --config /etc/tiercel/tiercel.yaml
  tiercel doctor --data-dir /srv/a --data-dir /mnt/b --server https://store-3:8880
  tiercel doctor --disk /mnt/a --disk /mnt/b`,
	}, func(c *cli.Call) error {
		if file, _ := c.Flags().GetString("config"); file != "" { // the data directory may no longer know them
			disks, err := config.DisksOf(file)
			if err != nil {
				return cli.Usage(err)
			}
			machine.Disks = append(machine.Disks, disks...)
		}
		if _, err := os.Stat(defaultDataDir); err == nil && len(machine.DataDirs)+len(machine.Disks) == 0 {
			machine.DataDirs = []string{defaultDataDir}
		}
		machine.Now = time.Now()
		machine.Stop = c.Context().Done()
		findings := machine.Examine()
		silence := askCluster(c, &findings)
		// This comes after askCluster, because no recovery is suggested while other nodes answer.
		if findings.NeedsRecovery() {
			findings.Recovery = machine.PreviewRecovery(findings)
		}
		if err := c.Context().Err(); err != nil {
			return err // the findings are incomplete
		}
		// The list is never nil, so that JSON has [] and not null.
		steps := append([]doctor.Step{}, doctor.Advise(findings)...)
		result := map[string]any{"findings": findings, "steps": steps}
		err := c.Show(result, nil, func() { printDiagnosis(c, findings, silence, steps) })
		if err == nil && len(steps) > 0 {
			return cli.ErrReported
		}
		return err
	})
	flags := cmd.Flags()
	flags.StringArrayVar(&machine.DataDirs, "data-dir", nil,
		"`DIR` of a node; may be given several times (default "+defaultDataDir+", if it exists)")
	addConfigFlag(cmd)
	flags.StringArrayVar(&machine.Disks, "disk", nil,
		"`PATH` of a disk that has moved, or whose data directory is lost; may be given several times")
	return cmd
}

// askCluster adds what other nodes say to the findings. It returns why there is no status, or "".
func askCluster(c *cli.Call, f *doctor.Findings) (silence string) {
	var addresses []string
	for _, d := range f.Directories {
		addresses = append(addresses, d.Peers...)
	}
	// Without a status, open ports of the known peers show whether other nodes still run. That rules out the advice to
	// take over or to recover. Conn is nil if the server would be this machine's node, and that is stopped.
	if c.Conn == nil {
		f.Listening = listening(c.Context(), addresses)
		return "the node of this machine is not running; name another with --server"
	}
	ctx, cancel := context.WithTimeout(c.Context(), statusTimeout)
	defer cancel()
	status, err := c.Conn.Status(ctx)
	if err != nil {
		// A server that rejects the request, for whatever reason, is still running, so its port is tried, too. Without
		// a port in the URL, the scheme serves as the name of the service.
		if server, err := url.Parse(c.Conn.Server()); err == nil {
			addresses = append(addresses, net.JoinHostPort(server.Hostname(), cmp.Or(server.Port(), server.Scheme)))
		}
		f.Listening = listening(c.Context(), addresses)
		return tiercel.Message(err)
	}
	f.Cluster = &doctor.Cluster{ID: status.ClusterID, HasMaster: status.State != "no_master" && status.Master != nil}
	if !f.Cluster.HasMaster {
		return ""
	}
	f.Cluster.Master = status.Master.Address
	// An epoch begins with the cluster generation and a dot.
	generation, _, _ := strings.Cut(status.Epoch, ".")
	f.Cluster.Generation, _ = strconv.ParseUint(generation, 10, 64) // 0 if it is unknown
	for _, w := range status.Warnings {
		if w.Severity != warning.Info {
			f.Cluster.Problems = append(f.Cluster.Problems,
				doctor.Step{Text: "The cluster reports: " + w.Text, Command: w.Command})
		}
	}
	list, _ := c.Conn.Workers(ctx) // without it, a removed node learns of its removal when it starts
	f.Cluster.Members = make(map[string][]string)
	for _, w := range list.Workers {
		if w.State == "left" {
			f.Cluster.Removed = append(f.Cluster.Removed, w.WorkerID)
			continue
		}
		f.Cluster.Members[w.WorkerID] = []string{}
		for _, d := range w.Disks {
			f.Cluster.Members[w.WorkerID] = append(f.Cluster.Members[w.WorkerID], d.DiskID)
		}
	}
	return ""
}

// listening returns those of the peers' addresses that accept connections.
func listening(ctx context.Context, peers []string) []string {
	slices.Sort(peers)
	peers = slices.Compact(peers)
	var dials sync.WaitGroup
	for i, address := range peers {
		dials.Go(func() {
			conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
			if err != nil {
				peers[i] = ""
				return
			}
			_ = conn.Close() // nothing was sent
		})
	}
	dials.Wait()
	return slices.DeleteFunc(peers, func(address string) bool { return address == "" })
}

func printDiagnosis(c *cli.Call, f doctor.Findings, silence string, steps []doctor.Step) {
	row := cli.RowPrinter(c, 11)
	switch {
	case f.Cluster == nil:
		row("cluster", "no status: %s", silence)
	case f.Cluster.HasMaster:
		row("cluster", "%s, with a master at %s", f.Cluster.ID, f.Cluster.Master)
	default:
		row("cluster", "%s, without a master", f.Cluster.ID)
	}
	for _, d := range f.Directories {
		row("directory", "%s: %s", d.Path, describeDirectory(d))
	}
	for _, d := range f.Disks {
		if d.InUse {
			row("disk", "%s: in use by node %s", d.Path, d.Node)
		} else if d.Problem == "" {
			row("disk", "%s: of node %s, not in use", d.Path, d.Node)
		}
	}
	if len(steps) == 0 {
		row("next", "nothing to do")
	}
	for i, step := range steps {
		fmt.Fprintf(c, "\n%d. %s\n", i+1, step.Text)
		if step.Command != "" {
			fmt.Fprintf(c, "     %s\n", step.Command)
		}
		if step.Loses != "" {
			fmt.Fprintf(c, "   This loses %s.\n", step.Loses)
		}
	}
}

func describeDirectory(d doctor.Directory) string {
	switch {
	case d.WaitingFor != "":
		return "running, but waiting for " + d.WaitingFor
	case d.State != doctor.Stopped:
		return string(d.State)
	case d.Log == doctor.Intact:
		return fmt.Sprintf("node %s, stopped; its log is intact, and ends at entry %d", d.Node, d.End.Last)
	case d.Log == doctor.Unusable:
		return fmt.Sprintf("node %s, stopped; its log is unusable: %s", d.Node, d.Problem)
	}
	return fmt.Sprintf("node %s, stopped; it holds no log", d.Node)
}
