package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

const (
	growthBatch    = 1000    // files in one request
	referenceFiles = 100_000 // of the server to which each size is compared
	growthRounds   = 10      // in which the two take turns
)

// growth fills the catalog of one server in steps, and measures the same things at each size.
type growth struct {
	out    io.Writer
	server *server
	stored
}

// stored describes the files of a server. With --keep it is saved next to the data directory.
type stored struct {
	Random bool
	Files  uint64 // of batches
	Puts   uint64 // single files, which have their own names
}

func growthCommand(w io.Writer, arguments []string) error {
	var r rig
	g := &growth{out: w}
	flags := r.flags("growth")
	most := flags.Uint64("files", 10_000_000, "of the last step; each needs about 600 bytes of disk")
	flags.BoolVar(&g.Random, "random", false, "random names instead of ascending ones")
	deletions := flags.Uint64("delete", 0, "then delete that many of the first files, and time listings")
	cache := flags.String("index-cache", "", "of the server; empty: its default")
	keep := flags.String("keep", "", "`directory` that keeps the files; a later run continues with them")
	offline := flags.Bool("offline", false, "then time fsck, and a recovery after the loss of the log")
	if err := parse(flags, arguments, "files"); err != nil {
		return err
	}
	if *deletions > 0 && *keep != "" {
		return fmt.Errorf("%w: a later run could not continue after --delete, so leave out --keep", errUsage)
	}
	var extra []string
	if *cache != "" {
		extra = []string{"--index-cache", *cache}
	}
	fmt.Fprintf(w, "%s\n| files | CPU µs: a file of a batch | a PUT | a GET | a listing page | peak MiB | disk MiB | "+
		"restart after a kill, s |\n|--:|--:|--:|--:|--:|--:|--:|--:|\n", machine())
	run := func(s *server) error {
		g.server = s
		err := g.grow(*most, func(fn func(*server) error) error { return r.withServer(fn, extra...) })
		if err == nil && *offline {
			err = g.offline()
		}
		if err == nil && *deletions > 0 {
			err = g.listAfterDeletes(min(*deletions, g.Files))
		}
		return err
	}
	if *keep != "" {
		return r.withServerIn(*keep, run, extra...)
	}
	return r.withServer(run, extra...)
}

// grow measures each power of ten that the server has not reached yet, and the last size.
func (g *growth) grow(most uint64, withReference func(func(*server) error) error) error {
	name := filepath.Join(g.server.dir, "growth.json")
	// The file is empty while a step runs, so a run that has failed leaves one that cannot be parsed.
	if saved, err := os.ReadFile(name); err == nil {
		if err := json.Unmarshal(saved, &g.stored); err != nil {
			return fmt.Errorf("%s: an earlier run has failed; delete the directory: %w", name, err)
		}
	}
	for files := uint64(referenceFiles); ; files *= 10 {
		if files <= g.Files && files < most {
			continue
		}
		err := withReference(func(s *server) error {
			if err := os.WriteFile(name, nil, 0o600); err != nil { // the files are unknown until the step has ended
				return err
			}
			return g.step(min(files, most), &growth{server: s, stored: stored{Random: g.Random}})
		})
		if err != nil {
			return err
		}
		saved, _ := json.Marshal(g.stored) // cannot fail
		if err := os.WriteFile(name, saved, 0o600); err != nil || files >= most {
			return err
		}
	}
}

// offline times fsck and recover, and reads files from the recovered node. It first removes the log, the snapshots and
// the index, so that the catalog comes from the archive.
func (g *growth) offline() error {
	timed := func(arguments ...string) error {
		cmd := exec.Command(g.server.command[0], append(arguments, "--data-dir", g.server.data)...)
		begin := time.Now()
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", arguments[0], err, out)
		}
		usage, _ := cmd.ProcessState.SysUsage().(*syscall.Rusage)
		_, err := fmt.Fprintf(g.out, "\n%s: %.0f s, peak %d MiB\n", arguments[0], time.Since(begin).Seconds(),
			usage.Maxrss>>10) // KiB on Linux
		return err
	}
	err := g.server.stop()
	if err == nil {
		err = timed("fsck", "--quiet")
	}
	for _, lost := range []string{"log", "snapshots", "index"} {
		if err == nil {
			err = os.RemoveAll(filepath.Join(g.server.data, lost))
		}
	}
	if err == nil {
		err = timed("recover", "--yes")
	}
	if err == nil {
		err = g.restart()
		fmt.Fprintf(g.out, "\nthe first start after it: %.0f s\n", g.server.started.Seconds())
	}
	return err
}

