package localnode

import (
	"net"
	"syscall"
)

// peerUser returns the user id of the process that has connected, or -1.
func peerUser(conn *net.UnixConn) (uid int) {
	uid = -1
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // after an error the user is unknown
			if peer, err := syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED); err == nil {
				uid = int(peer.Uid)
			}
		})
	}
	return uid
}
