package connection

import (
	"cmp"
	"math"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// queued returns how many bytes written to c the client's kernel has not confirmed; noProgress if that is not known.
// It shows the progress of a slow client: Linux continues a blocked write only once a third of the send buffer is free,
// which may be more than a megabyte and take minutes.
func queued(c net.Conn) int {
	n := noProgress
	withSocket(c, func(fd int) {
		if q, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ); err == nil {
			n = q
		}
	})
	return n
}

// sendStateOf returns the zero value if c is closed.
func sendStateOf(c net.Conn) (s sendState) {
	withSocket(c, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			s.delivered = info.Delivered
			s.segmentBytes = int(info.Snd_mss)
			s.pending = info.Unacked > 0 || info.Notsent_bytes > 0
		}
		// Package unix has no call for this array of uint32. Ucred has three, and the third is SK_MEMINFO_WMEM_ALLOC.
		if memory, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_MEMINFO); err == nil {
			s.queuedBytes = int(memory.Gid)
		}
	})
	return s
}

// limitRate makes the kernel pace c. A rate of 0 lifts the limit.
func limitRate(c net.Conn, bytesPerSecond int64) {
	if bytesPerSecond == 0 || bytesPerSecond > math.MaxInt32 {
		bytesPerSecond = -1
	}
	withSocket(c, func(fd int) {
		// Some sandboxes lack the option. Connections then share the link as TCP does.
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE, int(bytesPerSecond))
	})
}

// receiveStateOf returns the zero value if c is closed.
func receiveStateOf(c net.Conn) (s receiveState) {
	withSocket(c, func(fd int) {
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			s.bytes = info.Bytes_received
			s.segmentBytes = int(info.Advmss)
			s.roundTrip = time.Duration(info.Min_rtt) * time.Microsecond
			s.queue = max(0, time.Duration(info.Rcv_rtt)*time.Microsecond-s.roundTrip)
		}
	})
	return s
}

// limitWindow limits the bytes in flight to c, but not its receive buffer. 0 lifts the limit.
func limitWindow(c net.Conn, bytes int) {
	const maxWindow = 1 << 30 // RFC 7323
	withSocket(c, func(fd int) {
		// Some sandboxes lack the option. Queues are then as long as TCP makes them.
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, min(cmp.Or(bytes, maxWindow), maxWindow))
	})
}

// withSocket calls f if c is an open socket.
func withSocket(c net.Conn, f func(fd int)) {
	if socket, ok := c.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // fails only if c is closed
		}
	}
}
