package main

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"tiercel/tools/procs"
)

// fairnessRun measures one tenant alone and next to an abusive one, by turns on one server.
type fairnessRun struct {
	rig
	uploads, idle, rounds int
	duration              time.Duration
	server                *server
	victim, abuser, watch string // Authorization lines of the tenants, and for the metrics
}

func fairnessCommand(w io.Writer, arguments []string) error {
	r := &fairnessRun{}
	flags := r.flags("fairness")
	flags.IntVar(&r.uploads, "uploads", 500, "slow uploads of the other tenant")
	flags.IntVar(&r.idle, "idle", 2000, "idle connections without a token")
	flags.IntVar(&r.rounds, "rounds", minRounds, "turns alone and under load")
	flags.DurationVar(&r.duration, "duration", time.Second, "of each workload in one turn")
	if err := parse(flags, arguments, "rounds", "duration"); err != nil {
		return err
	}
	return inDirectory(r.dataDir, func(dir string) error {
		tokens := filepath.Join(dir, "tokens.yaml")
		for scope, line := range map[string]*string{
			"--tenant=victim": &r.victim, "--tenant=abuser": &r.abuser, "--cluster": &r.watch,
		} {
			var err error
			if *line, err = r.fileToken(tokens, "read-write", scope); err != nil {
				return err
			}
		}
		return r.withServer(func(s *server) error {
			r.server = s
			return r.run(w)
		}, "--auth-tokens", tokens, "--s3", "off")
	})
}

var fairnessWorkloads = []string{"put 4 KiB", "get 4 KiB", "put 1 MiB"}

func (r *fairnessRun) run(w io.Writer) error {
	var alone, loaded [][]float64 // by round and workload
	for range r.rounds {
		rates, err := r.turn()
		if err != nil {
			return fmt.Errorf("alone: %w", err)
		}
		alone = append(alone, rates)
		stop, err := r.abuse()
		if err == nil {
			rates, err = r.turn()
		}
		if err = errors.Join(err, stop()); err != nil {
			return fmt.Errorf("under load: %w", err)
		}
		loaded = append(loaded, rates)
	}
	fmt.Fprintf(w, "%s%d slow uploads, %d idle connections; medians of %d rounds\n\n",
		machine(), r.uploads, r.idle, r.rounds)
	fmt.Fprintln(w, "| workload | alone, ops/s | under load, ops/s | kept |\n|---|--:|--:|--:|")
	for i, name := range fairnessWorkloads {
		a := medianAt(alone, i)
		l := medianAt(loaded, i)
		fmt.Fprintf(w, "| %s | %.0f | %.0f | %.0f %% |\n", name, a, l, 100*l/a)
	}
	return nil
}

func medianAt(rounds [][]float64, workload int) float64 {
	var rates []float64
	for _, round := range rounds {
		rates = append(rates, round[workload])
	}
	return median(rates)
}

// turn returns the victim's operations a second in each of fairnessWorkloads, on new connections.
func (r *fairnessRun) turn() (rates []float64, err error) {
	// After an error, measure skips the remaining workloads.
	measure := func(connections int, op operation) (m measurement) {
		if err == nil {
			m, err = loop{
				addr: r.server.http, connections: connections, duration: r.duration, timeout: 30 * time.Second,
				op: sentBy(op, r.victim),
			}.runWithoutFailures()
			rates = append(rates, float64(m.Operations)/m.Seconds)
		}
		return m
	}
	// Tier 0 leaves the tier to the path, and 64 is the number of directories. One read in 16 is verified.
	small := newFileSet("/bench/small/", 4<<10, 0, 64)
	stored := measure(64, put(small)).stored
	measure(64, get(small, stored, 16))
	measure(16, put(newFileSet("/bench/large/", 1<<20, 0, 64)))
	return rates, err
}

