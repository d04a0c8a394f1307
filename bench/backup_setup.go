package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/time/rate"

	"tiercel/tools/procs"
)

const (
	backupBucket = "backups"
	backupBatch  = 1000 // files in a request, and in a directory
	relayBurst   = 256 << 10
)

// backupTarget is MinIO behind a TCP relay.
type backupTarget struct {
	client        *minio.Client // bypasses the relay
	dir, endpoint string
	up, down      relayDirection
}

// relayDirection counts and limits the traffic of all connections in one direction.
type relayDirection struct {
	bytes   atomic.Int64
	limiter *rate.Limiter
}

func withBackupTarget(ctx context.Context, program, dir string, fn func(*backupTarget) error) error {
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer relay.Close()
	addr, err := freeAddress()
	dir, dirErr := filepath.Abs(dir)
	client, clientErr := minio.New(addr, &minio.Options{Creds: credentials.NewStaticV4("tiercel", minioSecret, "")})
	if err := cmp.Or(err, dirErr, clientErr); err != nil {
		return err
	}
	cmd := minioCommand(ctx, program, dir, []string{"server", "--quiet", "--address", addr, dir + "/minio"})
	cmd.Env = append(cmd.Env, "MINIO_STORAGE_CLASS_STANDARD=") // one disk has no parity
	cmd.Stderr = os.Stderr
	p, err := procs.Launch(cmd)
	if err != nil {
		return err
	}
	defer p.Kill()
	procs.Until(procs.Timeout, func() bool {
		err = client.MakeBucket(ctx, backupBucket, minio.MakeBucketOptions{})
		return err == nil || !p.Running()
	})
	if err != nil {
		return fmt.Errorf("create a bucket in MinIO: %w", err)
	}
	t := &backupTarget{client: client, dir: dir, endpoint: "http://" + relay.Addr().String()}
	t.up.limiter = rate.NewLimiter(rate.Inf, relayBurst)
	t.down.limiter = rate.NewLimiter(rate.Inf, relayBurst)
	go func() {
		for near, err := relay.Accept(); err == nil; near, err = relay.Accept() {
			far, err := net.Dial("tcp", addr)
			if err != nil {
				_ = near.Close() // the client reports it
				continue
			}
			go t.up.forward(ctx, far, near)
			go t.down.forward(ctx, near, far)
		}
	}()
	return fn(t)
}

func (d *relayDirection) forward(ctx context.Context, to, from net.Conn) {
	defer to.Close()
	for buf := make([]byte, relayBurst/4); ; {
		n, err := from.Read(buf)
		if err != nil || d.limiter.WaitN(ctx, n) != nil {
			return
		}
		d.bytes.Add(int64(n))
		if _, err := to.Write(buf[:n]); err != nil {
			return
		}
	}
}

func (t *backupTarget) limit(megabits int) {
	t.up.limiter.SetLimit(rate.Limit(megabits) * 1e6 / 8)
	t.down.limiter.SetLimit(t.up.limiter.Limit())
}

// command returns a command with the target's credentials, whose cache and temporary files are on the measured disk.
func (t *backupTarget) command(ctx context.Context, program string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, arguments...)
	cmd.Env = []string{
		"HOME=" + t.dir, "TMPDIR=" + t.dir, "RESTIC_PASSWORD=" + minioSecret,
		"AWS_ACCESS_KEY_ID=tiercel", "AWS_SECRET_ACCESS_KEY=" + minioSecret,
	}
	return cmd
}

func (t *backupTarget) usage(ctx context.Context, dir string) (objects int, size int64, err error) {
	for o := range t.client.ListObjects(ctx, backupBucket, minio.ListObjectsOptions{Prefix: dir, Recursive: true}) {
		objects++
		size += o.Size
		err = cmp.Or(err, o.Err)
	}
	return objects, size, err
}

// backupFiles are numbered files in a server, and also in a local directory unless dir is empty.
type backupFiles struct {
	addr, dir string
	count     int
	size      int64 // of each
}

func backupPath(n int) string { return fmt.Sprintf("/files/%05d/%03d", n/backupBatch, n%backupBatch) }

// content never repeats. restic would deduplicate or compress that of loadgen.
func (f backupFiles) content(n int, version byte) []byte {
	seed := [32]byte{version}
	content := make([]byte, f.size)
	copy(seed[1:], fmt.Sprint(n))
	_, _ = rand.NewChaCha8(seed).Read(content) // never fails
	return content
}

func (f backupFiles) writeLocal(n int, content []byte) error {
	if f.dir == "" {
		return nil
	}
	name := f.dir + backupPath(n)
	if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
		return err
	}
	return os.WriteFile(name, content, 0o600)
}

// put writes each of the first count files once for each version, in that order, so the last version remains.
func (f backupFiles) put(count int, versions ...byte) error {
	c := newConn(f.addr, time.Hour)
	defer c.close()
	for i := range count * len(versions) {
		n := i / len(versions)
		content := f.content(n, versions[i%len(versions)])
		a, err := c.do(request{method: "PUT", path: filesRoute + backupPath(n), body: content})
		if code := failure(a, err, 201, 200); code != "" {
			return fmt.Errorf("store %s: %s", backupPath(n), code)
		}
		if err := f.writeLocal(n, content); err != nil {
			return err
		}
	}
	return nil
}

func (f backupFiles) putBatches() error {
	fill := loop{addr: f.addr, connections: 2, count: uint64(f.count+backupBatch-1) / backupBatch}
	fill.op = func(w *worker, batch uint64) (int64, string) {
		var body []byte
		for n := int(batch) * backupBatch; n < min(int(batch+1)*backupBatch, f.count); n++ {
			content := f.content(n, 0)
			body = fmt.Appendf(body, `{"path":%q,"data_base64":"%s"}`+"\n", backupPath(n),
				base64.StdEncoding.EncodeToString(content))
			if err := f.writeLocal(n, content); err != nil {
				return 0, err.Error()
			}
		}
		return postLines(w, body)
	}
	_, err := fill.runWithoutFailures()
	return err
}

// verify compares both copies of a file with its version 0.
func (f backupFiles) verify(n int) error {
	c := newConn(f.addr, time.Hour)
	path := backupPath(n)
	want := f.content(n, 0)
	defer c.close()
	if a, err := c.do(request{method: "GET", path: filesRoute + path}); !bytes.Equal(a.body, want) {
		return errors.Join(fmt.Errorf("the restored %s differs: status %d, %d bytes", path, a.status, a.length), err)
	}
	if f.dir == "" {
		return nil
	}
	if got, err := os.ReadFile(f.dir + path); !bytes.Equal(got, want) {
		return errors.Join(fmt.Errorf("the restored %s differs", f.dir+path), err)
	}
	return nil
}
