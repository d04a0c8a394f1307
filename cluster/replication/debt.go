package replication

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// debt counts volumes and missing copies by tier.
func (p *planner) debt() (tiers [3]TierDebt) {
	for i, n := range p.in.StableByTier {
		tiers[i].Sealed = n
	}
	for _, row := range p.in.Rows {
		d := &tiers[tierIndex(row)]
		switch row.State {
		case messages.VolumeState_OPEN:
			d.Open++
			if row.CommittedEnd > 0 {
				d.addDebt(p.fragmentsOf(row), row.CommittedEnd)
			}
		case messages.VolumeState_RETIRING:
			d.Retiring++
		default:
			d.Sealed++
		}
		stands := AvailabilityOf(row, p.stateOf)
		if stands.Lost {
			d.Lost++
		}
		if stands.Stranded {
			d.Stranded++
		}
	}
	for _, v := range p.volumes {
		// p.volumes has an entry for each fragment. The first one stands for the whole volume.
		if v.fragment == 0 {
			tiers[tierIndex(v.row)].addDebt(v.all, v.row.SealedEnd)
		}
	}
	return tiers
}

// stateOf returns a disk's state as the catalog has it.
func (p *planner) stateOf(disk string) messages.WorkerState {
	if d := p.disks[disk]; d != nil {
		return d.State
	}
	return messages.WorkerState_WORKER_STATE_UNSPECIFIED
}

// tierIndex returns the index of a volume's tier. Volumes without a valid tier count as critical.
func tierIndex(row *messages.VolumeRow) int {
	if t := model.Tier(row.Tier); t.Valid() {
		return int(t) - 1
	}
	return int(model.TierCritical) - 1
}

// addDebt adds the missing copies of one volume, each of length bytes. It compares with target, not wanted, so copies
// count even if there are too few hosts for them.
func (d *TierDebt) addDebt(fragments []*volume, length uint64) {
	missing := 0
	for _, v := range fragments {
		have := len(v.good)
		if v.row.State == messages.VolumeState_OPEN {
			have += len(v.pending) // its copies cannot be checked, so all of them count
		}
		missing += max(0, v.target-have)
	}
	d.Degraded += one(missing > 0)
	d.DebtBytes += uint64(missing) * length
}
