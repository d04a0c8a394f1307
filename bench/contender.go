package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/sync/errgroup"

	"tiercel/bench/serial"
	"tiercel/tools/procs"
)

// contender is a program while it runs a workload.
type contender struct {
	program
	work      work
	addrs     []string // host:port of each node
	profilers []string // the same for their profiles; only Tiercel has them
	processes []process
	stop      func() error // all nodes
	conns     []*conn
	set       *fileSet
	op        operation
	rounds    []measurement
}

// startContender starts the nodes of a program below dir.
func startContender(p program, w work, dir string) (*contender, error) {
	// The files are spread over 64 directories. A workload without a tier asks for tier 1.
	c := &contender{program: p, work: w, set: newFileSet("/bench/"+w.key+"/", w.size, max(1, w.tier), 64)}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make a data directory: %w", err)
	}
	start := c.startNodes
	if p.weed {
		start = c.startWeed
	} else if p.floor {
		start = c.startFloor
	}
	if err := start(dir); err != nil {
		return nil, fmt.Errorf("start %s: %w", p.path, err)
	}
	// Spread the connections over the nodes, because any of them may be the master.
	for i := range w.connections {
		c.conns = append(c.conns, newConn(c.addrs[i%len(c.addrs)], time.Minute))
	}
	if w.s3 {
		c.useS3()
	}
	return c, nil
}

// useS3 makes the connections sign their requests. The bucket "models" has tier 1.
func (c *contender) useS3() {
	c.set = newFileSet("/models/"+c.work.key+"/", c.work.size, 0, c.set.spread)
	c.set.route = ""
	for _, each := range c.conns {
		each.signer = &s3Signer{}
	}
	// Newer programs have the bucket from the start. If it is missing after this, the warm-up reports that.
	_, _ = c.conns[0].do(request{method: "PUT", path: "/models"})
}

// end closes the connections and stops the nodes.
func (c *contender) end() error {
	for _, each := range c.conns {
		each.close()
	}
	return c.stop()
}

func (c *contender) startNodes(dir string) error {
	ports, err := procs.FreePorts(c.work.nodes)
	if err != nil {
		return err
	}
	for _, port := range ports {
		c.profilers = append(c.profilers, "127.0.0.1:"+strconv.Itoa(port))
	}
	cluster, err := startCluster(procs.Options{
		Binary: c.path, Dir: dir, Nodes: c.work.nodes,
		Args:   []string{"--disk-type", "ssd", "--log-level", "warn"},
		ArgsOf: func(number int) []string { return []string{"--pprof", c.profilers[number-1]} },
	})
	if err != nil {
		return err
	}
	for _, n := range cluster.Nodes {
		address := n.HTTP
		if c.work.s3 {
			address = n.S3
		}
		c.addrs = append(c.addrs, address)
		c.processes = append(c.processes, process{pid: n.PID()})
	}
	c.stop = cluster.Stop
	if c.work.rule != "" {
		if err := setEncoding(cluster, "/bench/", c.work.rule); err != nil {
			return errors.Join(err, cluster.Stop())
		}
	}
	return nil
}

// setEncoding sets the encoding rule of a prefix. fields are members of a JSON object.
func setEncoding(cluster *procs.Cluster, prefix, fields string) error {
	return cluster.Do(cluster.Nodes[0], "PUT", "/encoding", http.Header{"Content-Type": {"application/json"}},
		fmt.Sprintf(`{"prefix":%q,%s}`, prefix, fields), nil)
}

