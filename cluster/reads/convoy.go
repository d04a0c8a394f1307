package reads

import "time"

// Position is how far a sequential reader of a file has come.
type Position struct {
	At, End  int64   // offsets in the file
	Rate     float64 // average, in bytes per second
	FreeRate float64 // Rate before its first pause; 0: it has not paused
}

// maxSlowdown is the factor by which a reader may be slowed below its average rate for the sake of others.
const maxSlowdown = 3

// Pause returns how long a reader waits after a step of so many bytes, so that another reader of the file still finds
// its blocks in the cache. cacheBytes is the file's share of the cache. Nobody waits for a reader that is much slower,
// or already too far behind.
func Pause(leader, follower Position, step, cacheBytes int64) time.Duration {
	// FreeRate alone is too high, because socket buffers absorb the first megabytes. The average alone falls with each
	// pause, so that a follower could slow the leader without limit.
	leader.Rate = max(leader.Rate, leader.FreeRate/maxSlowdown)
	lead := leader.At - follower.At
	if lead <= cacheBytes/8 || lead > cacheBytes/2 || min(leader.End, follower.End)-follower.At <= cacheBytes/2 ||
		leader.Rate <= 0 || follower.Rate*maxSlowdown < leader.Rate {
		return 0
	}
	return time.Duration(min((maxSlowdown-1)*float64(step)/leader.Rate, 5) * float64(time.Second))
}
