package reads

import "time"

const (
	// BlockBytes is the most content that one request asks for.
	BlockBytes = 512 << 10
	// SmallBytes is the size of the largest small request. Small requests have their own windows, estimates and budget,
	// so that they never wait for large ones.
	SmallBytes = 64 << 10
	// MinWindow and MaxWindow bound the cost of the requests that a node has in flight to one holder.
	MinWindow, MaxWindow = 2 * BlockBytes, 128 * BlockBytes
	// NearWindow is the cost that may be in flight to all disks of a node, unless its round trip needs more.
	NearWindow = 16 * BlockBytes
	// MinBatchWindow is the cost of small requests that batch reads may always have in flight to one node.
	MinBatchWindow = 2 * SmallBytes

	// queueTarget is how long a full window keeps a holder busy, beyond two round trips.
	queueTarget = 10 * time.Millisecond
)

// Cost returns what a request counts in windows, estimates and budgets, in bytes. The minimum stands for the work that
// every request causes.
func Cost(bytes int64) int64 { return max(bytes, 16<<10) }

// Estimate is the measured speed of a holder. The zero value means that it has not been measured.
type Estimate struct {
	Latency time.Duration // moving average over the requests
	Load    int64         // moving average of the cost in flight when they were sent, their own included
	Base    time.Duration // latency without a queue
}

// Measured reports whether e has a sample.
func (e Estimate) Measured() bool { return e.Load > 0 }

// Observe returns e with the sample of one request. load is the cost that was in flight when it was sent, with its own.
func (e Estimate) Observe(latency time.Duration, load int64) Estimate {
	return e.observe(latency, load, MinWindow)
}

// ObserveBatch is Observe for the estimate of a BatchWindow.
func (e Estimate) ObserveBatch(latency time.Duration, load int64) Estimate {
	return e.observe(latency, load, MinBatchWindow)
}

func (e Estimate) observe(latency time.Duration, load, minWindow int64) Estimate {
	latency = max(latency, time.Microsecond)
	if !e.Measured() {
		return Estimate{Latency: latency, Load: load, Base: latency}
	}
	e.Latency += (latency - e.Latency) / 4
	e.Load += (load - e.Load) / 4
	if latency < e.Base {
		e.Base = latency
	} else if load <= minWindow { // the path has become slower, and not through this node's requests
		e.Base += (latency - e.Base) / 4
	}
	return e
}

// AfterLoss returns the estimate of a holder whose request was cancelled at this age, because a hedge won. The real
// latency is unknown, and is taken to be twice the age. A stuck holder, which has answered nothing meanwhile, gets four
// times the age, so that it ranks behind one that was only busy.
func AfterLoss(age time.Duration, load int64, stuck bool) Estimate {
	if stuck {
		return Estimate{}.Observe(4*age, load)
	}
	return Estimate{}.Observe(2*age, load)
}

// Window returns the cost that may be in flight: enough to keep the link busy, without a long queue at the holder.
func (e Estimate) Window() int64 { return e.window(MinWindow) }

// BatchWindow is Window for the small requests of all batch reads to one node. Their replies share a connection with
// those for interactive clients, which wait behind them. A batch always fills its window, and MinWindow takes a second
// at 10 Mbit/s, so this window has a lower minimum.
func (e Estimate) BatchWindow() int64 { return e.window(MinBatchWindow) }

func (e Estimate) window(least int64) int64 {
	if !e.Measured() {
		return least
	}
	// Load/Latency is the holder's rate (Little's law). The window covers two round trips and queueTarget at that rate.
	return int64(min(max(float64(e.Load)*float64(2*e.Base+queueTarget)/float64(e.Latency), float64(least)), MaxWindow))
}

// PathWindow returns the cost that is delivered in two round trips at the measured rate, at most MaxWindow. That is
// twice the product of bandwidth and delay, so a window of this size doubles for as long as it limits the rate. A queue
// raises Load and Latency alike, and therefore does not widen it.
func (e Estimate) PathWindow() int64 {
	if !e.Measured() {
		return 0
	}
	return int64(min(float64(e.Load)*float64(2*e.Base)/float64(e.Latency), MaxWindow))
}

// timeFor returns how long the holder needs for so much, at its measured rate.
func (e Estimate) timeFor(cost int64) time.Duration {
	return time.Duration(float64(e.Latency) * float64(cost) / float64(max(e.Load, 1)))
}

// Budget is the cost that hedges and retries may still add. It is negative after an overdraft.
type Budget int64

// extraPercent of the fetched bytes may be requested a second time.
const extraPercent = 3

// NewBudget returns the initial budget for requests of at most largest bytes.
func NewBudget(largest int64) Budget { return Budget(2 * largest) }

// Earn returns the budget after a successful request.
func (b Budget) Earn(cost, largest int64) Budget {
	return min(b+Budget(cost*extraPercent/100), 2*NewBudget(largest))
}

// Spend returns the budget after a hedge or a retry.
func (b Budget) Spend(cost int64) Budget { return max(b-Budget(cost), -NearWindow) }

// Covers reports whether the budget has room for a request.
func (b Budget) Covers(cost int64) bool { return int64(b) >= cost }

// DiskBound reports whether a read of so many bytes was too slow for the page cache, and took longer than the pause in
// which the client consumed the previous one.
func DiskBound(bytes int64, took, pause time.Duration) bool {
	const cachedBytesPerSecond = 512 << 20
	return took > max(pause, 3*time.Millisecond, time.Duration(bytes)*time.Second/cachedBytesPerSecond)
}