// abuse opens the idle connections and the slow uploads, each of which sends 200 kB of 500 kB and then pauses. stop
// closes them, and returns an error if the server has ended an upload, which would make the load lighter. The uploads
// thus stay in flight, and hold whatever the server reserves for them.
func (r *fairnessRun) abuse() (stop func() error, err error) {
	var uploads, idle []net.Conn
	var sending sync.WaitGroup
	stop = func() (err error) {
		// An upload that is still in flight has no response, so a read from it must time out.
		for _, c := range uploads {
			_ = c.SetReadDeadline(time.Now().Add(time.Millisecond)) // the read reports a closed connection
			if _, e := c.Read(make([]byte, 1)); !errors.Is(e, os.ErrDeadlineExceeded) {
				err = errors.New("the server has ended a slow upload")
			}
		}
		for _, c := range append(uploads, idle...) {
			_ = c.Close() // nothing was to be stored
		}
		sending.Wait()
		return errors.Join(err, r.awaitUploads(0))
	}
	content := make([]byte, 200_000)
	for i := range r.uploads {
		c, err := net.Dial("tcp", r.server.http)
		if err != nil {
			return stop, err
		}
		uploads = append(uploads, c)
		head := fmt.Appendf(nil, "PUT %s/slow/%d HTTP/1.1\r\nHost: %s\r\n%sContent-Length: 500000\r\n\r\n",
			filesRoute, i, r.server.http, r.abuser)
		sending.Go(func() { _, _ = (&net.Buffers{head, content}).WriteTo(c) }) // stop reports a failure
	}
	if err := r.awaitUploads(r.uploads); err != nil {
		return stop, err
	}
	for i := range r.idle {
		// The server limits the connections from one address. These come from four, so that it does not close half of
		// them.
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i%4))}}
		c, err := from.Dial("tcp", r.server.http)
		if err != nil {
			return stop, err
		}
		idle = append(idle, c)
	}
	return stop, nil
}

// awaitUploads waits until the server has exactly n requests in flight, besides the one for its metrics.
func (r *fairnessRun) awaitUploads(n int) error {
	c := newConn(r.server.http, time.Minute)
	want := fmt.Appendf(nil, "\ntiercel_http_requests_in_flight %d\n", n+1)
	defer c.close()
	if !procs.Until(time.Minute, func() bool {
		a, err := c.do(request{method: "GET", path: "/metrics", header: r.watch})
		return err == nil && bytes.Contains(a.body, want)
	}) {
		return fmt.Errorf("the server does not have %d uploads in flight after a minute", n)
	}
	return nil
}

// accessCommand compares the CPU of a small GET on two servers, by turns. One has a single token in a file. The other
// has many principals in its log, each with eight grants, and every request uses a random one.
func accessCommand(w io.Writer, arguments []string) error {
	var r rig
	flags := r.flags("access")
	old := flags.String("old", "", "the `program` with one token; default: --binary")
	principals := flags.Uint64("principals", 10_000, "in the log; 0 compares two equal servers")
	files := flags.Uint64("files", 2000, "on each server")
	pairs := flags.Int("pairs", 3, "of servers, one after the other")
	rounds := flags.Int("rounds", 15, "of each pair")
	duration := flags.Duration("duration", time.Second, "for which each server runs in a round")
	if err := parse(flags, arguments, "files", "pairs", "rounds", "duration"); err != nil {
		return err
	}
	fmt.Fprint(w, machine())
	base := rig{cmp.Or(*old, r.binary), r.dataDir}
	var all accessRounds
	for range *pairs {
		var pair accessRounds
		if err := base.withReaders(0, *files, func(one loop) error {
			return r.withReaders(*principals, *files, func(many loop) error {
				return pair.measure([2]loop{one, many}, max(*rounds, minRounds), *duration)
			})
		}); err != nil {
			return err
		}
		fmt.Fprintln(w, "CPU of a GET of 4 KiB:", pair.describe(*principals))
		all[0] = append(all[0], pair[0]...)
		all[1] = append(all[1], pair[1]...)
	}
	if *pairs > 1 {
		fmt.Fprintln(w, "all pairs:", all.describe(*principals))
	}
	return nil
}

// accessRounds has the microseconds of CPU for a request in each round: with one token, and with many.
type accessRounds [2][]float64

// The speed of a shared machine drifts within a second, so turns are short. A round sums several of them, so that it
// includes garbage collections.
const turnsOfARound = 10

func (t *accessRounds) measure(loops [2]loop, rounds int, duration time.Duration) error {
	for i := range loops {
		l := &loops[i]
		for range l.connections {
			c := newConn(l.addr, time.Minute)
			defer c.close()
			l.conns = append(l.conns, c)
		}
		l.duration = duration / turnsOfARound
	}
	for range rounds {
		var cpu, operations [2]float64
		for turn := range turnsOfARound {
			for _, i := range []int{turn % 2, 1 - turn%2} {
				loops[i].first += 1 << 32 // seeds the choice of files and principals
				m, err := loops[i].runWithoutFailures()
				if err != nil {
					return err
				}
				cpu[i] += 1e6 * m.ServerCPU.Seconds()
				operations[i] += float64(m.Operations)
			}
		}
		t[0] = append(t[0], cpu[0]/operations[0])
		t[1] = append(t[1], cpu[1]/operations[1])
	}
	return nil
}

