//go:build !linux && !darwin

package live

import "syscall"

// limitUnsent does nothing, because the system has no TCP_NOTSENT_LOWAT.
func limitUnsent(string, string, syscall.RawConn) error { return nil }
