package simtest

import "tiercel/messages"

// This file checks invariant 2 at each step of a read: it reflects every command that was acknowledged before it began,
// on whatever path. It compares the indexes in messages, so it finds the step that is wrong. check_fresh_test.go
// judges the content that a client gets.

func (o *observer) noteCommitted(m *messages.CommitReply) {
	for _, outcome := range m.Outcomes {
		o.story.watch.acknowledged = max(o.story.watch.acknowledged, outcome.Index)
	}
}

// floorOf returns the index that a Stat must reflect. One that reuses the index of its request need not show the writes
// since that request began, but must not be older than any earlier reply of its node.
func (o *observer) floorOf(m *messages.Stat) uint64 {
	if m.Header.GetEpochTerm() != 0 {
		return min(o.answered, o.story.watch.acknowledged)
	}
	return o.story.watch.acknowledged
}

// noteRead records the log index that a read must reflect. The reply to a repeated request may be that to the first.
func (o *observer) noteRead(x exchange, floor uint64) {
	if old, repeated := o.floors[x]; !repeated || floor < old {
		o.floors[x] = floor
	}
}

func (o *observer) checkFresh(x exchange, reply messages.Headed) {
	var index uint64 // 0: the reply promises nothing
	switch m := reply.(type) {
	case *messages.ReadIndexReply:
		index = m.Index
	case *messages.LookupReply:
		index = m.Applied
	case *messages.StatReply:
		if !m.Unchecked {
			index = m.Applied
			o.answered = max(o.answered, index)
		}
		if m.Error == nil && m.Applied == 0 {
			o.story.violate("%s answers a Stat without an index", o.name)
		}
	}
	if floor := o.floors[x]; index != 0 && index < floor {
		o.story.violate("stale read: %s of %s answers %s at index %d, and must reflect %d", x.server, o.name, x.kind,
			index, floor)
	}
	delete(o.floors, x)
}
