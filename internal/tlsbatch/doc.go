// Package tlsbatch saves system calls below crypto/tls, which makes one for each record of 16 KiB. A Conn lies between
// a socket and its TLS connection, and moves many records with each call.
//
// A connection holds a buffer only during a large transfer, and a Pool limits their number. A connection that gets none
// works as without this package, so peers that stall cost a bounded amount of memory.
//
// Read first: conn.go.
package tlsbatch
