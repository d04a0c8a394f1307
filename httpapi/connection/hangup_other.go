//go:build !linux

package connection

import "net"

// hungUp is known only on Linux.
func hungUp(net.Conn) bool { return false }

func awaitClose(net.Conn) {}
