package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

// costPart is a cluster, and what is measured on it.
type costPart struct {
	key, name            string
	nodes, clients, size int
	rule                 string                             // fields of Tiercel's encoding rule
	content              func(size int) []byte              // nil: random bytes
	alone                func(*costBench, *costStore) error // replaces the comparison with the peers
	twoDisks             bool                               // in each host
	warm                 bool                               // it also measures cached GETs, and then memory
}

const codedRule = `"erasure":"4+2"`

var costParts = []costPart{
	{key: "coded", name: "64 MiB, 4+2", nodes: 6, clients: 2, size: 64 << 20, rule: codedRule},
	{key: "three", name: "64 MiB, 4+2 on 3 × 2 disks", nodes: 3, twoDisks: true, clients: 2, size: 64 << 20,
		rule: codedRule + `,"per_host":2`, warm: true},
	{key: "weights", name: "64 MiB of bf16, 4+2, compressed", nodes: 6, clients: 2, size: 64 << 20,
		rule: codedRule + `,"compress":true`, content: bf16Weights},
	{key: "one8m", name: "8 MiB, one node", nodes: 1, clients: 1, size: 8 << 20},
	{key: "one4k", name: "4 KiB, one node", nodes: 1, clients: 1, size: 4 << 10},
	{key: "many4k", name: "4 KiB, one node, 64 clients", nodes: 1, clients: 64, size: 4 << 10},
	{key: "three4k", name: "4 KiB, 3 × 2 disks, 64 clients", nodes: 3, twoDisks: true, clients: 64, size: 4 << 10},
	{key: "six4k", name: "4 KiB, six nodes", nodes: 6, clients: 1, size: 4 << 10, rule: codedRule},
	{key: "range", nodes: 4, rule: `"compress":true`, alone: (*costBench).ranges},
	{key: "lookups", nodes: 12, alone: (*costBench).lookups},
}

// bf16Weights returns normally distributed numbers, which compress like trained weights.
func bf16Weights(size int) (b []byte) {
	for r := rand.New(rand.NewPCG(1, 2)); len(b) < size; {
		b = binary.LittleEndian.AppendUint16(b, uint16(math.Float32bits(float32(r.NormFloat64()/50))>>16))
	}
	return b
}

// costRounds is the number of turns into which each row is divided.
const costRounds = 8

// costBench measures sustained load over S3, including the background work that it causes.
type costBench struct {
	rig
	ctx             context.Context
	out             io.Writer
	minio, weed     string
	bytes, huge     byteSize
	duration, quiet time.Duration

	dir, transport string
	network        *procs.Network
	tls            *tls.Config
	warm           bool // GETs find their files in the page cache
}

func costCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &costBench{ctx: ctx, out: w, bytes: 8 << 30, huge: 100 << 30}
	flags := b.flags("cost")
	flags.StringVar(&b.minio, "minio", "minio", "the `program` of MinIO")
	flags.StringVar(&b.weed, "weed", "", "the `program` of SeaweedFS, to compare it as well on one node")
	flags.Var(&b.bytes, "bytes", "a row ends after this much content in each store, or after --duration")
	flags.DurationVar(&b.duration, "duration", time.Minute, "see --bytes")
	flags.DurationVar(&b.quiet, "quiet", 15*time.Second, "background work has ended after this time without writes")
	flags.Var(&b.huge, "huge", "size of the larger file of the part range")
	parts := flags.String("parts", "coded,three,weights,one8m,one4k,many4k,three4k,six4k,range,lookups",
		"what to measure")
	transports := flags.String("transports", "clear,TLS", "for clients, and between servers")
	if err := parse(flags, arguments, "bytes", "duration", "huge"); err != nil {
		return err
	}
	names := "Tiercel; MinIO"
	if b.weed != "" {
		names += "; SeaweedFS"
	}
	fmt.Fprintf(w, "%s\n| %s | | per second | rate : peer | CPU | device bytes | charged bytes |\n"+
		"|---|---|--:|--:|--:|--:|--:|\n", machine(), names)
	for key := range strings.SplitSeq(*parts, ",") {
		for b.transport = range strings.SplitSeq(*transports, ",") {
			i := slices.IndexFunc(costParts, func(p costPart) bool { return p.key == key })
			if i < 0 || (b.transport != "clear" && b.transport != "TLS") {
				return fmt.Errorf("%w: there is no part %q with the transport %q", errUsage, key, b.transport)
			}
			if err := inDirectory(b.dataDir, func(dir string) error { return b.run(dir, costParts[i]) }); err != nil {
				return fmt.Errorf("%s, %s: %w", key, b.transport, err)
			}
		}
	}
	return nil
}

