package compaction

import (
	"fmt"
	"maps"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// planConversion reports what is left to convert, and starts passes once actors/master/repair has created the job. It
// returns the volumes that compaction should leave alone for now, so that their records move only once. reviewing is
// true while the catalog may find more records.
func (c *Compactor) planConversion(ctx *runtime.Context, reviewing bool) (converting map[uint64]bool) {
	if !c.cluster.GetErasureUsed() {
		return nil
	}
	w := &c.conversion
	converted := func(id uint64) bool { return len(c.rows[id].GetConvertBytes()) == 0 }
	maps.DeleteFunc(w.backoffs, func(id uint64, _ backoff) bool { return converted(id) })
	c.reportConversion(ctx, reviewing)
	if w.paused() {
		c.stopPasses(ctx, w)
		return nil
	}
	due, reserved := c.space.Conversions(func(id uint64) bool { return ctx.Now().Before(w.backoffs[id].until) })
	// reserved means that the disks are full, and the conversion uses the room that is kept for compaction. It then
	// takes one volume at a time.
	if w.job != nil && len(due) > 0 && (!reserved || len(c.runningPasses(w)) == 0) {
		next := due[:min(len(due), rules.MaxPasses)]
		for _, row := range next {
			// A pass skips volumes without an entry; see activity.backoffs.
			if _, known := w.backoffs[row.Id]; !known {
				w.backoffs[row.Id] = backoff{}
			}
		}
		c.startPasses(ctx, w, next, reserved)
	}
	converting = make(map[uint64]bool)
	for _, row := range due {
		// A volume that is at risk or on a full disk is compacted without waiting for its conversion.
		converting[row.Id] = !c.space.Urgent(row)
	}
	for _, p := range c.passes {
		// A reserved pass has one volume. Its conversion is what frees space there, so even an urgent compaction waits.
		if p.reserved {
			converting[p.Volumes[0]] = true
		}
	}
	return converting
}

func (c *Compactor) reportConversion(ctx *runtime.Context, reviewing bool) {
	report := c.space.ConversionReport()
	failing := 0
	for _, b := range c.conversion.backoffs { // a count: the order does not matter
		// At least two passes in a row have tried this volume, and have moved nothing.
		if b.idlePasses > 1 {
			failing++
		}
	}
	if failing > 0 && len(report.Blockers) == 0 {
		report.Blockers = []string{fmt.Sprintf(
			"records of %d volumes could not be read, or no volume took them; see 'tiercel status'", failing)}
	}
	// The job must not end while the catalog may still mark further records.
	if reviewing && c.conversion.job != nil {
		report.RemainingVolumes = max(report.RemainingVolumes, 1)
	}
	ctx.Request(ctx.Runtime().Local(messages.RepairPath), report)
}

// targetOf returns where a pass moves a record of a volume, or false if the record stays for now.
func (c *Compactor) targetOf(p *pass, row *messages.VolumeRow, n *messages.NamedExtent) (rules.Target, bool) {
	// n.Erasure is the scheme that the record should have. Compaction lets the rules choose the target. A conversion
	// moves the record only to that scheme.
	if p.activity == &c.compaction {
		return c.space.TargetOf(row, model.Scheme(n.Erasure))
	}
	target := rules.Target{Scheme: model.Scheme(n.Erasure), Reserved: p.reserved}
	return target, c.space.Converts(row, target)
}

// entryOf returns the node near which a move should be coded, or "" for any open volume. Each pass of a conversion
// codes on its source, so that no single link carries all content. Compaction must not: merging small volumes would
// create as many small ones.
func (c *Compactor) entryOf(m *move) string {
	if m.pass.activity == &c.conversion && m.wanted.Scheme.Coded() && !m.wanted.Reserved {
		return messages.NodeOf(m.pass.Source)
	}
	return ""
}
