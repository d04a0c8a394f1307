package connection

import (
	"net"

	"golang.org/x/sys/unix"
)

// hungUp reports whether the client has closed or reset the connection, even if input is still unread.
func hungUp(c net.Conn) (closed bool) {
	withSocket(c, func(fd int) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && n > 0
	})
	return closed
}
