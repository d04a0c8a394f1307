package workers

import (
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// TokenFileWarnings returns a warning if the workers have reported different token files, or only some authenticate.
func (v *View) TokenFileWarnings() []*messages.Warning {
	var nodes []string
	counts := map[uint64]int{}
	usual := uint64(0)
	for i, node := range v.Nodes {
		if s := v.Space[node]; s != nil && v.Rows[i].State < messages.WorkerState_DECOMMISSIONED {
			nodes = append(nodes, node)
			digest := s.Report.TokenFile
			counts[digest]++
			if digest != 0 && (usual == 0 || counts[digest] > counts[usual]) {
				usual = digest
			}
		}
	}
	if len(counts) < 2 {
		return nil
	}
	var named []string
	for _, node := range nodes {
		switch digest := v.Space[node].Report.TokenFile; {
		case digest == usual || len(named) == MaxNamed:
		case digest == 0:
			named = append(named, node+" (no authentication)")
		default:
			named = append(named, node)
		}
	}
	return []*messages.Warning{warning.TokenFilesDiffer.Newf("the token file of %s differs from that of the other "+
		"nodes, so a revoked token may still work; give all nodes the same file, or keep credentials in the cluster",
		warning.NamedOf(named, len(nodes)-counts[usual]))}
}
