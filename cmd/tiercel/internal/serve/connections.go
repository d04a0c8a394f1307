package serve

import (
	"syscall"

	"tiercel/httpapi"
)

// maxConnections returns the limit for each of the two listeners for clients: a quarter of the files that the process
// may open. With the connections that they are refusing they leave three eighths for volumes, the log and other nodes.
func (s *serving) maxConnections() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil || files.Cur/4 >= httpapi.DefaultMaxConnections {
		return httpapi.DefaultMaxConnections
	}
	s.log.Info("the limit on open files lowers the limit on connections",
		"open_files", files.Cur, "connections", files.Cur/4)
	return int(files.Cur / 4)
}
