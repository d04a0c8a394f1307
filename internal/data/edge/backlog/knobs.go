package backlog

import "time"

const (
	// baseBytes is the window before anything was stored. The tenants divide it.
	baseBytes = 8 << 20
	// targetDelay is how long stored bytes widen the window.
	targetDelay = time.Second
	// readLease is how long a part counts while it is being read. It is below targetDelay, so slow clients widen the
	// window by more than they occupy.
	readLease = 750 * time.Millisecond
	// An upload that reads counts with the bytes that its client can send within readLease, so that few uploads run at
	// the same time. That is firstLeaseBytes until it is measured, and at most maxLeaseBytes.
	firstLeaseBytes = 8 << 20
	maxLeaseBytes   = 16 << 20
	// A lease is renewed if the client is less than slowFactor times slower than the node stores. Within maxRenewals it
	// must send leastPartBytes, or its whole part if no other upload runs.
	slowFactor  = 3
	maxRenewals = 12
	// While uploads wait, a part has leastPartBytes, or the window divided by partsInWindow if that is more.
	leastPartBytes = 1 << 20
	partsInWindow  = 8
	// finishWindows is how many windows an upload may have left to count as finishing.
	finishWindows = 4
	// overdueAfter is well below the usual idle timeouts of clients, and that of the gateway.
	overdueAfter = 20 * time.Second
	// A queue is overloaded if it has grown within growthPeriod, and a new upload has waited for standingDelay.
	growthPeriod  = 10 * time.Second
	standingDelay = 2 * time.Second
	// maxWaiting limits the new uploads that wait on a node to half of its default request slots.
	maxWaiting = 1024
	// maxStreak gives a principal at most 3/4 of the turns of its tenant while another one waits.
	maxStreak = 3
	// recheckEvery is how often a waiting upload checks whether it may bypass the window. It outlasts a failover.
	recheckEvery = 5 * time.Second
)
