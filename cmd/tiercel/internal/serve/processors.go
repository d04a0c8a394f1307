package serve

import (
	"os"
	goruntime "runtime"
)

// syncingThreads is how many threads of a busy node are in a sync most of the time: one for the log, one for a volume.
const syncingThreads = 2

// addProcessors raises GOMAXPROCS by syncingThreads. A thread in a system call keeps its share of GOMAXPROCS until the
// runtime notices, and a core stands idle meanwhile. It changes nothing if GOMAXPROCS is set or a container's CPU limit
// has lowered it, because more threads would be throttled.
func addProcessors() {
	if os.Getenv("GOMAXPROCS") == "" && goruntime.GOMAXPROCS(0) == goruntime.NumCPU() {
		goruntime.GOMAXPROCS(goruntime.NumCPU() + syncingThreads)
	}
}
