//go:build !linux

package localnode

import "net"

func peerUser(*net.UnixConn) int { return -1 }
