package runtime

import "sync/atomic"

// ReleasedPattern fills released buffers after OverwriteReleased.
const ReleasedPattern = "<released buffer>"

var overwritesReleased atomic.Bool

// OverwriteReleased makes this process overwrite all released buffers, so that a premature release always has a visible
// effect. The simulator calls it.
func OverwriteReleased() { overwritesReleased.Store(true) }

// MayReuse must be called for a buffer that was part of a message, when nothing reads it any more. It returns true in a
// server. After OverwriteReleased it overwrites the buffer up to its capacity, and returns false.
func MayReuse(buf []byte) bool {
	if !overwritesReleased.Load() {
		return true
	}
	buf = buf[:cap(buf)]
	for n := copy(buf, ReleasedPattern); n < len(buf); n *= 2 {
		copy(buf[n:], buf[:n])
	}
	return false
}
