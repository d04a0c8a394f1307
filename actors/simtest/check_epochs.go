package simtest

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file checks invariant 4 at each order that a worker executes.

// receivedOrder is an order of a master, with the highest epoch on the worker's disk when it arrived.
type receivedOrder struct{ epoch, obeyed model.Epoch }

func (o *observer) noteOrder(x exchange, m messages.Headed) {
	epoch := model.Epoch{Generation: m.GetHeader().GetEpochGeneration(), Term: m.GetHeader().GetEpochTerm()}
	if _, readOnly := m.(*messages.ScanVolume); readOnly || epoch.Term == 0 || x.request == 0 {
		return
	}
	if _, repeated := o.orders[x]; !repeated {
		o.orders[x] = receivedOrder{epoch, o.data.Dir.Identity().HighestEpoch}
	}
}

// checkObeyed checks that an order succeeds only if its epoch is durable, and was not outdated when it arrived.
func (o *observer) checkObeyed(x exchange, failed bool) {
	order, ok := o.orders[x]
	delete(o.orders, x)
	switch {
	case !ok || failed:
	case order.epoch.Less(order.obeyed):
		o.story.violate("%s executes %s of epoch %v after it has obeyed %v", o.name, x.kind, order.epoch, order.obeyed)
	case o.data.Dir.Identity().HighestEpoch.Less(order.epoch):
		o.story.violate("%s executes %s before epoch %v is durable", o.name, x.kind, order.epoch)
	}
}
