package simtest

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// loadWatch checks invariant 17 in a run without faults.
type loadWatch struct {
	story        *story
	on           bool
	unequalDisks bool // some may count as slow
	// Content bytes: handed to primaries, stored by clients, sent to followers, and what the followers needed.
	appended, stored, replicated, needed int
}

// loadObserver adds the checks of a loadWatch to those of an observer.
type loadObserver struct {
	*observer
	load *loadWatch
}

// Receiving implements runtime.Tracer.
func (o loadObserver) Receiving(self, from *actor.PID, msg any) {
	o.observer.Receiving(self, from, msg)
	if !o.load.on {
		return
	}
	switch m := msg.(type) {
	case *messages.SuspectDisk:
		o.story.violate("the healthy worker %s was suspected under load: %s", m.Disk, m.Reason)
	case *messages.VolumeStopped:
		if m.Suspect != "" {
			o.story.violate("the healthy worker %s was suspected under load: %s", m.Suspect, m.Cause)
		}
	case *messages.MasterReady:
		for _, l := range m.Network.GetSlowLinks() {
			o.story.violate("the busy link of %s counts as slow: %s", l.Host, l.Reason())
		}
	case *messages.SlowDisks:
		if len(m.Disks) > 0 && !o.load.unequalDisks {
			o.story.violate("the busy disks %v count as slow", m.Disks)
		}
	case *messages.LeadershipChanged:
		o.story.violate("the load caused an election")
	}
}

// begin counts what the nodes send from now on, including messages that are cancelled later.
func (w *loadWatch) begin() {
	w.on = true
	w.story.world.Tap(func(_, _ model.NodeID, message string, bytes int) {
		switch message {
		case "tiercel.v1.AppendRecords":
			w.appended += bytes
		case "tiercel.v1.ReplicateRecords":
			w.replicated += bytes
		}
	})
}

// checkReceipt checks that a write was stored with all its copies.
func (w *loadWatch) checkReceipt(r *messages.PutReply) {
	if r.Error != nil {
		w.story.violate("a write failed under load: %s", r.Error.Message)
		return
	}
	if r.ErasureWanted != 0 {
		w.story.violate("a coded write fell back to replicas under load, so it will be written twice")
	}
	for _, v := range r.Volumes {
		if len(v.Members) < int(r.CopiesWanted) {
			w.story.violate("a write got %d of %d copies under load", len(v.Members), r.CopiesWanted)
		}
	}
	w.stored += int(r.Row.SizeBytes)
	w.needed += int(r.Row.SizeBytes) * int(r.CopiesWanted-1)
}

// checkTraffic checks that at most a tenth of the content was sent twice, on each hop.
func (w *loadWatch) checkTraffic() {
	if w.appended > w.stored*11/10 || w.replicated > w.needed*11/10 {
		w.story.violate("too much was sent twice: %d bytes to primaries for %d, and %d to followers for %d",
			w.appended, w.stored, w.replicated, w.needed)
	}
}
