//go:build linux || darwin

package live

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnsent limits the unsent bytes in a socket. Unlike a small send buffer, this does not limit the bytes in flight.
func limitUnsent(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// Some sandboxes lack the option. The lane then works with a longer queue.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bulkUnsentBytes)
	})
}