// startWeed starts all of SeaweedFS in one process. Its filer is asked to sync each file; its metadata is not synced.
func (c *contender) startWeed(dir string) error {
	ports, err := procs.FreePorts(6)
	if err != nil {
		return err
	}
	arguments := []string{
		"server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-filer", "-master.telemetry=false",
	}
	for i, flag := range []string{
		"filer.port", "filer.port.grpc", "master.port", "master.port.grpc", "volume.port", "volume.port.grpc",
	} {
		arguments = append(arguments, "-"+flag+"="+strconv.Itoa(ports[i]))
	}
	log, err := os.Create(filepath.Join(dir, "weed.log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // the process has its own
	cmd := exec.Command(c.path, arguments...)
	cmd.Stderr = log
	child, err := procs.Launch(cmd)
	if err != nil {
		return err
	}
	c.addrs = []string{"127.0.0.1:" + strconv.Itoa(ports[0])}
	c.processes = []process{{pid: child.PID()}}
	// The filer serves files at its root, without the prefix of Tiercel's API.
	c.set.route = ""
	c.set.sync = "?fsync=true"
	c.stop = (&server{child: child}).kill
	// SeaweedFS prints no ready line, so it counts as started once it stores a file. That file's number is far above
	// those of the workload.
	probe := loop{addr: c.addrs[0], connections: 1, count: 1, op: put(c.set), first: 1 << 60}
	var last measurement
	procs.Until(procs.Timeout, func() bool {
		last, err = probe.run()
		return !child.Running() || err != nil || last.Operations == 1
	})
	if err == nil && last.Operations == 1 {
		return nil
	}
	text, _ := os.ReadFile(log.Name()) // only for the error message
	return errors.Join(fmt.Errorf("it stores nothing: %s; the end of its log: %s", last.failureList(),
		text[max(0, len(text)-2000):]), err, c.stop())
}

// prepare stores what the workload reads, and warms up.
func (c *contender) prepare(warmUp time.Duration) error {
	var stored []uint64
	if c.work.reads > 0 {
		m, err := loop{conns: c.conns, op: put(c.set), count: c.work.reads}.run()
		if err != nil {
			return err
		}
		if stored = m.stored; len(stored) == 0 {
			return fmt.Errorf("nothing could be stored to be read: %s", m.failureList())
		}
	}
	c.op = c.work.operation(c.set, stored)
	// This is the warm-up. Its file numbers begin above those that were just stored.
	m, err := loop{conns: c.conns, op: c.op, duration: warmUp, first: 1 << 32}.run()
	if err == nil && m.Operations == 0 {
		err = fmt.Errorf("no request succeeded: %s", m.failureList())
	}
	return err
}

// turn runs the workload for a while. Every request begins and ends within it, so that processor time and requests
// belong together. The program then gets another tenth of the time for deferred work, whose processor time also counts.
func (c *contender) turn(round int, length time.Duration) error {
	before, err := c.cpu()
	if err != nil {
		return err
	}
	// Each turn has its own range of 2^32 file numbers, so that no PUT overwrites a file. prepare uses the first two.
	m, err := loop{conns: c.conns, op: c.op, duration: length, first: uint64(round+2) << 32}.run()
	if err != nil {
		return err
	}
	time.Sleep(length / 10)
	after, err := c.cpu()
	m.ServerCPU = after - before
	m.stored = nil
	c.rounds = append(c.rounds, m)
	return err
}

// profileLength is the length of one profile. The load runs for profileMargin less at each end, so that the profile has
// all the work of its requests.
const profileLength, profileMargin = 2 * time.Second, 150 * time.Millisecond

// profiledTurn runs a turn, and adds the times of the actors of each node to sum. It keeps the profiles in dir, unless
// that is empty.
func (c *contender) profiledTurn(ctx context.Context, round int, dir string, sum *serial.Program) error {
	sum.Name = c.name
	var profiling errgroup.Group
	for i, address := range c.profilers {
		if i == len(sum.Nodes) {
			sum.Nodes = append(sum.Nodes, serial.Times{})
		}
		times := sum.Nodes[i]
		profiling.Go(func() error {
			encoded, err := fetchProfile(ctx, address, profileLength)
			if err == nil && dir != "" {
				name := fmt.Sprintf("%s-%s-node%d-%d.pprof", c.work.key, c.name, i+1, round)
				err = os.WriteFile(filepath.Join(dir, name), encoded, 0o644)
			}
			if err != nil {
				return err
			}
			return times.Add(encoded)
		})
	}
	time.Sleep(profileMargin)
	load := loop{conns: c.conns, op: c.op, duration: profileLength - 2*profileMargin, first: uint64(round+2) << 32}
	m, err := load.runWithoutFailures()
	sum.Files += m.Operations * uint64(c.work.files)
	return errors.Join(err, profiling.Wait())
}

// cpu is the processor time that all nodes have used.
func (c *contender) cpu() (sum time.Duration, err error) {
	for _, p := range c.processes {
		used, err := p.cpu()
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// floor is a server that does only what no durable store can leave out: HTTP, a group commit of the content, and then a
// group commit of its name. It has no checksums, ordered index, access rules, receipts or Raft, and does not unpack a
// batch. For a workload of several nodes it writes that many copies itself, without a network. It shows how much the
// machine allows.
type floor struct {
	content, log []*appender // one of each for every node
	work         work
	files        sync.Map // content by path, if the workload reads
}

// floorEntryBytes is about the size of a file's entry in Tiercel's log.
const floorEntryBytes = 128

// startFloor starts this program again as a floor.
func (c *contender) startFloor(dir string) error {
	s := &server{command: []string{c.path, "floor", c.work.key}, workDir: dir}
	if err := s.start(); err != nil {
		return err
	}
	c.addrs = []string{s.http}
	c.processes = []process{s.process}
	c.stop = s.kill
	return nil
}

// serveFloor serves a workload from the current directory, until the process is killed.
func serveFloor(arguments []string, ready func(address string)) error {
	if len(arguments) != 1 {
		return fmt.Errorf("%w: use compare --floor", errUsage)
	}
	chosen, err := worksByKey(arguments[0])
	if err != nil {
		return err
	}
	var all []*appender
	for i := range 2 * chosen[0].nodes {
		file, err := os.Create(fmt.Sprint("floor-", i))
		if err != nil {
			return err
		}
		all = append(all, &appender{file: file, wake: make(chan struct{}, 1)})
		go all[i].commit()
	}
	f := &floor{content: all[:len(all)/2], log: all[len(all)/2:], work: chosen[0]}
	return serveBare(f.handle, ready)
}

func (f *floor) handle(ctx *fasthttp.RequestCtx) {
	if ctx.IsGet() {
		found, _ := f.files.Load(string(ctx.Path()))
		content, _ := found.([]byte) // the client notices if there is none
		ctx.Response.SetBodyRaw(content)
		return
	}
	body := ctx.PostBody()
	// Only the amounts matter. Prefixes of the body stand in for the unpacked content and for the log entries.
	content := body[:min(len(body), f.work.files*f.work.size)]
	err := appendToAll(f.content, content)
	if err == nil {
		err = appendToAll(f.log, content[:min(len(content), f.work.files*floorEntryBytes)])
	}
	if err != nil {
		ctx.Error(err.Error(), fasthttp.StatusInternalServerError)
		return
	}
	if f.work.reads > 0 {
		f.files.Store(string(ctx.Path()), bytes.Clone(body))
	}
	// The client expects the response to a batch to end like this. For a single PUT, it checks only the status.
	fmt.Fprintf(ctx, `{"stored":%d,"failed":0}`+"\n", f.work.files)
}

// appendToAll returns when all copies of a record are durable.
func appendToAll(copies []*appender, record []byte) error {
	done := make(chan error, len(copies))
	for _, a := range copies {
		a.enqueue(record, done)
	}
	for range copies {
		if err := <-done; err != nil {
			return err
		}
	}
	return nil
}

// startCluster starts a cluster that has only the security and the disks that a benchmark's flags give it.
func startCluster(opt procs.Options) (*procs.Cluster, error) {
	const reason = "results must be comparable with the recorded ones, and with other stores"
	// Plain selects plain HTTP without authentication, and OneDisk makes the data directory the only disk, unless a
	// node has --disk. Both are switched on by stating a reason.
	opt.Plain = reason
	opt.OneDisk = reason
	return procs.Start(opt)
}
