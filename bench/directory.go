package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"tiercel/internal/loadgen"
)

// directoryCommand times 'tiercel put' of a directory of small files: to a new path, and again unchanged.
func directoryCommand(ctx context.Context, w io.Writer, arguments []string) error {
	var r rig
	flags, size := r.flags("directory"), byteSize(4<<10)
	files := flags.Int("files", 20_000, "in the directory")
	rounds := flags.Int("rounds", 3, "each to a new path")
	flags.Var(&size, "size", "of each file")
	if err := parse(flags, arguments); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	return r.withServer(func(s *server) error {
		source := filepath.Join(s.dir, "source")
		if err := writeDirectory(source, *files, int(size)); err != nil {
			return err
		}
		for run := range 2 * *rounds {
			target := fmt.Sprint("/models/", run/2)
			put := exec.CommandContext(ctx, r.binary, "put", source, target, "--server", s.http, "--output", "json")
			out, err := put.Output()
			var sum struct{ Files, Seconds float64 }
			if err == nil {
				err = json.Unmarshal(out, &sum)
			}
			if err != nil {
				return fmt.Errorf("tiercel put: %w: %.500s", err, out)
			}
			fmt.Fprintf(w, "%-5s %6.0f of %d files sent in %5.2f s; CPU of the client %.2f s\n",
				[]string{"new", "again"}[run%2], sum.Files, *files, sum.Seconds,
				(put.ProcessState.UserTime() + put.ProcessState.SystemTime()).Seconds())
		}
		return nil
	})
}

func writeDirectory(dir string, files, size int) error {
	content := loadgen.Random(size)
	err := os.Mkdir(dir, 0o777)
	for i := 0; i < files && err == nil; i++ {
		err = os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".bin")), content, 0o666)
	}
	return err
}
