package main

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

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
		all[0], all[1] = append(all[0], pair[0]...), append(all[1], pair[1]...)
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
				cpu[i], operations[i] = cpu[i]+1e6*m.ServerCPU.Seconds(), operations[i]+float64(m.Operations)
			}
		}
		t[0], t[1] = append(t[0], cpu[0]/operations[0]), append(t[1], cpu[1]/operations[1])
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
			set, readers := newFileSet("/bench/small/", 4<<10, 0, 64), []string{admin}
			l := loop{addr: s.http, connections: 64, server: &s.process, count: files, op: sentBy(put(set), admin)}
			m, err := l.runWithoutFailures()
			if err == nil && principals > 0 {
				readers = make([]string, principals)
				l.count, l.op = principals, sentBy(createTokens(readers), admin)
				_, err = l.runWithoutFailures()
			}
			if err != nil {
				return err
			}
			lines := make([]string, max(len(readers), clientLines))
			for i := range lines { // the client shares the cores, so it must do equal work for both servers
				lines[i] = strings.Clone(readers[i%len(readers)])
			}
			l.count, l.op = warmUpReads, sentBy(get(set, m.stored, 16), lines...)
			if _, err := l.runWithoutFailures(); err != nil {
				return err
			}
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
