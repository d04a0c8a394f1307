package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
)

// millionCommand stores many small files. It reports what each costs in memory and on disk, and how long the server
// takes to restart after SIGTERM and after SIGKILL.
func millionCommand(w io.Writer, arguments []string) error {
	var r rig
	flags, size := r.flags("million"), byteSize(1<<10)
	files := flags.Uint64("files", 1_000_000, "how many")
	flags.Var(&size, "size", "of each")
	connections := flags.Int("connections", 256, "that store them")
	tier := flags.Int("tier", 1, "1, 2 or 3")
	if err := parse(flags, arguments, "files", "connections"); err != nil {
		return err
	}
	fmt.Fprintln(w, machine())
	return r.withServer(func(s *server) error {
		empty, err := s.memory("VmRSS")
		if err != nil {
			return err
		}
		set := newFileSet("/bench/million/", int(size), *tier, 1000)
		m, err := loop{
			name: fmt.Sprintf("put %d files of %s", *files, sizeName(int64(size))), sync: syncMode(*tier), addr: s.http,
			connections: *connections, count: *files, op: put(set), server: &s.process,
		}.run()
		resident, memoryErr := s.memory("VmRSS")
		if err := cmp.Or(err, memoryErr, table(w, []measurement{m})); err != nil {
			return err
		}
		if len(m.stored) == 0 {
			return errors.New("nothing was stored")
		}
		fmt.Fprintf(w, "\nstored: %d files, %d failed\n", len(m.stored), m.Failed())
		fmt.Fprintf(w, "server memory: %d MiB empty, %d MiB after, %d B a file\n", empty>>20, resident>>20,
			(resident-empty)/int64(len(m.stored)))
		if err := cmp.Or(s.stop(), restart(w, s, "a clean end", set, m.stored, empty)); err != nil {
			return err
		}
		s.child.Kill()
		return restart(w, s, "a kill", set, m.stored, empty)
	})
}

// restart measures the disk of a stopped server, starts it again and reads a sample of the files back.
func restart(w io.Writer, s *server, way string, set *fileSet, stored []uint64, empty int64) error {
	allocated, apparent, err := diskUsage(s.data)
	if err := cmp.Or(err, s.start()); err != nil {
		return err
	}
	n := int64(len(stored))
	fmt.Fprintf(w, "disk after %s: %d MiB allocated, %d B a file; %d MiB of file lengths, %d B a file\n",
		way, allocated>>20, allocated/n, apparent>>20, apparent/n)
	resident, err := s.memory("VmRSS")
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "restart after %s: ready in %.2f s, %d MiB resident, %d B a file\n",
		way, s.started.Seconds(), resident>>20, (resident-empty)/n)
	sample := loop{addr: s.http, connections: 16, count: min(uint64(n), 10_000), op: get(set, stored, 1)}
	m, err := sample.runWithoutFailures()
	if err != nil {
		return fmt.Errorf("read the files after %s: %w", way, err)
	}
	fmt.Fprintf(w, "verified after %s: %d files\n", way, m.Operations)
	return nil
}
