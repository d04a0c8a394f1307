package disk

import (
	"maps"
	"slices"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// onProgress restarts the timeouts of pieces and of record copies, and passes the latter's progress to the compactor.
func (d *Disk) onProgress(ctx *runtime.Context, m *messages.Progress) {
	for _, id := range slices.Sorted(maps.Keys(d.settling)) {
		if s := d.settling[id]; (s.awaits == awaitPiece || s.awaits == awaitHeader) &&
			slices.Contains(m.Requests, s.requestID) {
			s.timeout.Restart(ctx)
		}
	}
	var orders runtime.Requesters
	for _, number := range m.Requests {
		if r := d.fragments[number]; r != nil {
			r.timer.Restart(ctx)
			r.of.advanced(ctx)
		}
		if c := d.records[number]; c != nil {
			c.timer.Restart(ctx)
			orders.Add(c.to, c.req.Header.GetRequest())
		}
	}
	orders.Progress(ctx)
}
