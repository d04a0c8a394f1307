package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

const (
	encodingNodes     = 6
	s3Port, minioPort = "9000", "9100"
	minioSecret       = "benchmark"
)

// encodingBench compares the forms of storage with each other and with MinIO 4+2, on the same six hosts.
type encodingBench struct {
	rig
	ctx                       context.Context
	out                       io.Writer
	minio                     string
	rounds, clients, megabits int
	random, weights           []byte

	dir     string
	network *procs.Network
	cluster *procs.Cluster
	peers   []*procs.Process // of MinIO
	up      int              // hosts that run
}

// form is one way to store one kind of content, and what was measured for it in each round.
type form struct {
	name, bucket string
	port         string // "": the REST interface
	rule         string // fields of its encoding rule
	content      []byte

	put, get, degraded, putCPU, getCPU, disk, traffic []float64
}

func encodingCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &encodingBench{ctx: ctx, out: w}
	size := byteSize(64 << 20)
	flags := b.flags("encoding")
	flags.StringVar(&b.minio, "minio", "minio", "the `program` of MinIO")
	weights := flags.String("weights", "", "`file` with at least --size bytes of trained bf16 weights")
	flags.IntVar(&b.rounds, "rounds", minRounds, "turns of each form")
	flags.IntVar(&b.clients, "clients", 1, "concurrent clients, each on another host")
	flags.IntVar(&b.megabits, "mbit", 0, "rate of the links; with a limit, only weights are measured")
	flags.Var(&size, "size", "of each file")
	err := parse(flags, arguments, "rounds", "clients")
	if err != nil {
		return err
	}
	if b.weights, err = os.ReadFile(*weights); len(b.weights) < int(size) {
		return errors.Join(fmt.Errorf("%w: --weights must name a file of at least %s", errUsage, &size), err)
	}
	b.random = loadgen.Random(int(size))
	b.weights = b.weights[:size]
	const coded = `"erasure":"4+2"`
	const all = coded + `,"compress":true,"encrypt":true`
	fmt.Fprintf(w, "%sfiles of %s, clients: %d; medians of %d rounds\n", machine(), &size, b.clients, b.rounds)
	if b.megabits > 0 {
		return b.table([]*form{
			{name: "weights, MinIO 4+2", port: minioPort, content: b.weights},
			{name: "weights, all three, S3", port: s3Port, rule: all, content: b.weights},
		})
	}
	return b.table([]*form{
		{name: "MinIO 4+2", port: minioPort, content: b.random},
		{name: "replicas, S3", port: s3Port, content: b.random},
		{name: "4+2, S3", port: s3Port, rule: coded, content: b.random},
		{name: "4+2, REST", rule: coded, content: b.random},
		{name: "4+2, encrypted, REST", rule: coded + `,"encrypt":true`, content: b.random},
		{name: "4+2, compressed, REST", rule: coded + `,"compress":true`, content: b.random},
		{name: "weights, all three, REST", rule: all, content: b.weights},
	})
}

// table measures forms by turns on new clusters. The first form is the reference.
func (b *encodingBench) table(forms []*form) error {
	return inDirectory(b.dataDir, func(dir string) error {
		b.dir = dir
		b.up = encodingNodes
		var err error
		if b.network, err = procs.NewNetwork(encodingNodes, procs.Path{}); err != nil {
			return err
		}
		defer b.network.Close()
		defer b.keepHosts(0)
		links := "unlimited links"
		if err = b.start(); err == nil && b.megabits > 0 {
			links = fmt.Sprintf("links of %d Mbit/s", b.megabits)
			err = b.network.Limit(b.megabits)
		}
		for i := 0; i < len(forms) && err == nil; i++ {
			forms[i].bucket = fmt.Sprint("/form", i)
			err = b.prepare(forms[i])
		}
		if err == nil {
			err = b.byTurns(forms, b.writeAndRead)
		}
		// Two hosts are the most that 4+2 can lose.
		b.keepHosts(encodingNodes - 2)
		if err == nil {
			err = b.byTurns(forms, b.readDegraded)
		}
		if err == nil {
			b.report(links, forms)
		}
		return err
	})
}

