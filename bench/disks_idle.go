package main

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"time"

	"tiercel/internal/env"
	"tiercel/tools/procs"
)

func processesOf(c *procs.Cluster) (all []process) {
	for _, n := range c.Nodes {
		all = append(all, process{pid: n.PID()})
	}
	return all
}

// idleCost returns the resident MB of each process, and its CPU in percent of a core.
func (b *disksBench) idleCost(all []process) (megabytes, percent []float64, err error) {
	env.Live{}.Sleep(b.ctx, b.warmUp)
	began, before := time.Now(), make([]time.Duration, len(all))
	for i, p := range all {
		if before[i], err = p.cpu(); err != nil {
			return nil, nil, err
		}
	}
	env.Live{}.Sleep(b.ctx, b.duration)
	for i, p := range all {
		after, cpuErr := p.cpu()
		resident, memoryErr := p.memory("VmRSS")
		err = cmp.Or(err, b.ctx.Err(), cpuErr, memoryErr)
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
	total := func(v []float64) float64 { return v[0] + v[1] + v[2] }
	ours, theirs := total(megabytes), total(megabytes[hosts:])
	b.report("memory, 3 x 3 disks", finding{
		result: fmt.Sprintf("%.0f MB", ours), aim: fmt.Sprintf("MinIO's %.0f MB", theirs), met: ours <= theirs,
	})
	b.report("idle CPU, 3 x 3 disks", finding{
		result: fmt.Sprintf("%.2f %%", total(percent)), detail: fmt.Sprintf("MinIO: %.2f %%", total(percent[hosts:])),
	})
	return nil
}
