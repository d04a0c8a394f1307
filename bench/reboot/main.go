package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/tools/procs"
)

var (
	binary = flag.String("binary", "./tiercel", "the binary to measure")
	hosts  = flag.Int("hosts", 3, "the number of hosts")
	phase  = flag.Duration("phase", 5*time.Second, "how long to write after each step")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	dir, err := os.MkdirTemp("", "tiercel-reboot")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	c, err := procs.Start(procs.Options{
		Binary: *binary, Dir: dir, Nodes: *hosts, Plain: recorded, OneDisk: recorded,
	})
	if err != nil {
		return err
	}
	defer c.Kill()
	// With a host for each of the six fragments, tier 1 is coded instead of replicated.
	if *hosts >= 6 {
		if err := tiercel(c.Nodes[0], "encoding", "set", "/models", "--erasure", "4+2"); err != nil {
			return err
		}
	}
	for _, silent := range []bool{false, true} {
		for i, role := range []string{"master", "other"} {
			ctx, cancel := context.WithTimeout(context.Background(), procs.Timeout)
			master, err := c.Master(ctx)
			err = errors.Join(err, c.WaitCopies(ctx, 3))
			cancel()
			if err != nil {
				return err
			}
			fmt.Printf("%s, silent=%t:", role, silent)
			// Nodes are numbered from 1, so this is first the master, and then the node after it.
			if err := reboot(c, c.Nodes[(master.Number()-1+i)%*hosts], silent); err != nil {
				return fmt.Errorf("%w\n%s", err, c.Logs(20))
			}
			fmt.Println()
		}
	}
	return nil
}

func tiercel(via *procs.Node, args ...string) error {
	if out, err := exec.Command(*binary, append(args, "--server", via.Server())...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// reboot prints the slowest write of each step. A silent host stops without closing its connections, as after a reset.
func reboot(c *procs.Cluster, n *procs.Node, silent bool) error {
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(o *procs.Node) bool { return o == n })
	host := fmt.Sprint("host-", n.Number())
	for _, step := range []struct {
		name string
		via  []*procs.Node
		do   func() error
	}{
		{"before", c.Nodes, func() error { return nil }},
		{"start and stop", others, func() error {
			// Both cases begin with the maintenance. They differ only in how the host then stops.
			if err := tiercel(others[0], "maintenance", "start", host, "--for", "10m"); err != nil || silent {
				// SIGSTOP leaves the connections open. The step "boot" kills the process.
				n.Pause()
				return err
			}
			return n.Stop(procs.Timeout)
		}},
		{"boot", others, func() error {
			n.Kill()
			return errors.Join(n.Start(), n.WaitReady(procs.Timeout))
		}},
		{"end", c.Nodes, func() error { return tiercel(others[0], "maintenance", "end", host) }},
	} {
		slowest, err := slowestWrite(c, step.via, step.do)
		if err != nil {
			return err
		}
		fmt.Printf(" %s %d ms;", step.name, slowest.Milliseconds())
	}
	return nil
}

// slowestWrite writes small and large files of each tier through each node, during a step and for one phase after it.
func slowestWrite(c *procs.Cluster, nodes []*procs.Node, step func() error) (time.Duration, error) {
	// By default, these directories are in the tiers 1, 2 and 3.
	prefixes := []string{"models", "sessions", "cache"}
	bodies := []string{"small", strings.Repeat("x", 300<<10)}
	slowest := make([]time.Duration, len(nodes)*len(prefixes))
	errs := make([]error, len(nodes)*len(prefixes))
	var done atomic.Bool
	var writers sync.WaitGroup
	for w := range slowest {
		writers.Go(func() {
			for i := 0; !done.Load() && errs[w] == nil; i++ {
				began := time.Now()
				path := fmt.Sprintf("/files/%s/%d-%d", prefixes[w%len(prefixes)], w, began.UnixNano())
				errs[w] = c.Do(nodes[w/len(prefixes)], http.MethodPut, path, nil, bodies[i%len(bodies)], nil)
				slowest[w] = max(slowest[w], time.Since(began))
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	err := step()
	time.Sleep(*phase)
	done.Store(true)
	writers.Wait()
	return slices.Max(slowest), errors.Join(err, errors.Join(errs...))
}

const recorded = "the recorded results were measured in this configuration"