func (b *costBench) run(dir string, part costPart) error {
	network, err := procs.NewNetwork(part.nodes, procs.Path{})
	if err != nil {
		return err
	}
	defer network.Close()
	b.dir = dir
	b.tls = nil
	b.network = network
	if b.transport == "TLS" {
		if err := b.issueCertificates(part.nodes); err != nil {
			return err
		}
	}
	stores := []*costStore{{name: "Tiercel"}, {name: "MinIO"}}
	defer stores[0].stop()
	defer stores[1].stop()
	if err := b.startTiercel(stores[0], part); err != nil {
		return err
	}
	if part.alone != nil {
		return part.alone(b, stores[0])
	}
	if err := b.startMinIO(stores[1], part); err != nil {
		return err
	}
	if b.weed != "" && part.nodes == 1 {
		stores = append(stores, &costStore{name: "SeaweedFS"})
		defer stores[2].stop()
		if err := b.startWeed(stores[2]); err != nil {
			return err
		}
	}
	generate := part.content
	if generate == nil {
		generate = loadgen.Random
	}
	content := generate(part.size)
	err = b.row(part, "PUT", content, stores)
	if err == nil && part.size >= 1<<20 { // evict leaves smaller files in the cache
		err = b.row(part, "GET", content, stores)
	}
	if err == nil && part.warm {
		err = b.warmRow(part, content, stores)
	}
	return err
}

// warmRow reads from the page cache, and then reports the memory of the servers.
func (b *costBench) warmRow(part costPart, content []byte, stores []*costStore) error {
	b.warm = true
	defer func() { b.warm = false }()
	part.name += ", warm"
	for _, s := range stores {
		s.files = min(s.files, warmFiles)
		// Each server reads other fragments, so all of them fill the cache.
		for _, c := range s.conns {
			l := loop{conns: []*conn{c}, count: s.files, op: func(w *worker, n uint64) (int64, string) {
				a, err := w.conn.do(request{method: "GET", path: fmt.Sprint(costBucket, "/", n), sink: io.Discard})
				return 0, failure(a, err, 200)
			}}
			if _, err := l.runWithoutFailures(); err != nil {
				return err
			}
			c.close()
		}
	}
	if err := b.row(part, "GET", content, stores); err != nil {
		return err
	}
	fmt.Fprintf(b.out, "| resident memory afterwards | %s | %d; %d MiB | | | | |\n",
		b.transport, stores[0].resident()>>20, stores[1].resident()>>20)
	return nil
}

// costTally is what one store has done for a row.
type costTally struct {
	rates           []float64 // requests per second, by round
	requests        uint64
	seconds         float64
	cpu             time.Duration
	device, charged int64
	chargedInTurns  int64
}

// row lets the stores take turns, until each has moved --bytes or worked for --duration, and for at least costRounds.
// Their processor time counts from the first turn until all are quiet. Writes are counted in two ways: at the block
// device, which all stores share, and as the bytes that the kernel has charged to each process. The device's counter
// can be attributed only during a store's own turn, so outside of it the charged bytes stand in.
func (b *costBench) row(part costPart, method string, content []byte, stores []*costStore) error {
	before := make([]costTally, len(stores))
	tallies := make([]costTally, len(stores))
	for i, s := range stores {
		before[i].cpu, before[i].charged = s.counters()
	}
	unfinished := func(t costTally) bool {
		return t.requests*uint64(part.size) < uint64(b.bytes) && t.seconds < b.duration.Seconds()
	}
	for round := 0; round < costRounds || slices.ContainsFunc(tallies, unfinished); round++ {
		for n := range stores {
			i := (round + n) % len(stores)
			err := b.turn(part, method, content, stores[i], stores, &tallies[i])
			if err = cmp.Or(b.ctx.Err(), err); err != nil {
				return fmt.Errorf("%s, %s: %w", method, stores[i].name, err)
			}
		}
	}
	if method == "PUT" {
		b.awaitQuiet(b.quiet, stores...)
	}
	for i, s := range stores {
		t := &tallies[i]
		cpu, charged := s.counters()
		t.cpu = cpu - before[i].cpu
		t.charged = charged - before[i].charged
		t.device += t.charged - t.chargedInTurns
	}
	b.report(part, method, tallies)
	return nil
}

