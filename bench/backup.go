package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"tiercel/tools/procs"
)

// backupBench compares 'tiercel backup' with restic.
type backupBench struct {
	rig
	ctx             context.Context
	out             io.Writer
	minio, restic   string
	size, smallSize byteSize
	files, megabits int

	// Each part has its own:
	source *server
	target *backupTarget
	set    backupFiles
}

func backupCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &backupBench{ctx: ctx, out: w, size: 1 << 30, smallSize: 1 << 10}
	flags := b.flags("backup")
	chosen := flags.String("parts", "loopback,link,second,small", "what to measure")
	flags.StringVar(&b.minio, "minio", "minio", "the `program` of MinIO")
	flags.StringVar(&b.restic, "restic", "restic", "the `program` of restic; empty skips it")
	flags.Var(&b.size, "size", "of all large files together")
	flags.IntVar(&b.megabits, "rate", 200, "of the limited link in `Mbit/s`")
	flags.IntVar(&b.files, "files", 5_000_000, "number of small files")
	flags.Var(&b.smallSize, "small-size", "of each small file")
	if err := parse(flags, arguments, "size", "rate", "files", "small-size"); err != nil {
		return err
	}
	parts := map[string]func() error{"loopback": b.loopback, "link": b.link, "second": b.second, "small": b.small}
	fmt.Fprint(w, machine())
	for name := range strings.SplitSeq(*chosen, ",") {
		if parts[name] == nil {
			return fmt.Errorf("%w: there is no part %q", errUsage, name)
		}
		if err := b.withServer(func(s *server) error {
			return withBackupTarget(ctx, b.minio, s.dir, func(t *backupTarget) error {
				b.source = s
				b.target = t
				return parts[name]()
			})
		}); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (b *backupBench) loopback() error {
	b.target.endpoint = b.target.client.EndpointURL().String()
	return b.large("on loopback", func(c backupCost) string {
		return fmt.Sprintf("%.0f MB/s", float64(b.size)/1e6/c.seconds)
	})
}

func (b *backupBench) link() error {
	b.target.limit(b.megabits)
	return b.large(fmt.Sprintf("at %d Mbit/s", b.megabits), func(c backupCost) string {
		return fmt.Sprintf("%.0f %% of the link", 100*8*float64(b.size)/1e6/c.seconds/float64(b.megabits))
	})
}

func (b *backupBench) large(title string, result backupResult) error {
	const files = 8
	b.begin(title, files, int64(b.size)/files)
	return untilError(
		func() error { return b.set.put(files, 0) },
		func() error { return b.create("backup", result) },
		func() error { return b.restore("restore", 0, files, result) })
}

// second measures what a second backup uploads after one of 100 files was replaced, and compaction has moved all
// records. Unchanged content should not be sent again. Each file is written twice before the first backup, so that
// every volume has dead records, and a purge rewrites them all.
func (b *backupBench) second() error {
	const files = 100
	b.begin("with 1 % changed", files, int64(b.size)/files)
	uploaded := func(c backupCost) string {
		return fmt.Sprintf("uploads %.2f %%", 100*float64(c.sent)/float64(b.size))
	}
	return untilError(
		// Turn compaction off, so that the records move only between the two backups.
		func() error { return b.configure("compaction.dead_share=0", "compaction.merge_below_bytes=0") },
		func() error { return b.set.put(files, 1, 0) },
		func() error { return b.create("first backup", uploaded) },
		func() error { return b.set.put(1, 2) },
		b.compact,
		func() error { return b.create("second backup", uploaded) })
}

func (b *backupBench) small() error {
	b.begin("in batches", b.files, int64(b.smallSize))
	err := untilError(b.set.putBatches, func() error {
		return b.create("backup", func(c backupCost) string {
			return fmt.Sprintf("%d objects with %d MiB", c.objects, c.stored>>20)
		})
	})
	if err != nil {
		return err
	}
	return b.restore("restore one file", b.files/2, 1, func(c backupCost) string {
		return fmt.Sprintf("reads %d KiB, %.3f %%", c.received>>10, 100*float64(c.received)/float64(c.stored))
	})
}

func untilError(steps ...func() error) (err error) {
	for i := 0; i < len(steps) && err == nil; i++ {
		err = steps[i]()
	}
	return err
}

// begin chooses the files of a part, and starts its table.
func (b *backupBench) begin(title string, files int, size int64) {
	b.set = backupFiles{addr: b.source.http, count: files, size: size}
	if b.restic != "" {
		b.set.dir = filepath.Join(b.source.dir, "source")
	}
	fmt.Fprintf(b.out, "\n| %d files of %s %s | program | s | CPU, s | peak MiB | result |\n"+
		"|---|---|--:|--:|--:|---|\n", files, sizeName(size), title)
}

func (b *backupBench) configure(settings ...string) error {
	return runClient(b.ctx, append([]string{b.binary, "config", "set", "--server", b.source.http}, settings...))
}

// compact turns on the purge, which rewrites every volume that has dead records, and waits until none is left. The time
// allowed grows by procs.Timeout with each GiB.
func (b *backupBench) compact() error {
	if err := b.configure("compaction.dead_share=0.3", "compaction.purge=true"); err != nil {
		return err
	}
	c := newConn(b.source.http, time.Minute)
	defer c.close()
	var last []byte
	if !procs.Until(procs.Timeout*time.Duration(2+b.size>>30), func() bool {
		var status struct {
			Space struct {
				UnpurgedVolumes *uint64 `json:"unpurged_volumes"`
			}
		}
		a, err := c.do(request{method: "GET", path: "/api/v1/storage/cluster/status"})
		last = a.body
		if err == nil {
			err = json.Unmarshal(a.body, &status)
		}
		// A status without this field does not show that the purge has ended.
		left := status.Space.UnpurgedVolumes
		return b.ctx.Err() != nil || (err == nil && left != nil && *left == 0)
	}) {
		return fmt.Errorf("the purge has not ended: %s", last)
	}
	return b.ctx.Err()
}

func (b *backupBench) create(row string, result backupResult) error {
	err := b.measure(row, "tiercel", result, b.tiercelCommand(b.source, "create", "--to"))
	if err != nil || b.restic == "" {
		return err
	}
	// restic needs an init before its first backup, and only then.
	if objects, _, err := b.target.usage(b.ctx, "restic"); err == nil && objects == 0 {
		if out, err := b.resticCommand("init").CombinedOutput(); err != nil {
			return fmt.Errorf("restic init: %w: %s", err, out)
		}
	}
	return b.measure(row, "restic", result, b.resticCommand("backup", "files"))
}

// restore restores all files or one, into a new server and a new directory, and compares their content.
func (b *backupBench) restore(row string, first, count int, result backupResult) error {
	return b.withServer(func(s *server) error {
		restored := backupFiles{addr: s.http, size: b.set.size}
		ours := b.tiercelCommand(s, "restore", "--from")
		theirs := b.resticCommand("restore", "latest", "--no-cache", "--target", "restored")
		if count == 1 {
			ours.Args = append(ours.Args, "--prefix", backupPath(first))
			theirs.Args = append(theirs.Args, "--include", backupPath(first))
		}
		err := b.measure(row, "tiercel", result, ours)
		if err == nil && b.restic != "" {
			restored.dir = filepath.Join(b.set.dir, "restored")
			err = b.measure(row, "restic", result, theirs)
		}
		for n := first; n < first+count && err == nil; n++ {
			err = restored.verify(n)
		}
		return err
	})
}

func (b *backupBench) tiercelCommand(s *server, subcommand, targetFlag string) *exec.Cmd {
	return b.target.command(b.ctx, b.binary, "backup", subcommand, targetFlag, "s3://"+backupBucket+"/tiercel",
		"--s3-endpoint", b.target.endpoint, "--server", s.http, "--quiet")
}

func (b *backupBench) resticCommand(arguments ...string) *exec.Cmd {
	cmd := b.target.command(b.ctx, b.restic, append(arguments,
		"--repo", "s3:"+b.target.endpoint+"/"+backupBucket+"/restic", "--quiet")...)
	cmd.Dir = b.set.dir
	return cmd
}

// backupCost describes one command, and its repository afterwards.
type backupCost struct {
	seconds                float64
	objects                int
	sent, received, stored int64 // bytes
}

// backupResult formats the figure that has an aim.
type backupResult func(backupCost) string

// measure runs a command once the source and the disk are idle, and prints its row.
func (b *backupBench) measure(row, program string, result backupResult, cmd *exec.Cmd) error {
	// This loop sends nothing. settle only waits until the server has stopped using the processor.
	_, err := loop{server: &b.source.process}.settle()
	if err = errors.Join(err, runClient(b.ctx, []string{"sync"})); err != nil {
		return err
	}
	var out bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &out
	b.target.up.bytes.Store(0)
	b.target.down.bytes.Store(0)
	began := time.Now()
	peak, err := runWatched(cmd)
	if err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out.Bytes()[max(0, out.Len()-2000):])
	}
	c := backupCost{seconds: time.Since(began).Seconds()}
	c.sent = b.target.up.bytes.Load()
	c.received = b.target.down.bytes.Load()
	if c.objects, c.stored, err = b.target.usage(b.ctx, program); err == nil {
		fmt.Fprintf(b.out, "| %s | %s | %.1f | %.1f | %d | %s |\n", row, program, c.seconds,
			(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), peak>>20, result(c))
	}
	return err
}
