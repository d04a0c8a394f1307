package main

import (
	"fmt"
	"io"
)

// growthBatch files share a directory, and travel in one request.
const growthBatch = 1000

// growthCommand fills one catalog in steps of ten, and measures the same things at each size.
func growthCommand(w io.Writer, arguments []string) error {
	var r rig
	flags := r.flags("growth")
	most := flags.Uint64("files", 10_000_000, "of the last step; ten million need 8 GiB of memory and 6 GiB of disk")
	if err := parse(flags, arguments); err != nil {
		return err
	}
	fmt.Fprintf(w,
		"%s\n| files | CPU µs a file stored | peak B a file | p50 µs: GET | list directories | list first page | "+
			"list last directory | restart after a kill, s | B a file then |\n|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n",
		machine())
	return r.withServer(func(s *server) error {
		for stored, files := uint64(0), uint64(100_000); files <= *most; stored, files = files, 10*files {
			if err := grow(w, s, stored, files); err != nil {
				return err
			}
			s.child.Kill()
			if err := s.start(); err != nil {
				return err
			}
			resident, err := s.memory("VmRSS")
			if err != nil {
				return err
			}
			fmt.Fprintf(w, " %.1f | %d |\n", s.started.Seconds(), uint64(resident)/files)
		}
		return nil
	})
}

// grow fills the server up to files files, and writes the cells of the table that need no restart.
func grow(w io.Writer, s *server, stored, files uint64) error {
	const prefix = "/bench/growth/"
	m, err := loop{
		addr: s.http, connections: 2, first: stored / growthBatch, count: (files - stored) / growthBatch,
		op: putBatch(newFileSet(prefix, 16, 1, 10), growthBatch), server: &s.process,
	}.runWithoutFailures()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "| %d | %.1f | %d |", files, 1e6*m.ServerCPU.Seconds()/float64(files-stored),
		uint64(m.ServerPeak)/files)
	page := filesRoute + "?limit=100&prefix=" + prefix
	for _, op := range []operation{
		func(w *worker, n uint64) (int64, string) {
			return fetch(fmt.Sprintf("%s%sb%d/d0/f0", filesRoute, prefix, w.random.Uint64N(files/growthBatch)))(w, n)
		},
		fetch(page + "&delimiter=/"),
		fetch(page),
		fetch(fmt.Sprintf("%sb%d/d9/", page, files/growthBatch-1)),
	} {
		m, err := loop{addr: s.http, connections: 1, count: 2000, op: op}.runWithoutFailures()
		if err != nil {
			return err
		}
		fmt.Fprintf(w, " %s |", microseconds(m.P50))
	}
	return nil
}
