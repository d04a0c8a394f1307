package replication

import (
	"fmt"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/messages"
)

// Each fragment of a coded volume is planned like a volume that wants one copy. This file has the rules that span the
// fragments: their scheme limits how many share a host, and any k can rebuild another.

// fragmentsOf classifies the members of each fragment. A replicated volume has one fragment.
func (p *planner) fragmentsOf(row *messages.VolumeRow) []*volume {
	all := make([]*volume, row.Scheme().Fragments())
	for i := range all {
		all[i] = p.classify(row, uint32(i))
		all[i].all = all
	}
	survives := p.survival(all[0], all[0].sources(""))
	for _, v := range all {
		v.survives = survives
	}
	return all
}

func (v *volume) coded() bool { return len(v.all) > 1 }

// count returns for how many fragments of the volume f is true.
func (v *volume) count(f func(*volume) bool) (n int) {
	for _, fragment := range v.all {
		n += one(f(fragment))
	}
	return n
}

// changing reports whether this plan already changes the volume's members. The catalog would reject a second change.
func (v *volume) changing() bool {
	return slices.ContainsFunc(v.all, func(f *volume) bool { return f.added != "" || f.removed != "" })
}

// readable reports whether enough whole members can be reached to read the volume.
func (v *volume) readable() bool { return v.count((*volume).hasCopy) >= v.row.Scheme().Data() }

// mayHeal reports whether a damaged member may be rebuilt with the good blocks of damaged ones, including its own. That
// needs more than k fragments, so that k remain for each bad block.
func (v *volume) mayHeal() bool {
	reachable := func(f *volume) bool {
		return slices.ContainsFunc(slices.Concat(f.good, f.pending, f.leaving), Filled)
	}
	return v.count(reachable) > v.row.Scheme().Data()
}

// Filled is false for a member that a job has added and not finished.
func Filled(m *messages.VolumeMember) bool { return m.Job == 0 || m.Verified || m.Damaged }

// withOthers returns disks, and the disks of the other fragments. A member that is down keeps its place until it has a
// replacement, because it may return.
func (v *volume) withOthers(disks []string) []string {
	disks = slices.Clip(disks)
	for _, f := range v.all {
		switch {
		case f == v:
		case len(f.good)+len(f.pending) > 0:
			disks = append(disks, disksOf(f.good, f.pending)...)
		default:
			disks = append(disks, disksOf(f.leaving, f.failed, f.away, f.excused, f.gone)...)
		}
	}
	return disks
}

// otherSources returns one source of each other fragment that has one.
func (v *volume) otherSources() (disks []string) {
	for _, f := range v.all {
		if sources := f.sources(""); f != v && len(sources) > 0 {
			disks = append(disks, sources[0])
		}
	}
	return disks
}

// noHostFor returns the blocker of a fragment for which all failure domains are taken, or "".
func (p *planner) noHostFor(v *volume) string {
	// Fits is true if the usable disks can hold all fragments. If they cannot, they may still have a place for this one
	// next to the others (Takes), because several fragments may be missing.
	if !v.coded() || p.holders.Fits(v.shape()) || p.holders.Takes(v.shape(), p.locations(v.withOthers(nil))) {
		return ""
	}
	scheme := v.row.Scheme()
	// The advice depends on whether the shortage is permanent. p.staying also counts failed and unreachable disks, and
	// compaction moves nothing to replicas while the scheme fits on those.
	next := "compaction moves the content to replicas"
	switch {
	case v.domain == durability.Disk && p.staying.Fits(v.shape()):
		next = "replace the failed disk, or add one"
	case p.replicasAreWeaker(v.row):
		next = weakerReplicas
	case !p.roomForReplicas(v.row):
		next = noRoomForReplicas + "; add a host or delete files"
	case scheme.PerHost() > 1:
		next = "add a host or disks, or " + next + " once the worker is removed or draining"
	case p.staying.Fits(v.shape()):
		next = "add a host, or " + next + " once the worker is decommissioned or draining"
	}
	needs, has := p.holders.Shortfall(v.shape())
	return fmt.Sprintf("%s needs %d separate %ss, and %d can hold fragments; %s", scheme.Label(), needs, v.domain, has,
		next)
}
