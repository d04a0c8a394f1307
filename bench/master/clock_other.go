//go:build !linux

package master

import "time"

var began = time.Now()

// threadTime falls back to wall time on this platform.
func threadTime() time.Duration { return time.Since(began) }
