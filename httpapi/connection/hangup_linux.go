package connection

import (
	"net"
	"time"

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

// maxCloseWait limits awaitClose for distant clients.
const maxCloseWait = 200 * time.Millisecond

// awaitClose acknowledges what has arrived, and waits a round trip for the client's close.
func awaitClose(c net.Conn) {
	withSocket(c, func(fd int) {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil || unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 1) != nil {
			return
		}
		wait := min(time.Duration(info.Rtt)*time.Microsecond*3/2+time.Millisecond, maxCloseWait)
		// After an error, the request is treated as if there had been no wait.
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, int(wait.Milliseconds()))
	})
}