// turn writes or reads the next files. Each turn uses other servers, and includes the writes that follow it.
func (b *costBench) turn(
	part costPart, method string, content []byte, s *costStore, all []*costStore, t *costTally,
) error {
	want := crc32.Checksum(content, castagnoli)
	// t.rates has one entry for each earlier turn, so this moves on to the next servers.
	conns := s.clients(len(t.rates)*part.clients, part.clients)
	l := loop{
		conns: conns, first: t.requests, duration: b.duration / costRounds,
		count: uint64(max(1, int(b.bytes)/costRounds/part.size)),
	}
	l.op = func(w *worker, n uint64) (int64, string) {
		q := request{method: method, path: fmt.Sprint(costBucket, "/", n), body: content}
		sum := crc32.New(castagnoli)
		if method == "GET" {
			// Reads start over when they have reached the last file that the PUT row has stored.
			q.path = fmt.Sprint(costBucket, "/", n%s.files)
			q.body = nil
			q.sink = sum
		}
		a, err := w.conn.do(q)
		if code := failure(a, err, 200); code != "" || q.sink == nil || sum.Sum32() == want {
			return 0, code
		}
		return 0, codeWrongContent
	}
	syscall.Sync()
	if method == "GET" && !b.warm { // a file may be read twice
		if err := evict(b.dir); err != nil {
			return err
		}
	}
	// The sync above keeps earlier writes out of this turn, and the one below forces this turn's to the device. The
	// other stores may write in the background meanwhile, so their charged bytes are subtracted.
	chargedBefore := chargedTo(s)
	allBefore := chargedTo(all...)
	deviceBefore, beforeErr := deviceWrites(b.dir)
	m, err := l.runWithoutFailures()
	// A store that defers its writes is charged the time that they take.
	m.Seconds += b.awaitQuiet(time.Second/4, s).Seconds()
	syscall.Sync()
	device, afterErr := deviceWrites(b.dir)
	charged := chargedTo(s) - chargedBefore
	byOthers := chargedTo(all...) - allBefore - charged
	for _, c := range l.conns {
		c.close()
	}
	t.rates = append(t.rates, float64(m.Operations)/m.Seconds)
	t.requests += m.Operations
	t.seconds += m.Seconds
	t.device += max(0, device-deviceBefore-byOthers)
	t.chargedInTurns += charged
	if method == "PUT" {
		s.files = t.requests
	}
	return errors.Join(beforeErr, err, afterErr)
}

// warmFiles is the number of files that warm GETs read. They fit into the page cache, but not into a read cache.
const warmFiles = 16

// awaitQuiet waits for an interval in which the stores write at most 16 MiB. It returns the time before that.
func (b *costBench) awaitQuiet(interval time.Duration, stores ...*costStore) (busy time.Duration) {
	for ; b.ctx.Err() == nil; busy += interval {
		before := chargedTo(stores...)
		time.Sleep(interval)
		if chargedTo(stores...)-before <= 16<<20 {
			break
		}
	}
	return busy
}

func (b *costBench) report(part costPart, method string, tallies []costTally) {
	each := func(digits int, unit string, of func(t costTally, requests float64) float64) string {
		var values []string
		for _, t := range tallies {
			values = append(values, fmt.Sprintf("%.*f", digits, of(t, float64(t.requests))))
		}
		return strings.Join(values, "; ") + unit
	}
	var ratios []string
	for _, peer := range tallies[1:] {
		ratios = append(ratios, quotient(tallies[0].rates, peer.rates))
	}
	size := float64(part.size)
	rateUnit := " MB"
	rateScale := size / 1e6
	cpuUnit := " s/GiB"
	cpuScale := 1 << 30 / size
	if part.size < 1<<20 {
		rateUnit = ""
		rateScale = 1
		cpuUnit = " ms"
		cpuScale = 1e3
	}
	fmt.Fprintf(b.out, "| %s %s | %s | %s | %s | %s | %s | %s |\n", method, part.name, b.transport,
		each(0, rateUnit, func(t costTally, n float64) float64 { return n / t.seconds * rateScale }),
		strings.Join(ratios, "; "),
		each(2, cpuUnit, func(t costTally, n float64) float64 { return t.cpu.Seconds() / n * cpuScale }),
		each(2, "", func(t costTally, n float64) float64 { return float64(t.device) / n / size }),
		each(2, "", func(t costTally, n float64) float64 { return float64(t.charged) / n / size }))
}