func (b *encodingBench) start() (err error) {
	keyring := filepath.Join(b.dir, "keyring")
	if out, err := exec.CommandContext(b.ctx, b.binary, "keyring", "create", keyring).CombinedOutput(); err != nil {
		return fmt.Errorf("create a keyring: %w: %s", err, out)
	}
	b.cluster, err = startCluster(procs.Options{
		Binary: b.binary, Dir: b.dir, Nodes: encodingNodes, Network: b.network,
		Args: []string{"--keyring", keyring, "--s3", "0.0.0.0:" + s3Port},
	})
	args := []string{"server", "--address", ":" + minioPort}
	for i, h := range b.network.Hosts {
		args = append(args, fmt.Sprintf("http://%s%s/minio/%d", net.JoinHostPort(h.IP, minioPort), b.dir, i))
	}
	for i := 0; i < encodingNodes && err == nil; i++ {
		cmd := minioCommand(b.ctx, b.minio, b.dir, args)
		err = b.network.Hosts[i].Do(func() error {
			p, err := procs.Launch(cmd)
			b.peers = append(b.peers, p)
			return err
		})
	}
	return err
}

func minioCommand(ctx context.Context, program, dir string, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{
		"HOME=" + dir, "MINIO_ROOT_USER=tiercel", "MINIO_ROOT_PASSWORD=" + minioSecret, "MINIO_BROWSER=off",
		"MINIO_STORAGE_CLASS_STANDARD=EC:2", "MINIO_UPDATE=off", "MINIO_CI_CD=on", // allows a shared disk
	}
	return cmd
}

// keepHosts kills the servers on all but the first hosts.
func (b *encodingBench) keepHosts(count int) {
	for b.up = count; count < encodingNodes && b.cluster != nil; count++ {
		b.cluster.Nodes[count].Kill()
		if count < len(b.peers) {
			b.peers[count].Kill()
		}
	}
}

// prepare creates the bucket and the rule of a form, and writes once through each host.
func (b *encodingBench) prepare(f *form) (err error) {
	succeeds := func(host int, q request) {
		procs.Until(procs.Timeout, func() bool {
			err = b.send(f, host, q)
			return err == nil || b.ctx.Err() != nil
		})
	}
	// Only S3 needs the bucket to exist. Over REST, it is just the first directory of the path.
	if f.port != "" {
		succeeds(0, request{method: "PUT"})
	}
	if err == nil && f.rule != "" {
		err = setEncoding(b.cluster, f.bucket+"/", f.rule)
	}
	for host := 0; host < encodingNodes && err == nil; host++ {
		succeeds(host, request{method: "PUT", path: fmt.Sprint("/first", host), body: f.content[:len(f.content)/8]})
	}
	return err
}

// send sends a request, whose path is within the form's bucket, through one of the running hosts.
func (b *encodingBench) send(f *form, host int, q request) error {
	c := newConn(net.JoinHostPort(b.network.Hosts[host%b.up].IP, f.port), time.Hour)
	defer c.close()
	switch q.path = f.bucket + q.path; f.port {
	case s3Port:
		c.signer = &s3Signer{}
	case minioPort:
		c.signer = &s3Signer{secret: minioSecret}
	default:
		c.addr = b.cluster.Nodes[host%b.up].HTTP
		q.path = "/api/v1/storage/files" + q.path
	}
	if err := b.network.Client.Do(c.connect); err != nil {
		return err
	}
	a, err := c.do(q)
	if err == nil && a.status/100 != 2 {
		err = fmt.Errorf("%s %s: status %d: %s", q.method, q.path, a.status, a.body)
	}
	return err
}

func (b *encodingBench) byTurns(forms []*form, turn func(f *form, round int) error) error {
	for round := range b.rounds {
		for i := range forms {
			f := forms[(round+i)%len(forms)]
			err := b.ctx.Err()
			if err == nil {
				err = turn(f, round)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", f.name, err)
			}
		}
	}
	return nil
}