// restart starts the stopped server, and reads a sample of its files.
func (g *growth) restart() error {
	err := g.server.start()
	if err == nil {
		_, err = loop{addr: g.server.http, connections: 16, count: 25_000, op: g.get}.runWithoutFailures()
	}
	return err
}

// listAfterDeletes deletes files, and times the first page of their directory without waiting for the server to settle.
func (g *growth) listAfterDeletes(count uint64) error {
	firstPage := fetch(filesRoute + "?limit=100&prefix=/bench/growth/")
	times := func(when string) error {
		fmt.Fprintf(g.out, "\nthree listings %s, ms:", when)
		for range 3 {
			m, err := loop{addr: g.server.http, connections: 1, count: 1, op: firstPage}.runWithoutFailures()
			if err != nil {
				return err
			}
			fmt.Fprintf(g.out, " %.1f", m.P50.Seconds()*1000)
		}
		_, err := fmt.Fprintln(g.out)
		return err
	}
	deleting := loop{addr: g.server.http, connections: 64, count: count, op: g.remove}
	if _, err := deleting.runWithoutFailures(); err != nil {
		return err
	}
	if err := times(fmt.Sprintf("after %d deletes", count)); err != nil {
		return err
	}
	g.server.child.Kill()
	if err := g.server.start(); err != nil {
		return err
	}
	return times("after a kill and a restart")
}

// appendPath appends the path of file n.
func (g *growth) appendPath(b []byte, n uint64) []byte {
	if g.Random {
		n = bits.ReverseBytes64(n*0x9e3779b97f4a7c15) * 0xc2b2ae3d27d4eb4f // a permutation
	}
	return fmt.Appendf(b, "/bench/growth/%016x", n)
}

// fill returns the loop that stores files up to a total.
func (g *growth) fill(total uint64) loop {
	first := g.Files / growthBatch
	batches := (max(total, g.Files) - g.Files) / growthBatch
	g.Files += batches * growthBatch
	return loop{connections: 4, first: first, count: batches, op: g.putBatch}
}

// growthWork has the requests that both servers get. Each call returns the next ones of its kind.
var growthWork = []func(g *growth) loop{
	func(g *growth) loop {
		// Single files are numbered from 2^40, far above those of the batches, which get and list rely on.
		const count, singleFiles = 5000, 1 << 40
		g.Puts += count
		return loop{connections: 64, first: singleFiles + g.Puts - count, count: count, op: g.put}
	},
	// For reads, first only seeds the choice of files. A fixed one would read the same, cached files in each round.
	func(g *growth) loop { return loop{connections: 64, first: rand.Uint64(), count: 20_000, op: g.get} },
	func(g *growth) loop { return loop{connections: 4, first: rand.Uint64(), count: 2000, op: g.list} },
}

// inTurns runs rounds of work on the servers in turn, and waits until they are idle. For each it returns the processor
// time of an operation in µs. peak is the memory of the first.
func inTurns(rounds int, work func(*growth) loop, all ...*growth) (cpu []float64, peak int64, err error) {
	before := make([]used, len(all))
	operations := make([]uint64, len(all))
	for round := range rounds {
		for i, g := range all {
			l := work(g)
			if l.addr = g.server.http; round == 0 {
				before[i], err = loop{server: &g.server.process}.usage(true)
			}
			operations[i] += l.count
			// A server that already has its files gets a count of 0, which a loop would take as no limit.
			if err == nil && l.count > 0 {
				_, err = l.runWithoutFailures()
			}
			if err != nil {
				return nil, 0, err
			}
		}
	}
	cpu = make([]float64, len(all))
	// Backwards, so that peak ends up as that of the first server.
	for i, g := range slices.Backward(all) {
		after, err := loop{server: &g.server.process}.settle()
		if err != nil {
			return nil, 0, err
		}
		if peak = after.peak; operations[i] > 0 {
			cpu[i] = float64((after.server - before[i].server).Microseconds()) / float64(operations[i])
		}
	}
	return cpu, peak, nil
}

