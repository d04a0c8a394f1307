package serve

import (
	"math"
	"syscall"

	"tiercel/httpapi"
)

// openFiles returns how many files the process may open.
func openFiles() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return math.MaxInt32
	}
	return int(min(files.Cur, math.MaxInt32))
}

// maxConnections returns the limit for each of the two listeners for clients: a quarter of the files that the process
// may open. With the connections that they are refusing they leave three eighths for the index, volumes, the log and
// other nodes.
func (s *serving) maxConnections() int {
	files := openFiles()
	if files/4 >= httpapi.DefaultMaxConnections {
		return httpapi.DefaultMaxConnections
	}
	s.log.Info("the limit on open files lowers the limit on connections", "open_files", files, "connections", files/4)
	return files / 4
}