// ranges compares reads of 4 KiB in a huge file and in one of 128 MiB, through a node without a vote. The files are
// compressed zeros. Both have 256 ranges that are read, so that the caches of content help equally.
func (b *costBench) ranges(s *costStore) error {
	zeros, err := os.Open("/dev/zero")
	if err != nil {
		return err
	}
	defer func() { _ = zeros.Close() }() // it was only read
	sizes := []int64{int64(b.huge), 128 << 20}
	rest := b.newConn(s.cluster.Nodes[0].HTTP)
	defer rest.close()
	for _, size := range sizes {
		path := fmt.Sprint(filesRoute, costBucket, "/", size)
		// A declared size would have to fit on the disks without compression.
		a, err := rest.do(request{method: "PUT", path: path, stream: io.LimitReader(zeros, size), size: -1})
		if code := failure(a, err, 201); code != "" {
			return fmt.Errorf("store %s: %s", path, code)
		}
	}
	var seconds, cpu [2][]float64
	// A cluster of four has three voters. Only the fourth node is used, which must ask them for each lookup.
	l := loop{conns: s.conns[3:], duration: b.duration / (2 * costRounds)}
	want := make([]byte, 4096)
	for turn := range 2 * costRounds {
		i := turn % 2
		l.op = func(w *worker, _ uint64) (int64, string) {
			from := w.random.Int64N(256)*(sizes[i]/256) + 100_000
			a, err := w.conn.do(request{method: "GET", path: fmt.Sprint(costBucket, "/", sizes[i]),
				header: fmt.Sprintf("Range: bytes=%d-%d\r\n", from, from+4095)})
			if code := failure(a, err, 206); code != "" || bytes.Equal(a.body, want) {
				return 0, code
			}
			return 0, codeWrongContent
		}
		before := cpuOf(s.cluster)
		m, err := l.runWithoutFailures()
		if err != nil {
			return err
		}
		seconds[i] = append(seconds[i], m.Seconds/float64(m.Operations))
		cpu[i] = append(cpu[i], (cpuOf(s.cluster)-before).Seconds()/float64(m.Operations))
	}
	fmt.Fprintf(b.out, "\n%s: a range in %s takes %s times as long as in 128 MiB (%.2f ms), and %s times the CPU.\n",
		b.transport, sizeName(sizes[0]), quotient(seconds[0], seconds[1]), 1e3*median(seconds[1]),
		quotient(cpu[0], cpu[1]))
	return nil
}

// lookups sends HEAD requests through all nodes, and reports the share that the master's catalog has answered.
func (b *costBench) lookups(s *costStore) error {
	before := cpuOf(s.cluster)
	m, err := loop{conns: s.conns, duration: b.duration, op: func(w *worker, _ uint64) (int64, string) {
		a, err := w.conn.do(request{method: "HEAD", path: costBucket + "/first"})
		return 0, failure(a, err, 200)
	}}.runWithoutFailures()
	master, masterErr := s.cluster.Master(b.ctx)
	if err = cmp.Or(err, masterErr); err != nil {
		return err
	}
	answered := make([]float64, len(s.conns))
	all := 0.0
	for i := range answered {
		c := b.newConn(s.cluster.Nodes[i].HTTP)
		a, err := c.do(request{method: "GET", path: "/metrics"})
		c.close()
		if code := failure(a, err, 200); code != "" {
			return fmt.Errorf("read the metrics: %s", code)
		}
		answered[i] = numberAfter(a.body, "\ntiercel_catalog_lookups_total ")
		all += answered[i]
	}
	fmt.Fprintf(b.out, "\n%s: the master of %d nodes answers %.0f %% of %.0f lookups a second, at %.2f ms of CPU.\n",
		b.transport, len(answered), 100*answered[master.Number()-1]/all, float64(m.Operations)/m.Seconds,
		(cpuOf(s.cluster)-before).Seconds()*1e3/float64(m.Operations))
	return nil
}
