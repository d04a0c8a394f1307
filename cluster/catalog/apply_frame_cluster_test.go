package catalog_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/storage"
	"tiercel/messages"
)

// This file has the parts of frames that concern sessions, volumes, workers and jobs.

// anyEntry allows what every entry may change, including a rejected or repeated command.
func (f *frame) anyEntry() {
	f.may("a", "+ value")
	f.may("c", "single_host") // domain_test.go checks its value
	f.mayIf(f.cmd.RunningMs > rowBefore[*messages.ExpiryRow](f, "x").GetRunningMs(), "x", "running_ms")
	session := "s/" + hex16(f.cmd.Session)
	f.may(session, "low_water", elementFields("results", f.cmd.Sequence, "+"))
	for _, kept := range rowBefore[*messages.SessionRow](f, session).GetResults() {
		f.mayIf(kept.Sequence <= f.cmd.LowWater, session, elementFields("results", kept.Sequence, "-"))
	}
	// Every entry sweeps garbage. Verify checks that the manifests of files and uploads are complete.
	f.mayBelow("g/", "*")
	f.mayBelow("m/", "-")
	referenced := map[uint64]bool{}
	for key := range f.ix.undo {
		if rest, isReference := strings.CutPrefix(key, "r/"); isReference {
			volume, _ := strconv.ParseUint(rest[1:1+rest[0]-'A'], 16, 64)
			referenced[volume] = true
		}
	}
	for volume := range referenced {
		f.may(volumeKey(volume), "live_bytes live_records content_bytes encrypted emptied_at committed_end gaps")
		for _, m := range rowBefore[*messages.VolumeRow](f, volumeKey(volume)).GetMembers() {
			superseded := rowBefore[*messages.WorkerRow](f, "w/"+messages.NodeOf(m.Disk)).GetSuperseded()
			f.mayIf(superseded, volumeKey(volume), memberFields(m.Disk, "-"))
		}
		for _, used := range rowBefore[*messages.VolumeRow](f, volumeKey(volume)).GetEncrypted() {
			for i, v := range f.cluster().GetKeys() {
				f.mayIf(v.Id == used.Key && v.RetiredAt != 0, "c", "keys."+strconv.Itoa(i)+".retired_at")
			}
		}
	}
	f.reviews()
	if f.cmd.GetExpire() != nil || f.cmd.GetMasterStarted() != nil { // they carry a reading of the master's clock
		f.mayBelow("t/", clockReading)
		f.mayBelow("h/", "spans.+")
		f.mayBelow("l/", linkDates)
	}
}

// reviews allows the search for records to convert. Only Expire marks them. Verify checks the sums of the volumes.
func (f *frame) reviews() {
	setsScheme := f.cmd.GetSetEncoding().GetRule().GetErasure() != 0
	f.mayIf(setsScheme, "c", "erasure_used")
	if !setsScheme && !f.cluster().GetErasureUsed() {
		return
	}
	f.mayBelow("V/", "*")
	f.mayBelow("v/", "convert_bytes")
	f.mayBelow("X/", "-")
	if f.cmd.GetExpire() != nil {
		f.mayBelow("X/", "*")
	}
	if f.cmd.GetSetEncoding() != nil || f.cmd.GetSetTier() != nil || f.cmd.GetSetSettings() != nil {
		f.mayBelow("z/", "+ value")
	}
}

// repeatsSequence reports whether the command's session already had a result for it.
func (f *frame) repeatsSequence() bool {
	return slices.ContainsFunc(rowBefore[*messages.SessionRow](f, "s/"+hex16(f.cmd.Session)).GetResults(),
		func(kept *messages.SessionResult) bool { return kept.Sequence == f.cmd.Sequence })
}

func volumeKey(id uint64) string { return "v/" + hex16(id) }

func (f *frame) cluster() *messages.ClusterRow { return rowBefore[*messages.ClusterRow](f, "c") }

func (f *frame) volume(id uint64) *messages.VolumeRow {
	return rowBefore[*messages.VolumeRow](f, volumeKey(id))
}

// runningMs returns the expiry clock at this entry.
func (f *frame) runningMs() uint64 {
	return decodeRow("x", f.ix.rows["x"]).(*messages.ExpiryRow).RunningMs
}

// elementFields names fields of one element of a list.
func elementFields(list string, key any, fields string) string {
	return strings.Join(within(list+"."+fieldKey(key), strings.Fields(fields)), " ")
}

func memberFields(node, fields string) string { return elementFields("members", node, fields) }

// openSession may end the node's sessions of earlier incarnations, and its oldest one if it has too many.
func (f *frame) openSession(m *messages.OpenSession) {
	f.may("s/"+hex16(f.index), "+")
	sessions, newer := rowsBefore[*messages.SessionRow](f, "s/"), 0
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(sessions))) {
		if sessions[id].Node != m.Node {
			continue
		}
		newer++
		if sessions[id].Incarnation < m.Incarnation || newer >= core.MaxSessionsPerIncarnation {
			f.may("s/"+id, "-")
			f.dropUploads(id)
		}
	}
}

