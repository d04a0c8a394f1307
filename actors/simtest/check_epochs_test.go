package simtest

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file checks invariant 4 at each order that a worker executes.

// receivedOrder is an order of a master, with the highest epoch on the worker's disk when it arrived.
type receivedOrder struct{ epoch, obeyed model.Epoch }

func (r receivedOrder) outdated() bool { return r.epoch.Less(r.obeyed) }

func (o *observer) noteOrder(x exchange, m messages.Headed) {
	epoch := model.Epoch{Generation: m.GetHeader().GetEpochGeneration(), Term: m.GetHeader().GetEpochTerm()}
	if _, readOnly := m.(*messages.ScanVolume); readOnly || epoch.Term == 0 {
		return
	}
	// A reply may belong to any order of its exchange, so keep the one that demands least.
	order := receivedOrder{epoch, o.data.Dir.Identity().HighestEpoch}
	if old, repeated := o.orders[x]; !repeated || !order.outdated() && (old.outdated() || epoch.Less(old.epoch)) {
		o.orders[x] = order
	}
}

// checkObeyed checks that an order succeeds only if its epoch is durable, and was not outdated when it arrived.
func (o *observer) checkObeyed(x exchange, failed bool) {
	order, ok := o.orders[x]
	if x.request != 0 {
		delete(o.orders, x)
	}
	switch {
	case !ok || failed:
	case order.outdated():
		o.story.violate("%s executes %s of epoch %v after it has obeyed %v", o.name, x.kind, order.epoch, order.obeyed)
	case o.data.Dir.Identity().HighestEpoch.Less(order.epoch):
		o.story.violate("%s executes %s before epoch %v is durable", o.name, x.kind, order.epoch)
	}
}
