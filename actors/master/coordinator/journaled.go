package coordinator

import (
	"tiercel/actors/runtime"
	"tiercel/messages"
)

// journaled is how far the commit journal reaches, and which volumes wait for it.
type journaled struct {
	covers uint64            // log index up to which the journal is stored
	after  map[uint64]uint64 // volumes to be dropped, each with the index that must be covered first
}

func (c *Coordinator) onJournalCovers(m *messages.JournalCovers) {
	if m.Generation == c.cfg.Generation {
		c.journal.covers = max(c.journal.covers, m.Index)
	}
}

// notJournaled reports whether a volume cannot be dropped yet, because the journal does not cover the deletes that made
// it empty. A catalog recovered from that journal would still refer to the volume, whose copies would be gone.
func (c *Coordinator) notJournaled(ctx *runtime.Context, cmd *messages.Command) bool {
	drop := cmd.GetDropVolume()
	if drop == nil || !c.cfg.Archives {
		return false
	}
	j := &c.journal
	at, known := j.after[drop.Volume]
	if !known {
		if at = c.applied; at == 0 {
			return true
		}
		if j.after == nil {
			j.after = make(map[uint64]uint64)
		}
		j.after[drop.Volume] = at
	}
	if j.covers < at {
		// The archive writes the next part of the journal early, so that the space is free soon.
		ctx.Send(ctx.Runtime().Local(messages.ArchivePath),
			&messages.JournalCovers{Index: at, Generation: c.cfg.Generation})
		return true
	}
	delete(j.after, drop.Volume)
	return false
}
