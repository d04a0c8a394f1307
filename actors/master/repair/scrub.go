package repair

import (
	"fmt"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// scrub orders all reachable disks to check their copies. It returns the findings so far, and whether all are done. It
// runs for each JobWork. A disk continues its scrub when the order is repeated, so the order also polls the progress,
// and carries a pause or a new limit.
func (j *job) scrub(ctx *runtime.Context) (found []string, finished bool) {
	var total, done, waiting uint64
	for _, w := range j.work.Targets {
		reply := j.scrubbed[w.Disk]
		total += reply.GetTotalBytes()
		done += reply.GetDoneBytes()
		if reply.GetDamaged() > 0 {
			found = append(found, fmt.Sprintf(
				"%d damaged copies were found on %s; each is replaced from an intact copy, if one exists",
				reply.Damaged, w.Disk))
		}
		switch {
		case reply.GetFinished():
		// The worker is unreachable, decommissioned or removed, or the disk has failed (scrubTargets). Waiting for it
		// could keep the job from ever ending.
		case w.State >= messages.WorkerState_UNREACHABLE:
			found = append(found, w.Disk+" is offline or has failed; its copies are skipped")
		// The log records no fault of this disk, so the job waits until it reports or a fault is logged.
		case !w.Reporting:
			waiting++
			found = append(found, w.Disk+" has not reported to this master yet")
		default:
			waiting++
			ctx.Request(j.diskActor(ctx, w.Disk), &messages.ScrubCopies{
				Header: j.header(), Job: j.id(), BytesPerSecond: j.work.Job.BytesPerSecond,
				Pause: j.work.Job.State == messages.JobState_PAUSED,
			})
		}
	}
	disks := uint64(len(j.work.Targets))
	// total covers only the disks that have replied to this actor. After a restart it is lower than the row's total,
	// which must not shrink.
	j.totalBytes = max(j.totalBytes, total)
	j.doneBytes = done
	j.totalItems = max(j.totalItems, disks)
	j.doneItems = disks - waiting
	return found, waiting == 0
}

// stopScrub pauses the disks that still check copies. If the job is still active, the next master resumes them.
func (j *job) stopScrub(ctx *runtime.Context) {
	for _, w := range j.work.GetTargets() {
		// This also runs when the job is cancelled. A disk scrubs by itself between two orders, so it must be told.
		if reply := j.scrubbed[w.Disk]; reply != nil && !reply.Finished {
			ctx.Request(j.diskActor(ctx, w.Disk), &messages.ScrubCopies{Header: j.header(), Job: j.id(), Pause: true})
		}
	}
}

func (j *job) onScrubbed(m *messages.ScrubCopiesReply) {
	if m.Job == j.id() && m.Error == nil {
		j.scrubbed[m.Disk] = m
	}
}
