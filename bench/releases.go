package main

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"tiercel/internal/loadgen"
)

// releaseBench measures how long it takes to publish a release, and to load one.
type releaseBench struct {
	rig
	large, size           byteSize
	files, shards, rounds int
	python, pythonPath    string

	out io.Writer
}

// stagingDir is where the files of each release are stored before it is published.
const stagingDir = "/models/staging/"

func releasesCommand(ctx context.Context, w io.Writer, arguments []string) error {
	b := &releaseBench{out: w, large: 1 << 30, size: 4 << 30}
	flags := b.flags("releases")
	flags.Var(&b.large, "large", "size of the release whose publishing is compared with that of 1 MiB")
	flags.IntVar(&b.files, "files", 10_000, "in the release of many files")
	flags.Var(&b.size, "size", "of the model that is loaded")
	flags.IntVar(&b.shards, "shards", 8, "files of the model, and of the releases of 1 MiB and of --large")
	flags.IntVar(&b.rounds, "rounds", 3, "of each measurement")
	flags.StringVar(&b.python, "python", "python3", "the Python `program`")
	flags.StringVar(&b.pythonPath, "python-path", "clients/python", "`directory` that has the package tiercel")
	if err := parse(flags, arguments, "large", "files", "size", "shards", "rounds"); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	if err := b.withServer(b.publishing); err != nil {
		return err
	}
	return b.withServer(func(s *server) error { return b.loading(ctx, s) })
}

// publishing times the publish request alone. Each round replaces all files of the previous one.
func (b *releaseBench) publishing(s *server) error {
	c := newConn(s.http, time.Hour)
	defer c.close()
	fmt.Fprint(b.out, "| publish | files | median ms | slowest ms |\n|---|--:|--:|--:|\n")
	for i, release := range []struct {
		files int
		size  int64
		stage func(c *conn, round, files int, fileBytes int64) error
	}{
		{b.shards, 1 << 20, stageShards},
		{b.shards, int64(b.large), stageShards},
		{b.files, int64(b.files) << 10, stageBatches},
	} {
		var ms []float64
		for round := range b.rounds {
			if err := release.stage(c, round, release.files, release.size/int64(release.files)); err != nil {
				return err
			}
			began := time.Now()
			if err := publish(c, fmt.Sprint("/models/m", i), round, release.files); err != nil {
				return err
			}
			ms = append(ms, 1000*time.Since(began).Seconds())
		}
		fmt.Fprintf(b.out, "| %s | %d | %.1f | %.1f |\n",
			sizeName(release.size), release.files, median(ms), slices.Max(ms))
	}
	return nil
}

func shardName(i int) string { return fmt.Sprintf("model-%05d.safetensors", i) }

// stageShards stores each file with one PUT.
func stageShards(c *conn, round, files int, fileBytes int64) error {
	for i := range files {
		a, err := c.do(request{
			method: "PUT", path: filesRoute + stagingDir + shardName(i), size: fileBytes,
			stream: loadgen.Content(uint64(round*files+i), fileBytes),
		})
		if code := failure(a, err, 201); code != "" {
			return fmt.Errorf("stage %s: %s", shardName(i), code)
		}
	}
	return nil
}

// stageBatches stores small files in tar archives.
func stageBatches(c *conn, round, files int, fileBytes int64) error {
	const batchFiles = 1000
	for first := 0; first < files; first += batchFiles {
		var archive bytes.Buffer
		out := tar.NewWriter(&archive)
		for i := first; i < min(first+batchFiles, files); i++ {
			// Close reports any error.
			_ = out.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: shardName(i), Mode: 0o644, Size: fileBytes})
			_, _ = io.Copy(out, loadgen.Content(uint64(round*files+i), fileBytes))
		}
		if err := out.Close(); err != nil {
			return err
		}
		a, err := c.do(request{
			method: "POST", path: "/api/v1/storage/batch?prefix=" + stagingDir,
			header: "Content-Type: application/x-tar\r\n", body: archive.Bytes(),
		})
		if code := failure(a, err, 200); code != "" {
			return fmt.Errorf("stage a batch: %s", code)
		}
	}
	return nil
}

// publish makes the staged files a release. The server rejects it if a file is missing.
func publish(c *conn, directory string, round, files int) error {
	a, err := c.do(request{
		method: "POST", path: "/api/v1/storage/releases", header: "Content-Type: application/json\r\n",
		body: fmt.Appendf(nil, `{"directory":%q,"name":"v%d","from":%q,"expect_files":%d}`,
			directory, round, stagingDir, files),
	})
	if code := failure(a, err, 201); code != "" {
		return fmt.Errorf("publish %s: %s: %.500s", directory, code, a.body)
	}
	return nil
}
