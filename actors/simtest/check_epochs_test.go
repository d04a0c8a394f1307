package simtest

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file checks invariant 4 at each order that a disk executes.

// receivedOrder is an order of a master, with the highest epoch on the disk when it arrived.
type receivedOrder struct{ epoch, obeyed model.Epoch }

func (r receivedOrder) outdated() bool { return r.epoch.Less(r.obeyed) }

// fence returns the highest epoch that is stored on the disk.
func (d *disk) fence() model.Epoch {
	if d.path == "" {
		return d.host.data.Dir.Identity().HighestEpoch
	}
	if file := d.identity(); file != nil {
		return file.HighestEpoch
	}
	return model.Epoch{}
}

func (o *observer) noteOrder(d *disk, x exchange, m messages.Headed) {
	epoch := model.Epoch{Generation: m.GetHeader().GetEpochGeneration(), Term: m.GetHeader().GetEpochTerm()}
	if _, readOnly := m.(*messages.ScanVolume); readOnly || epoch.Term == 0 {
		return
	}
	// A reply may belong to any order of its exchange, so keep the one that demands least.
	order := receivedOrder{epoch, d.fence()}
	if old, repeated := o.orders[x]; !repeated || (!order.outdated() && (old.outdated() || epoch.Less(old.epoch))) {
		o.orders[x] = order
	}
}

// checkObeyed checks that an order succeeds only if its epoch is durable, and was not outdated when it arrived.
func (o *observer) checkObeyed(d *disk, x exchange, failed bool) {
	order, ok := o.orders[x]
	if x.request != 0 {
		delete(o.orders, x)
	}
	switch {
	case !ok || failed:
	case order.outdated():
		o.story.violate("%s executes %s of epoch %v after it has obeyed %v", d.id(), x.kind, order.epoch, order.obeyed)
	case o.dataDir().fence().Less(order.epoch) && d.fence().Less(order.epoch): // a failing disk uses the former
		o.story.violate("%s executes %s before epoch %v is durable", d.id(), x.kind, order.epoch)
	}
}
