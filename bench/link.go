package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"tiercel/internal/procs"
)

// linkBench starts two clusters and measures a link between them.
type linkBench struct {
	rig
	nodes, rate, files int
	large              byteSize
	duration           time.Duration

	out            io.Writer
	source, target *procs.Cluster
	name           string // of the present link, and of its directory
}

const (
	linkFileBytes  = 4 << 10
	linkBatchFiles = 500
)

func linkCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &linkBench{out: w, large: 512 << 20}
	flags := b.flags("link")
	roundTrip := flags.Duration("round-trip", 100*time.Millisecond, "of the second line")
	flags.IntVar(&b.nodes, "nodes", 1, "of each cluster")
	flags.IntVar(&b.rate, "rate", 200, "files a second of the steady load")
	flags.IntVar(&b.files, "files", 20_000, "in the backlog of small files; rounded up to whole batches")
	flags.Var(&b.large, "large", "size of the large file")
	flags.DurationVar(&b.duration, "duration", 5*time.Second, "of each load")
	if err := parse(flags, arguments, "nodes", "rate", "files", "large", "duration"); err != nil {
		return err
	}
	for _, c := range []**procs.Cluster{&b.source, &b.target} {
		dir, err := os.MkdirTemp(b.dataDir, "tiercel-bench-link")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		if *c, err = procs.Start(procs.Options{Binary: b.binary, Dir: dir, Nodes: b.nodes}); err != nil {
			return err
		}
		defer (*c).Kill()
		defer context.AfterFunc(ctx, (*c).Kill)()
	}
	return b.run(*roundTrip)
}

func (b *linkBench) run(roundTrip time.Duration) error {
	line, err := procs.NewLine(b.target, roundTrip)
	if err != nil {
		return err
	}
	defer line.Close()
	var direct []string
	for _, n := range b.target.Nodes {
		direct = append(direct, n.Server())
	}
	fmt.Fprintf(b.out, "%s\nnodes in each cluster: %d; tier 1, no TLS\n\nwithout a link\n", machine(), b.nodes)
	b.name = "unlinked"
	if err := b.clients("clients"); err != nil {
		return err
	}
	fmt.Fprintln(b.out, "over loopback")
	if err := b.over("direct", direct, b.lag, b.smallFiles, b.largeFile, b.cost); err != nil {
		return err
	}
	fmt.Fprintf(b.out, "through a proxy with a round trip of %v\n", roundTrip)
	return b.over("delayed", line.Servers, b.lag, b.smallFiles, b.largeFile)
}

// over adds a link, runs each measurement while the link is idle, and removes it.
func (b *linkBench) over(name string, endpoints []string, measurements ...func() error) error {
	b.name = name
	body := fmt.Sprintf(`{"name":"%s","prefixes":["/%[1]s/"],"endpoints":["%s"]}`, name, strings.Join(endpoints, `","`))
	if err := b.call("POST", "/cluster/links", body); err != nil {
		return err
	}
	for _, measure := range measurements {
		if err := b.await(b.source, "in_sync"); err != nil {
			return err
		}
		if err := measure(); err != nil {
			return err
		}
	}
	return b.call("DELETE", "/cluster/links/"+name, "")
}

func (b *linkBench) call(method, path, body string) error {
	return b.source.Do(b.source.Nodes[0], method, path, nil, body, nil)
}

// pollUntil asks every 5 ms, for ten minutes at most.
func pollUntil(reached func() (bool, error)) error {
	for began := time.Now(); time.Since(began) < 10*time.Minute; time.Sleep(5 * time.Millisecond) {
		if ok, err := reached(); ok || err != nil {
			return err
		}
	}
	return errors.New("the link has not caught up in ten minutes")
}

// await waits for a state of the link. It reads the list, which makes no call to the other cluster.
func (b *linkBench) await(c *procs.Cluster, state string) error {
	return pollUntil(func() (bool, error) {
		time.Sleep(15 * time.Millisecond) // the answers cost processor time that is being measured
		var list struct{ Links []struct{ State string } }
		err := c.Get(c.Nodes[0], "/cluster/links", &list)
		return len(list.Links) == 1 && list.Links[0].State == state, err
	})
}

// awaitStatus waits until a HEAD of a path is answered with a status.
func awaitStatus(c *conn, path string, status int) error {
	return pollUntil(func() (bool, error) {
		a, err := c.do(request{method: "HEAD", path: path})
		return a.status == status, err
	})
}

func (b *linkBench) pause() error {
	if err := b.call("POST", "/cluster/links/"+b.name+"/pause", ""); err != nil {
		return err
	}
	defer time.Sleep(300 * time.Millisecond) // the driver stops when its heartbeat has returned
	return b.await(b.target, "paused")
}

// cpuOf returns the processor time of all nodes of a cluster, or 0 where that is not known.
func cpuOf(c *procs.Cluster) (sum time.Duration) {
	for _, n := range c.Nodes {
		used, _ := (&process{pid: n.PID()}).cpu()
		sum += used
	}
	return sum
}
