package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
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
	cluster, err := procs.Start(procs.Options{
		Binary: b.binary, Dir: dir, Nodes: hosts, Args: append(args, "--disk-type", "ssd", "--rack", "rack-1"),
		ArgsOf: func(host int) []string { return flags[host] },
	})
	if err != nil {
		return nil, err
	}
	if err = cmp.Or(b.ctx.Err(), cluster.WaitCopies(b.ctx, fullCopies)); err != nil {
		cluster.Kill()
	}
	return cluster, err
}