// step stores files up to a total, compares requests with those to a small server, kills and restarts the server, and
// prints a row.
func (g *growth) step(total uint64, reference *growth) error {
	_, _, err := inTurns(1, func(g *growth) loop { return g.fill(min(total, referenceFiles)) }, reference)
	if err != nil {
		return err
	}
	cpu, peak, err := inTurns(1, func(g *growth) loop { return g.fill(total) }, g)
	if err != nil {
		return err
	}
	row := fmt.Sprintf("| %d | %.0f |", g.Files, cpu[0]/growthBatch)
	for _, work := range growthWork {
		var most int64
		for _, rounds := range []int{1, growthRounds} { // the first warms up
			if cpu, most, err = inTurns(rounds, work, g, reference); err != nil {
				return err
			}
			peak = max(peak, most)
		}
		row += fmt.Sprintf(" %.0f (× %.1f) |", cpu[0], cpu[0]/cpu[1])
	}
	g.server.child.Kill()
	disk, _, err := diskUsage(g.server.data)
	if err == nil {
		err = g.restart()
	}
	if err == nil {
		_, err = fmt.Fprintf(g.out, "%s %d | %d | %.1f |\n", row, peak>>20, disk>>20, g.server.started.Seconds())
	}
	return err
}

// settle waits until the server is idle, and returns what it has used so far. Compactions and snapshots thus count
// for the work that has caused them.
func (l loop) settle() (used, error) {
	const period = 500 * time.Millisecond
	before, err := l.usage(false)
	for left := 10 * time.Minute; err == nil; left -= period {
		if left <= 0 {
			return used{}, errors.New("the server is still busy after ten minutes; see 'tiercel jobs'")
		}
		time.Sleep(period)
		var now used
		// The server is idle if it has used at most 5 % of a core. That last period is not charged.
		if now, err = l.usage(false); now.server-before.server <= period/20 {
			return used{server: before.server, peak: now.peak}, err
		}
		before = now
	}
	return used{}, err
}

// appendContent appends the content of file n: 12 decimal digits, which are also valid base64 of 9 bytes.
func appendContent(b []byte, n uint64) []byte { return strconv.AppendUint(b, 1e11+n%9e11, 10) }

func (g *growth) putBatch(w *worker, batch uint64) (int64, string) {
	body := make([]byte, 0, 80*growthBatch)
	for n := batch * growthBatch; n < (batch+1)*growthBatch; n++ {
		body = append(g.appendPath(append(body, `{"path":"`...), n), `","data_base64":"`...)
		body = append(appendContent(body, n), "\"}\n"...)
	}
	return postLines(w, body)
}

// postLines stores a batch in NDJSON.
func postLines(w *worker, body []byte) (int64, string) {
	a, err := w.conn.do(request{
		method: "POST", path: "/api/v1/storage/batch?answer=failures", body: body,
		header: "Content-Type: application/x-ndjson\r\n",
	})
	if code := failure(a, err, 200); code != "" || bytes.HasSuffix(a.body, []byte(`"failed":0}`+"\n")) {
		return 0, code
	}
	return 0, "items_failed"
}

func (g *growth) put(w *worker, n uint64) (int64, string) {
	a, err := w.conn.do(request{
		method: "PUT", path: string(g.appendPath([]byte(filesRoute), n)), body: appendContent(nil, n),
	})
	return 0, failure(a, err, 201)
}

func (g *growth) remove(w *worker, n uint64) (int64, string) {
	a, err := w.conn.do(request{method: "DELETE", path: string(g.appendPath([]byte(filesRoute), n))})
	return 0, failure(a, err, 204)
}

// get reads a random file of the batches, and compares its content.
func (g *growth) get(w *worker, _ uint64) (int64, string) {
	n := w.random.Uint64N(g.Files)
	a, err := w.conn.do(request{method: "GET", path: string(g.appendPath([]byte(filesRoute), n))})
	if code := failure(a, err, 200); code != "" ||
		base64.StdEncoding.EncodeToString(a.body) == string(appendContent(nil, n)) {
		return a.length, code
	}
	return 0, codeWrongContent
}

// list reads a page of 100 files near a random one.
func (g *growth) list(w *worker, n uint64) (int64, string) {
	path := g.appendPath([]byte(filesRoute+"?limit=100&prefix="), w.random.Uint64N(g.Files))
	// Shorten the file's name to a prefix that enough files share to fill the page: 256 with ascending names, and on
	// average at least 200 with random ones.
	cut := 2 // hexadecimal digits
	if g.Random {
		cut = 16 - (bits.Len64(g.Files/200)-1)/4
	}
	return fetch(string(path[:len(path)-cut]))(w, n)
}
