package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tiercel/tools/procs"
)

const disksColumns = "%-8s %-26s %-10s %-18s %-6s  %s\n"

// disksBench measures nodes with several disks.
type disksBench struct {
	rig
	ctx              context.Context
	out              io.Writer
	row, minio       string
	warmUp, duration time.Duration
	rate             byteSize
	hosts            sizes
}

func disksCommand(ctx context.Context, w io.Writer, arguments []string) error {
	const all = "minio,idle12,scale,repair"
	b := &disksBench{ctx: ctx, out: w, rate: 4 << 20, hosts: sizes{3, 4, 6}}
	rows := map[string]func(dir string) error{
		"minio": b.besideMinio, "idle12": b.idleTwelve, "scale": b.scale, "repair": b.repair,
	}
	flags := b.flags("disks")
	selected := flags.String("rows", all, "the `rows` to measure")
	flags.StringVar(&b.minio, "minio", "minio", "the `program` of MinIO")
	flags.DurationVar(&b.warmUp, "warm-up", 50*time.Second, "time before an idle cluster is measured")
	flags.DurationVar(&b.duration, "duration", 12*time.Second, "time for which a cluster is idle, or its disks write")
	flags.Var(&b.rate, "rate", "`bytes` a second that a throttled disk reads, and writes")
	flags.Var(&b.hosts, "hosts", "`numbers` of hosts in the row repair")
	if err := parse(flags, arguments, "duration", "rate"); err != nil {
		return err
	}
	keys := strings.Split(*selected, ",")
	for _, key := range keys {
		if rows[key] == nil {
			return fmt.Errorf("%w: there is no row %q; the rows are %s", errUsage, key, all)
		}
	}
	fmt.Fprintf(w, "%s\n"+disksColumns, machine(), "row", "", "result", "aim", "", "")
	for _, b.row = range keys {
		if err := inDirectory(b.dataDir, rows[b.row]); err != nil {
			return fmt.Errorf("%s: %w", b.row, err)
		}
	}
	return nil
}

func (b *disksBench) report(what string, f finding) {
	verdict := "MISSED"
	// A figure without an aim is only for information.
	if f.aim == "" {
		verdict = ""
	} else if f.met {
		verdict = "met"
	}
	fmt.Fprintf(b.out, disksColumns, b.row, what, f.result, f.aim, verdict, f.detail)
}

// diskPaths returns the disks of a host, which is numbered from 1.
func diskPaths(dir string, host, disks int) (paths []string) {
	for i := range disks {
		paths = append(paths, filepath.Join(dir, fmt.Sprintf("disk-%d-%d", host, i+1)))
	}
	return paths
}

// start starts equal hosts. It calls prepare, if not nil, with the new directory of each disk.
func (b *disksBench) start(dir string, hosts, disks int, prepare func(string) error, args ...string) (
	*procs.Cluster, error,
) {
	flags := make(map[int][]string)
	for host := 1; host <= hosts; host++ {
		for _, path := range diskPaths(dir, host, disks) {
			err := os.Mkdir(path, 0o755)
			if err == nil && prepare != nil {
				err = prepare(path)
			}
			if err != nil {
				return nil, err
			}
			flags[host] = append(flags[host], "--disk", path+",type=ssd")
		}
	}
	cluster, err := startCluster(procs.Options{
		Binary: b.binary, Dir: dir, Nodes: hosts, Args: append(args, "--disk-type", "ssd", "--rack", "rack-1"),
		ArgsOf: func(host int) []string { return flags[host] },
	})
	if err != nil {
		return nil, err
	}
	err = b.ctx.Err()
	if err == nil {
		err = cluster.WaitCopies(b.ctx, fullCopies)
	}
	if err != nil {
		cluster.Kill()
	}
	return cluster, err
}

func processesOf(c *procs.Cluster) (all []process) {
	for _, n := range c.Nodes {
		all = append(all, process{pid: n.PID()})
	}
	return all
}

