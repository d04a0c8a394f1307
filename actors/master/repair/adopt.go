package repair

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/catalog"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// adopt reports whether a copy that the catalog has forgotten should rejoin its volume, and proposes that. After a
// recovery or a loss of log entries, the rows may predate the move, repair or reopening that created the copy.
func (r *Repair) adopt(
	ctx *runtime.Context, node string, row *messages.VolumeRow, m *messages.VolumeMember, report *messages.VolumeReport,
) bool {
	if !replication.Adoptable(r.cluster(), row, m, report, !catalog.IssuedGeneration(r.cluster(), report.ReplicaGen)) {
		return false
	}
	if _, busy := r.changing[row.Id]; busy {
		return true // the next sweep finds it again
	}
	r.changing[row.Id] = ctx.Now()
	volume := row.Id
	ctx.Log().Info("a copy that the catalog had forgotten is adopted", "volume", volume, "worker", node)
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_AdoptCopy{AdoptCopy: &messages.AdoptCopy{
		Volume: volume, Generation: row.Generation, Node: node, ReplicaGen: report.ReplicaGen,
		CopyGeneration: report.Generation,
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(r.changing, volume)
		if r.took(ctx, "adopt a copy", o) {
			r.readCatalog(ctx)
		}
	})
	return true
}