func (f *frame) dropUploads(session string) {
	for id, u := range rowsBefore[*messages.UploadRow](f, "u/") {
		f.mayIf(hex16(u.Session) == session, "u/"+id, "-")
	}
}

func (f *frame) transit(node string, to messages.WorkerState) {
	f.may("w/"+node, "state transitions.+")
	kept := len(rowBefore[*messages.WorkerRow](f, "w/"+node).Transitions)
	f.mayIf(kept == storage.MaxWorkerTransitions, "w/"+node, "transitions")
	for id, s := range rowsBefore[*messages.SessionRow](f, "s/") {
		if s.Node == node && to >= messages.WorkerState_DECOMMISSIONED {
			f.dropUploads(id)
		}
	}
}

func (f *frame) leave(node string) {
	f.transit(node, messages.WorkerState_LEFT)
	f.may("w/"+node, "superseded")
	f.relabel()
	f.dropMembers(func(disk string) bool { return messages.NodeOf(disk) == node })
}

func (f *frame) drain(subject string, oneDisk bool) {
	f.mayIf(!oneDisk, "w/"+subject, "draining")
	f.mayIf(oneDisk, "w/"+messages.NodeOf(subject), "disks")
}

func (f *frame) dropMembers(left func(disk string) bool) {
	for _, v := range rowsBefore[*messages.VolumeRow](f, "v/") {
		if slices.ContainsFunc(v.Nodes(), left) {
			f.dropLeftMembers(v)
		}
	}
}

// dropLeftMembers may remove the members that have left. A sealed volume that can still be read loses nothing.
func (f *frame) dropLeftMembers(v *messages.VolumeRow) {
	left, filled, intact := false, false, map[uint32]bool{}
	for _, m := range v.Members {
		w := decodeRow("w", f.ix.rows["w/"+messages.NodeOf(m.Disk)]).(*messages.WorkerRow)
		if w.ReadState(m.Disk) == messages.WorkerState_LEFT {
			f.may(volumeKey(v.Id), memberFields(m.Disk, "-"))
			left = true
			continue
		}
		filled = filled || m.Job == 0 || m.Verified || m.Damaged
		if m.Verified && v.State != messages.VolumeState_OPEN {
			intact[m.Fragment] = true
		}
	}
	// Unfinished copies go with their last source.
	f.mayIf(left && !filled && !v.Scheme().Coded(), volumeKey(v.Id), memberFields("*", "-"))
	lost := left && len(intact) < v.Scheme().Data()
	f.mayIf(lost, volumeKey(v.Id), "state sealed_end digest lost.+")
	f.mayIf(lost && v.Scheme().Coded(), volumeKey(v.Id), "sealed_unix_ms members.*.verified")
}

// relabel may move workers to the datacenters that they have requested.
func (f *frame) relabel() {
	for name, change := range f.changes {
		w, _ := change.before.(*messages.WorkerRow)
		f.mayIf(w.GetDcAsked() != "", name, "dc dc_asked")
	}
}

func (f *frame) changeLicense(fields string) {
	f.may("c", fields)
	f.relabel()
	for id, v := range rowsBefore[*messages.VolumeRow](f, "v/") {
		f.mayIf(v.LicensedCopies != 0, "v/"+id, "licensed_copies")
	}
}

func (f *frame) unfinishedPins(fields string) {
	for _, pin := range f.cluster().Pins {
		f.mayIf(pin.Snapshot == 0, "c", elementFields("pins", pin.Id, fields))
	}
}

func (f *frame) changeJob(id uint64, to messages.JobState) {
	jobs := rowsBefore[*messages.JobRow](f, "b/")
	job := jobs[hex16(id)]
	if !job.Active() {
		return
	}
	f.may("b/"+hex16(id), "state changed_unix_ms ended_unix_ms")
	f.mayIf(to == messages.JobState_FAILED, "b/"+hex16(id), "blockers")
	if to == messages.JobState_CANCELLED && job.Kind == messages.JobKind_DRAIN {
		f.drain(job.Subject, job.OneDisk)
	}
	for key, other := range jobs {
		f.mayIf(len(jobs) > storage.MaxEndedJobs && (other == job || !other.Active()), "b/"+key, "-")
	}
}

// moveRecord may change only the extents that refer to the record, in the files and manifests of any tenant.
func (f *frame) moveRecord(m *messages.MoveRecord) {
	f.moveReferences(m.From, "")
	f.mayBelow("v/", "merges")
}

func (f *frame) moveReferences(from *messages.Extent, moreFields string) {
	f.mayBelow("d/", "*") // a stored row is scheduled again
	f.mayBelow("k/", "*")
	for name, change := range f.changes {
		if row, ok := change.before.(interface{ GetExtents() []*messages.Extent }); ok {
			for i, x := range row.GetExtents() {
				f.mayIf(x.Volume == from.Volume && x.Offset == from.Offset, name,
					elementFields("extents", i, "volume generation offset record_bytes header_crc32c"+moreFields))
			}
		}
	}
}
