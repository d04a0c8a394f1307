//go:build !linux

package connection

import "net"

// queued is known only on Linux. Elsewhere, only written bytes count as progress.
func queued(net.Conn) int { return noProgress }

// Downloads are paced only on Linux.
func sendStateOf(net.Conn) sendState { return sendState{} }
func limitRate(net.Conn, int64)      {}

// Receive windows are limited only on Linux.
func receiveStateOf(net.Conn) receiveState { return receiveState{} }
func limitWindow(net.Conn, int)            {}
