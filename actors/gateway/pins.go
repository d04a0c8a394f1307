package gateway

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	maxPins = 1 << 16
	// stalledAfter is how long a reader may be idle and still keep its pin when space runs out.
	stalledAfter = time.Minute
)

// Pins has the pins of this node's readers (docs/design.md "Space"). It outlives restarts of the gateway, and only the
// gateway uses it. The zero value is ready.
type Pins struct{ byID map[uint64]*pin }

type pin struct {
	*messages.ReaderPin
	renewed time.Time
}

// hold makes or renews a pin.
func (p *Pins) hold(m *messages.ReaderPin, now time.Time) error {
	if p.byID[m.Id] == nil && len(p.byID) >= maxPins {
		p.expire(now, false)
		if len(p.byID) >= maxPins {
			return model.Errorf(model.CodeOverloaded, "pin", "%d downloads are in progress; try again", maxPins)
		}
	}
	if p.byID == nil {
		p.byID = make(map[uint64]*pin)
	}
	p.byID[m.Id] = &pin{m, now}
	return nil
}

// expire removes the pins whose lease has ended, and if space is short those of stalled readers.
func (p *Pins) expire(now time.Time, short bool) {
	maps.DeleteFunc(p.byID, func(_ uint64, held *pin) bool {
		idle := now.Sub(held.renewed)
		return idle.Milliseconds() > int64(held.LeaseMs) || (short && idle > stalledAfter)
	})
}

func (g *Gateway) onUpdatePin(ctx *runtime.Context, m *messages.UpdatePin) {
	var err error
	// A pin without a lease is a request to release it.
	if m.Pin.GetLeaseMs() == 0 {
		delete(g.cfg.Pins.byID, m.Pin.GetId())
	} else {
		err = g.cfg.Pins.hold(m.Pin, g.now)
	}
	ctx.Reply(&messages.MutationReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
}

// onListPins answers with the pins on some volumes, and leaves their other volumes out.
func (g *Gateway) onListPins(ctx *runtime.Context, m *messages.ListPins) {
	pins := g.cfg.Pins
	// Short means that one of the volumes is on a disk that is short of space.
	pins.expire(g.now, m.Short)
	var held []*messages.ReaderPin
	for _, id := range slices.Sorted(maps.Keys(pins.byID)) {
		held = append(held, pins.byID[id].ReaderPin)
	}
	reply := &messages.ListPinsReply{Header: messages.ReplyHeader(m.Header), Node: string(ctx.Runtime().Node())}
	// This also leaves out the downloads that exceed their tenant's allowance, which lose their protection.
	held, reply.Tenants = compaction.Honored(held, m)
	for _, named := range held {
		// To bound the reply, the last pin takes the volumes of all further ones. No pinned volume may be left out.
		if n := len(reply.Pins); n == maxNamedPins.Get(ctx) {
			reply.Pins[n-1].Volumes = append(reply.Pins[n-1].Volumes, named.Volumes...)
		} else {
			reply.Pins = append(reply.Pins, named)
		}
	}
	ctx.Reply(reply)
}