func (t *accessRounds) describe(principals uint64) string {
	ratios := make([]float64, len(t[0]))
	for round := range ratios {
		ratios[round] = t[1][round] / t[0][round]
	}
	r := ratioOf(ratios)
	return fmt.Sprintf("%.1f µs with one token, %.1f µs with %d principals: %s (%s to %s)", median(t[0]), median(t[1]),
		principals, r.change(), ratio{Median: r.Low}.change(), ratio{Median: r.High}.change())
}

// The client chooses among at least clientLines tokens. Nearly all of so many are used during the warm-up.
const clientLines, warmUpReads = 10_000, 50_000

// withReaders runs fn with a loop that reads from a new server. Without principals it uses a token of the file.
func (r *rig) withReaders(principals, files uint64, fn func(loop) error) error {
	return inDirectory(r.dataDir, func(dir string) error {
		tokens := filepath.Join(dir, "tokens.yaml")
		admin, err := r.fileToken(tokens, "admin", "--tenant=acme")
		if err != nil {
			return err
		}
		return r.withServerIn(dir, func(s *server) error {
			set := newFileSet("/bench/small/", 4<<10, 0, 64)
			readers := []string{admin}
			l := loop{addr: s.http, connections: 64, server: &s.process, count: files, op: sentBy(put(set), admin)}
			m, err := l.runWithoutFailures()
			if err == nil && principals > 0 {
				readers = make([]string, principals)
				l.count = principals
				l.op = sentBy(createTokens(readers), admin)
				_, err = l.runWithoutFailures()
			}
			if err != nil {
				return err
			}
			// Each line is a separate copy, so that one token costs the client as many cache misses as many tokens do.
			lines := make([]string, max(len(readers), clientLines))
			for i := range lines { // the client shares the cores, so it must do equal work for both servers
				lines[i] = strings.Clone(readers[i%len(readers)])
			}
			l.count = warmUpReads
			l.op = sentBy(get(set, m.stored, 16), lines...)
			if _, err := l.runWithoutFailures(); err != nil {
				return err
			}
			// The count was that of the warm-up. The caller limits its turns by time instead.
			l.count = 0
			return fn(l)
		}, "--auth-tokens", tokens, "--s3", "off")
	})
}

// createTokens creates principal n, and stores its Authorization line in lines[n].
func createTokens(lines []string) operation {
	return func(w *worker, n uint64) (int64, string) {
		body := fmt.Appendf(nil, `{"name":"job-%d","grants":[`, n)
		for i := range 7 {
			body = fmt.Appendf(body, `{"prefix":"/jobs/%d/%d/","actions":["read","write"]},`, n, i)
		}
		a, err := w.conn.do(request{
			method: "POST", path: "/api/v1/storage/tokens", header: "Content-Type: application/json\r\n",
			body: append(body, `{"prefix":"/bench/","actions":["read"]}]}`...),
		})
		var created struct{ Token string }
		if code := failure(a, err, 201); code != "" || json.Unmarshal(a.body, &created) != nil {
			return 0, cmp.Or(code, codeWrongContent)
		}
		lines[n] = bearerLine(created.Token)
		return 0, ""
	}
}

// sentBy gives each request of op a random one of the Authorization lines.
func sentBy(op operation, lines ...string) operation {
	return func(w *worker, n uint64) (int64, string) {
		w.conn.header = lines[w.random.IntN(len(lines))]
		return op(w, n)
	}
}

// fileToken adds a token to a file, and returns its Authorization line.
func (r *rig) fileToken(file, role, scope string) (string, error) {
	token, err := exec.Command(r.binary, "token", "create", "--file", file, "--name", rand.Text(), "--role", role,
		scope).Output()
	if err != nil {
		return "", fmt.Errorf("create a token: %w", err)
	}
	return bearerLine(strings.TrimSpace(string(token))), nil
}

func bearerLine(token string) string { return "Authorization: Bearer " + token + "\r\n" }
