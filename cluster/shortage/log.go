package shortage

import (
	"fmt"

	"tiercel/cluster/license"
	"tiercel/messages"
)

// LogLoss says what the loss of the data directory would cost a cluster of one worker, which has the only log. It
// returns "" for a larger cluster. archive is the state of the archive of the catalog.
func LogLoss(s *messages.ClusterStatusReply, archive *messages.DescribeArchiveReply) string {
	if license.CountWorkers(s.Workers) != 1 {
		return ""
	}
	var withContent bool
	for _, w := range s.Workers {
		withContent = withContent || (w.State != messages.WorkerState_LEFT && !w.MetadataOnly)
	}
	disks := workingDisks(s.WorkerNodes, s.Workers)
	if withContent && disks <= 1 {
		return "the data directory has the only log and all content, so its loss loses all files; " +
			"put it on RAID 1, and take backups"
	}
	seconds := float64(max(archive.IntervalMs, archive.LagMs)) / 1000
	text := fmt.Sprintf("the data directory has the only log; put it on RAID 1. After its loss, 'tiercel recover' "+
		"rebuilds the catalog from the archive. Deletions of the last %.0f seconds are then undone, and files of that "+
		"time are found only under /lost+found", max(seconds, 1))
	if withContent {
		text += ". It also has content, so files with one copy are lost with it"
	}
	if archive.Copies > 1 || (archive.Copies == 0 && s.Cluster.GetSingleHost()) {
		return text
	}
	text += ". The archive has one copy, so the loss of its disk as well loses the names of all files"
	switch {
	case disks <= 1:
		text += "; add a disk"
	case !s.Cluster.GetSettings().GetAcrossDisks():
		text += "; run " + acrossDisksCommands(s.Cluster)
	}
	return text
}