// transfer writes or reads the files of a round, each through the host that via returns for its number. It returns
// MB/s, and the servers' CPU seconds for each GB.
func (b *encodingBench) transfer(f *form, method string, round int, via func(int) int) (rate, cpu float64, _ error) {
	errs := make([]error, b.clients)
	want := crc32.Checksum(f.content, castagnoli)
	began := time.Now()
	before := b.cpu(f)
	var running sync.WaitGroup
	for i := range errs {
		running.Go(func() {
			number := round*b.clients + i
			sum := crc32.New(castagnoli)
			q := request{method: method, path: fmt.Sprint("/", number), body: f.content}
			if method == "GET" {
				q.body = nil
				q.sink = sum
			}
			if errs[i] = b.send(f, via(number), q); errs[i] == nil && q.sink != nil && sum.Sum32() != want {
				errs[i] = errors.New(codeWrongContent)
			}
		})
	}
	running.Wait()
	bytes := float64(b.clients * len(f.content))
	// Nanoseconds for each byte equal seconds for each GB.
	return bytes / 1e6 / time.Since(began).Seconds(), float64(b.cpu(f)-before) / bytes, errors.Join(errs...)
}

func (b *encodingBench) cpu(f *form) (sum time.Duration) {
	if f.port != minioPort {
		return cpuOf(b.cluster)
	}
	for _, p := range b.peers {
		used, _ := (&process{pid: p.PID()}).cpu()
		sum += used
	}
	return sum
}

// usage returns the bytes on the disks, and those that have crossed the network.
func (b *encodingBench) usage() (disk, traffic int64, err error) {
	procs.Until(time.Minute, func() bool { // a temporary file may vanish during the walk
		disk, _, err = diskUsage(b.dir)
		return err == nil
	})
	t, trafficErr := b.network.Traffic()
	return disk, t.Total, cmp.Or(err, trafficErr)
}

// readHost is the host of a file's first read: the one after the host through which it was written.
func readHost(number int) int { return (number + 1) % encodingNodes }

func (b *encodingBench) writeAndRead(f *form, round int) error {
	diskBefore, trafficBefore, beforeErr := b.usage()
	put, putCPU, putErr := b.transfer(f, "PUT", round, func(number int) int { return number })
	disk, traffic, afterErr := b.usage()
	get, getCPU, getErr := b.transfer(f, "GET", round, readHost)
	bytes := float64(b.clients * len(f.content))
	f.put = append(f.put, put)
	f.putCPU = append(f.putCPU, putCPU)
	f.get = append(f.get, get)
	f.getCPU = append(f.getCPU, getCPU)
	f.disk = append(f.disk, float64(disk-diskBefore)/bytes)
	f.traffic = append(f.traffic, float64(traffic-trafficBefore)/bytes)
	return cmp.Or(beforeErr, putErr, afterErr, getErr)
}

// readDegraded reads each file while two hosts are down, through a host that has not cached it in the first read. send
// wraps the number of the host around to those that still run.
func (b *encodingBench) readDegraded(f *form, round int) error {
	rate, _, err := b.transfer(f, "GET", round, func(number int) int { return readHost(number) + 1 })
	f.degraded = append(f.degraded, rate)
	return err
}

func (b *encodingBench) report(links string, forms []*form) {
	fmt.Fprintf(b.out, "\n| %s | disk | network | PUT MB/s | : MinIO | CPU s/GB | GET MB/s | : MinIO | CPU s/GB "+
		"| GET, two hosts down : none |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n", links)
	for _, f := range forms {
		fmt.Fprintf(b.out, "| %s | %.2f | %.2f | %.1f | %s | %.2f | %.1f | %s | %.2f | %s |\n", f.name,
			median(f.disk), median(f.traffic), median(f.put), quotient(f.put, forms[0].put), median(f.putCPU),
			median(f.get), quotient(f.get, forms[0].get), median(f.getCPU), quotient(f.degraded, f.get))
	}
}
