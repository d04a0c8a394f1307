package replication

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// debt counts volumes and missing copies by tier.
func (p *planner) debt() (tiers [3]TierDebt) {
	for i, n := range p.in.AtRest {
		tiers[i].Sealed = n
	}
	for _, row := range p.in.Rows {
		d := &tiers[tierIndex(row)]
		switch row.State {
		case messages.VolumeState_OPEN:
			d.Open++
			if row.CommittedEnd > 0 {
				v := p.classify(row) // copies of an open volume cannot be checked, so all of them count
				d.addDebt(v, len(v.good)+len(v.pending), row.CommittedEnd)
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
		tiers[tierIndex(v.row)].addDebt(v, len(v.good), v.row.SealedEnd)
	}
	return tiers
}

// stateOf returns a worker's state as the catalog has it.
func (p *planner) stateOf(node string) messages.WorkerState {
	if w := p.workers[node]; w != nil {
		return w.State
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

func (d *TierDebt) addDebt(v *volume, have int, length uint64) {
	if have < v.target {
		d.Degraded++
		d.DebtBytes += uint64(v.target-have) * length
	}
}