func (b *disksBench) sleep(d time.Duration) {
	select {
	case <-b.ctx.Done():
	case <-time.After(d):
	}
}

// idleCost returns the resident MB of each process, and its CPU in percent of a core.
func (b *disksBench) idleCost(all []process) (megabytes, percent []float64, err error) {
	b.sleep(b.warmUp)
	began := time.Now()
	before := make([]time.Duration, len(all))
	for i, p := range all {
		if before[i], err = p.cpu(); err != nil {
			return nil, nil, err
		}
	}
	b.sleep(b.duration)
	for i, p := range all {
		after, cpuErr := p.cpu()
		resident, memoryErr := p.memory("VmRSS")
		if err == nil {
			err = b.ctx.Err()
		}
		if err == nil {
			err = cpuErr
		}
		if err == nil {
			err = memoryErr
		}
		megabytes = append(megabytes, float64(resident)/1e6)
		percent = append(percent, 100*float64(after-before[i])/float64(time.Since(began)))
	}
	return megabytes, percent, err
}

func (b *disksBench) idleTwelve(dir string) error {
	cluster, err := b.start(dir, 3, 12, nil)
	if err != nil {
		return err
	}
	defer cluster.Kill()
	megabytes, percent, err := b.idleCost(processesOf(cluster))
	if err != nil {
		return err
	}
	b.report("idle CPU, busiest of 3", finding{
		result: fmt.Sprintf("%.2f %%", slices.Max(percent)), aim: "0.5 % of a core", met: slices.Max(percent) <= 0.5,
		detail: fmt.Sprintf("by node: %.2f %%, %.0f MB", percent, megabytes),
	})
	return nil
}

func (b *disksBench) besideMinio(dir string) error {
	const hosts, disks = 3, 3
	cluster, err := b.start(dir, hosts, disks, nil)
	if err != nil {
		return err
	}
	defer cluster.Kill()
	network, err := procs.NewNetwork(hosts, procs.Path{}) // in a container, MinIO rejects loopback addresses
	if err != nil {
		return err
	}
	defer network.Close()
	args := []string{"server", "--address", ":" + minioPort}
	for i, h := range network.Hosts {
		for _, path := range diskPaths(dir+"/minio", i+1, disks) {
			args = append(args, "http://"+net.JoinHostPort(h.IP, minioPort)+path)
		}
	}
	all := processesOf(cluster)
	for _, h := range network.Hosts {
		var p *procs.Process
		err := h.Do(func() (err error) {
			p, err = procs.Launch(minioCommand(b.ctx, b.minio, dir, args))
			return err
		})
		if err != nil {
			return err
		}
		defer p.Kill()
		all = append(all, process{pid: p.PID()})
	}
	procs.Until(procs.Timeout, func() bool {
		c := newConn(net.JoinHostPort(network.Hosts[0].IP, minioPort), time.Minute)
		defer c.close()
		if err = network.Client.Do(c.connect); err == nil {
			_, err = loop{conns: []*conn{c}, count: 1, op: fetch("/minio/health/cluster")}.runWithoutFailures()
		}
		return err == nil || b.ctx.Err() != nil
	})
	if err != nil {
		return fmt.Errorf("start MinIO: %w", err)
	}
	megabytes, percent, err := b.idleCost(all)
	if err != nil {
		return err
	}
	// The first three processes are Tiercel's, and the next three MinIO's.
	total := func(v []float64) float64 { return v[0] + v[1] + v[2] }
	ours := total(megabytes)
	theirs := total(megabytes[hosts:])
	b.report("memory, 3 x 3 disks", finding{
		result: fmt.Sprintf("%.0f MB", ours), aim: fmt.Sprintf("MinIO's %.0f MB", theirs), met: ours <= theirs,
	})
	b.report("idle CPU, 3 x 3 disks", finding{
		result: fmt.Sprintf("%.2f %%", total(percent)), detail: fmt.Sprintf("MinIO: %.2f %%", total(percent[hosts:])),
	})
	return nil
}
