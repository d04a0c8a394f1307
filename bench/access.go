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
	principals := flags.Uint64("principals", 10_000, "in the log")
	files := flags.Uint64("files", 2000, "on each server")
	rounds := flags.Int("rounds", 31, "turns of each server")
	duration := flags.Duration("duration", time.Second, "of one turn")
	if err := parse(flags, arguments, "principals", "files", "rounds", "duration"); err != nil {
		return err
	}
	base := rig{cmp.Or(*old, r.binary), r.dataDir}
	return base.withReaders(0, *files, func(one loop) error {
		return r.withReaders(*principals, *files, func(many loop) error {
			var cpu [2][]float64
			var ratios []float64
			for round := range max(*rounds, minRounds) {
				for _, i := range []int{round % 2, 1 - round%2} {
					l := []loop{one, many}[i]
					l.duration = *duration
					m, err := l.runWithoutFailures()
					if err != nil {
						return err
					}
					cpu[i] = append(cpu[i], 1e6*m.ServerCPU.Seconds()/float64(m.Operations))
				}
				ratios = append(ratios, cpu[1][round]/cpu[0][round])
			}
			fmt.Fprintf(w, "%sCPU of a GET of 4 KiB: %.1f µs with one token, %.1f µs with %d principals: %s\n",
				machine(), median(cpu[0]), median(cpu[1]), *principals, ratioOf(ratios).change())
			return nil
		})
	})
}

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
			l.count, l.op = 0, sentBy(get(set, m.stored, 16), readers...)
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
