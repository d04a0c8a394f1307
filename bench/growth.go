package main

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"strconv"
	"time"
)

// growthBatch files travel in one request.
const growthBatch = 1000

// growth fills the catalog of one server in steps, and measures the same things at each size.
type growth struct {
	out    io.Writer
	server *server
	random bool
	files  uint64 // stored so far
	puts   uint64 // single files, which have their own names
}

func growthCommand(w io.Writer, arguments []string) error {
	var r rig
	g, flags := &growth{out: w}, r.flags("growth")
	most := flags.Uint64("files", 10_000_000, "of the last step; each needs about 600 bytes of disk")
	flags.BoolVar(&g.random, "random", false, "random names instead of ascending ones")
	deletions := flags.Uint64("delete", 0, "then delete that many of the first files, and time listings")
	cache := flags.String("index-cache", "", "of the server; empty: its default")
	if err := parse(flags, arguments, "files"); err != nil {
		return err
	}
	var extra []string
	if *cache != "" {
		extra = []string{"--index-cache", *cache}
	}
	fmt.Fprintf(w, "%s\n| files | CPU µs: a file of a batch | a PUT | a GET | a listing page | peak MiB | disk MiB | "+
		"restart after a kill, s |\n|--:|--:|--:|--:|--:|--:|--:|--:|\n", machine())
	return r.withServer(func(s *server) error {
		g.server = s
		for files := uint64(100_000); g.files+growthBatch <= *most; files *= 10 {
			if err := g.step(min(files, *most)); err != nil {
				return err
			}
		}
		if *deletions == 0 {
			return nil
		}
		return g.listAfterDeletes(min(*deletions, g.files))
	}, extra...)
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
	if g.random {
		n = bits.ReverseBytes64(n*0x9e3779b97f4a7c15) * 0xc2b2ae3d27d4eb4f // a permutation
	}
	return fmt.Appendf(b, "/bench/growth/%016x", n)
}

// step stores files up to a total, kills and restarts the server, and prints a row.
func (g *growth) step(total uint64) error {
	const samples, singleFiles = 50_000, 1 << 40
	first, batches := g.files/growthBatch, (total-g.files)/growthBatch
	g.files += batches * growthBatch
	loops := []loop{
		{connections: 4, first: first, count: batches, op: g.putBatch},
		{connections: 64, first: singleFiles + g.puts, count: samples, op: g.put},
		{connections: 64, count: samples, op: g.get},
		{connections: 4, count: samples / 10, op: g.list},
	}
	g.puts += samples
	row, peak := fmt.Sprintf("| %d |", g.files), int64(0)
	for i, l := range loops {
		l.addr, l.server = g.server.http, &g.server.process
		m, err := l.runWithoutFailures()
		if err != nil {
			return err
		}
		later, err := l.settle()
		if err != nil {
			return err
		}
		cpu := float64((m.ServerCPU + later.server).Microseconds()) / float64(m.Operations)
		if i == 0 {
			cpu /= growthBatch
		}
		row, peak = row+fmt.Sprintf(" %.0f |", cpu), max(peak, later.peak)
	}
	g.server.child.Kill()
	disk, _, err := diskUsage(g.server.data)
	if err == nil {
		err = g.server.start()
	}
	if err == nil {
		_, err = loop{addr: g.server.http, connections: 16, count: samples / 2, op: g.get}.runWithoutFailures()
	}
	if err == nil {
		_, err = fmt.Fprintf(g.out, "%s %d | %d | %.1f |\n", row, peak>>20, disk>>20, g.server.started.Seconds())
	}
	return err
}

// settle waits until the server is idle, and returns what it has used meanwhile. Compactions and snapshots thus count
// for the work that has caused them.
func (l loop) settle() (used, error) {
	const period = 500 * time.Millisecond
	first, err := l.usage(false)
	for before, left := first, 10*time.Minute; err == nil; left -= period {
		if left <= 0 {
			return used{}, errors.New("the server is still busy after ten minutes; see 'tiercel jobs'")
		}
		time.Sleep(period)
		var now used
		if now, err = l.usage(false); now.server-before.server <= period/20 {
			return used{server: before.server - first.server, peak: now.peak}, err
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
	n := w.random.Uint64N(g.files)
	a, err := w.conn.do(request{method: "GET", path: string(g.appendPath([]byte(filesRoute), n))})
	if code := failure(a, err, 200); code != "" ||
		base64.StdEncoding.EncodeToString(a.body) == string(appendContent(nil, n)) {
		return a.length, code
	}
	return 0, codeWrongContent
}

// list reads a page of 100 files near a random one.
func (g *growth) list(w *worker, n uint64) (int64, string) {
	path := g.appendPath([]byte(filesRoute+"?limit=100&prefix="), w.random.Uint64N(g.files))
	cut := 2 // hexadecimal digits
	if g.random {
		cut = 16 - (bits.Len64(g.files/200)-1)/4
	}
	return fetch(string(path[:len(path)-cut]))(w, n)
}
