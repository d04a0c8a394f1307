package connection

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// queued returns how many bytes written to c the client's kernel has not confirmed; noProgress if that is not known.
// It shows the progress of a slow client: Linux continues a blocked write only once a third of the send buffer is free,
// which may be more than a megabyte and take minutes.
func queued(c net.Conn) int {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return noProgress
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return noProgress
	}
	n := noProgress
	if err := raw.Control(func(fd uintptr) {
		if q, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ); err == nil {
			n = q
		}
	}); err != nil {
		return noProgress
	}
	return n
}
