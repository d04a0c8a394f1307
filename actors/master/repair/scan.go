package repair

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/archive"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file is the last stage of a recovery or restore: it stores the records that are newer than the recovered catalog
// under /lost+found. The progress is in the volume rows, so a new master continues it.

// scan is one page of a volume that is being read or stored. If it has not ended after orderAgain, it starts over.
type scan struct {
	request, from, below uint64
	since                time.Time
	original             *messages.Extent // of the record at from, while the scan waits for it
}

// predatesRecovery reports whether a copy, which may be nil, was created before the newest recovery, or by a
// generation that it has missed.
func (r *Repair) predatesRecovery(report *messages.VolumeReport) bool {
	return report.GetReplicaGen() != 0 && storage.PredatesRecovery(r.cluster(), report.ReplicaGen)
}

// adoptRecovered handles a copy of a volume that may hold records newer than the recovered catalog, and reports whether
// it did. unknown says that this log never created the copy.
func (r *Repair) adoptRecovered(
	ctx *runtime.Context, disk string, row *messages.VolumeRow, report *messages.VolumeReport, unknown bool,
) bool {
	cluster := r.cluster()
	m := row.MemberOn(disk)
	switch {
	// The catalog would refuse the adoption: the id is beyond those that it accepts, or the row is not marked as
	// Recovered, which means that the volume can have records that the catalog does not know.
	case !storage.MayAdoptVolume(cluster, report.Volume) || (row != nil && !row.Recovered):
		return false
	case !r.predatesRecovery(report):
		// This cluster made the copy after the recovery, so it has no unknown records. If its volume was adopted,
		// scanned and dropped since, delete it here: reconcileSweep would quarantine it, because the volume's id looks
		// foreign.
		if row != nil || unknown || report.ReplicaGen == 0 || !storage.MayBeData(cluster, report.Volume) {
			return false
		}
		r.drop(ctx, disk, report.Volume, report.ReplicaGen, false, "its volume was scanned and dropped")
		return true
	case row == nil:
		// The volume is newer than the recovered catalog, or was dropped. The catalog decides whether to scan it.
	case row.Scheme().Coded() && m != nil:
		// Fenced means that the length of this fragment is recorded. It stays Unreported while it has records of which
		// too few fragments were found.
		if m.Fenced && m.ReplicaGen == report.ReplicaGen {
			return m.Unreported && r.giveUpTail(ctx, row, m, report)
		}
		// The member was replaced since the recovery, or compaction is emptying the volume.
		if !storage.PredatesRecovery(cluster, m.ReplicaGen) || row.State == messages.VolumeState_RETIRING {
			return false
		}
	case row.State == messages.VolumeState_RETIRING:
		// Only a longer copy matters. Its adoption returns the volume to the state SEALED.
		if !archive.Extends(row, report.Generation, report.End) {
			return false
		}
		// Before that version, the catalog refuses to adopt a RETIRING volume. Returning true keeps the copy.
		if cluster.ClusterVersion < model.Version02 {
			return true // it is adopted once the row is dropped
		}
	case m != nil && !m.Unreported && !archive.Extends(row, report.Generation, report.End):
		// The member has reported before, and has nothing new.
		return false
	}
	r.Propose(ctx, adoption(disk, report, report.End), func(ctx *runtime.Context, o *messages.CommitOutcome) {
		// Not Created means that the volume has no row, and the copy has nothing to scan.
		if tookEffect(ctx, "adopt a volume", o) && !o.Result.Created {
			// If this log never created the copy, it is quarantined instead of deleted.
			r.drop(ctx, disk, report.Volume, report.ReplicaGen, unknown, "its volume was dropped")
		}
	})
	return true
}

func adoption(disk string, report *messages.VolumeReport, end uint64) *messages.Command {
	return &messages.Command{Kind: &messages.Command_AdoptVolume{AdoptVolume: &messages.AdoptVolume{
		Volume: report.Volume, Tier: report.Tier, Generation: report.Generation, End: end,
		Copies: []*messages.MemberRef{{Disk: disk, ReplicaGen: report.ReplicaGen}}, Cause: "found after a recovery",
		Erasure: report.Erasure, Fragment: report.Fragment,
	}}}
}

// awaitFragments is how long a coded volume with too few fragments to decode it waits for disks that the catalog does
// not know.
const awaitFragments = 24 * time.Hour

// giveUpTail stops waiting for the other fragments of a member's last records, once every disk has reported. It
// reports whether it did.
func (r *Repair) giveUpTail(
	ctx *runtime.Context, row *messages.VolumeRow, m *messages.VolumeMember, report *messages.VolumeReport,
) bool {
	// Any disk may have a missing fragment. Each must have finished a sweep before this report was requested, unless it
	// is removed, or drained and empty.
	for i, disk := range r.disks {
		if !r.retired(i) && !r.swept(disk, r.sweeps[m.Disk].requestedAt) {
			return false
		}
	}
	switch {
	case storage.FencedEnd(row) > 0 || row.LiveBytes > 0:
		// The volume has readable content. Reporting its end as the member's length ends the catalog's wait.
		r.Propose(ctx, adoption(m.Disk, report, row.SealedEnd),
			func(ctx *runtime.Context, o *messages.CommitOutcome) {
				tookEffect(ctx, "give up incomplete records", o)
			})
	case ctx.WallClock().Sub(time.UnixMilli(row.SealedUnixMs)) > awaitFragments:
		// Nothing of the volume can be decoded, and no file refers to it. The fragment is quarantined.
		r.drop(ctx, m.Disk, row.Id, m.ReplicaGen, true, "too few fragments of its volume were found after a recovery")
	default:
		return false
	}
	ctx.Log().Warn("records with too few fragments cannot be stored under /lost+found", "volume", row.Id,
		"disk", m.Disk, "from", row.SealedEnd, "to", m.FencedEnd)
	return true
}

// reportAbsent records which of the copies that a recovered catalog expects on a disk are not there. An AdoptVolume
// without a replica generation says that.
func (r *Repair) reportAbsent(ctx *runtime.Context, disk string, s *sweep) {
	for _, row := range r.view.On(disk) {
		// The disk has no copy of the volume, or only one that was made after the recovery. Neither is the expected
		// one.
		if row.MemberOn(disk).GetUnreported() && !r.predatesRecovery(s.reports[row.Id]) {
			r.Propose(ctx, &messages.Command{Kind: &messages.Command_AdoptVolume{AdoptVolume: &messages.AdoptVolume{
				Volume: row.Id, Copies: []*messages.MemberRef{{Disk: disk}},
			}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) { tookEffect(ctx, "report an absent copy", o) })
		}
	}
}

// undecided reports whether an unverified member may still turn out to be complete: its disk has not reported since the
// recovery, or it is not known to be damaged or absent. A member that a job has added starts empty, and does not count.
func undecided(m *messages.VolumeMember) bool {
	return !m.Verified && (m.Unreported || (!m.Damaged && m.Job == 0 && !m.Absent))
}

// A copied record is one that was moved from another volume, as compaction does; the record there is its original.
// These are the times, from the start of a master, for which a copied record waits for the volume of its original.
const (
	awaitWorkers      = 10 * time.Minute
	awaitVerification = 24 * time.Hour // on disks that have joined
)

// awaitsOriginal reports whether the original of a copied record, which may be nil, is yet to be verified or scanned.
// Until then the catalog cannot tell whether the copy is a duplicate. Originals are older, so waits form no cycle.
func (r *Repair) awaitsOriginal(ctx *runtime.Context, original *messages.Extent) bool {
	row := r.rows[original.GetVolume()]
	waited := ctx.WallClock().Sub(time.UnixMilli(r.cluster().GetMasterSinceUnixMs()))
	if row == nil || waited > awaitVerification {
		return false
	}
	expected := func(m *messages.VolumeMember) bool {
		mayJoin := waited < awaitWorkers && !r.givenUp(m.Disk)
		return (m.Verified || undecided(m)) && (r.reached(m.Disk) || mayJoin)
	}
	// Tolerates is negative if the members that match are too few to read the volume.
	unverified := row.LiveBytes > 0 && row.Tolerates((*messages.VolumeMember).GetVerified) < 0
	// Waiting helps only if the members that can still be expected are enough to read the original.
	return (unverified || storage.Unscanned(row, original.Offset)) && row.Tolerates(expected) >= 0
}

// givenUp reports whether the scan no longer waits for a disk's worker. From model.Version02 on, a copy can replace
// its original, so little is lost if a decommissioned worker returns after all.
func (r *Repair) givenUp(disk string) bool {
	return r.cluster().GetClusterVersion() >= model.Version02 &&
		r.workerOf(disk).GetState() >= messages.WorkerState_DECOMMISSIONED
}

// scanVolumes requests the next page of volumes with unscanned ranges. It waits until verified members can read a
// volume, unless the others are damaged.
func (r *Repair) scanVolumes(ctx *runtime.Context) {
	now := ctx.Now()
	waiting := 0
	// A scan that waits for an original does not time out, and does not count against maxScans: the original may need a
	// slot for its own scan. When the wait is over, the scan is forgotten, and so starts again below.
	maps.DeleteFunc(r.scans, func(_ uint64, s *scan) bool {
		if r.awaitsOriginal(ctx, s.original) {
			waiting++
			return false
		}
		return s.original != nil || now.Sub(s.since) > orderAgain.Get(ctx)
	})
	for _, row := range r.plannedRows {
		from, below, ok := row.NextUnscanned()
		if !ok || r.scans[row.Id] != nil || len(r.scans)-waiting >= maxScans.Get(ctx) {
			continue
		}
		damaged := !slices.ContainsFunc(row.Members, (*messages.VolumeMember).GetVerified)
		// Stored records count as committed, so the end of a coded volume must be final.
		if row.Tolerates((*messages.VolumeMember).GetVerified) < 0 && slices.ContainsFunc(row.Members, undecided) {
			continue
		}
		// Read a verified member. If there is none, read a damaged one that has a file, and skip its bad records.
		sources := slices.DeleteFunc(slices.Clone(row.Members), func(m *messages.VolumeMember) bool {
			return !r.reached(m.Disk) || (!m.Verified && (!damaged || !m.Damaged || m.Absent))
		})
		if len(sources) == 0 {
			continue
		}
		// The number must not be 0, which stands for no request in flight (onScanned).
		s := &scan{request: ctx.Rand() | 1, from: from, since: now}
		r.scans[row.Id] = s
		source := sources[ctx.Rand()%uint64(len(sources))]
		ctx.Request(r.diskActor(ctx, source.Disk), &messages.ScanVolume{
			Header: &messages.Header{Request: s.request}, Volume: row.Id, From: from, Below: below,
			SkipDamaged: damaged,
		})
	}
}

// onScanned stores the records of a page, and marks the page as scanned once all of them are stored. A record never
// returns to its old path, because its write may have been refused, or its file deleted or renamed.
func (r *Repair) onScanned(ctx *runtime.Context, m *messages.ScanVolumeReply) {
	s := r.scans[m.Volume]
	row := r.rows[m.Volume]
	if s == nil || row == nil || m.Header.GetRequest() != s.request {
		return
	}
	if m.Error != nil {
		ctx.Log().Warn("a volume could not be scanned", "volume", m.Volume, "error", m.Error.Message)
		return
	}
	if m.Skipped > 0 {
		ctx.Log().Error("damaged records cannot be stored under /lost+found", "volume", m.Volume, "records", m.Skipped)
	}
	// No request has the number 0, so a duplicate of this reply is ignored.
	s.request = 0
	s.since = ctx.Now()
	s.below = m.Below
	records := m.Records
	// The page ends before the first record that must wait for its original.
	switch i := slices.IndexFunc(records, func(rec *messages.ScanVolumeReply_Record) bool {
		return r.awaitsOriginal(ctx, rec.CopyOf)
	}); {
	case i == 0:
		s.original = records[0].CopyOf
		return
	case i > 0:
		s.below = records[i].Extent.GetOffset()
		records = records[:i]
	}
	left := len(records)
	if left == 0 {
		r.markScanned(ctx, s, m)
	}
	for _, rec := range records {
		// The file gets the tier of its volume. TierAsked, which marks a tier that a client has requested, stays unset,
		// because the tier may not be licensed.
		file := &messages.FileAttributes{
			Tenant: rec.Tenant, Tier: row.Tier, SizeBytes: rec.Extent.ContentBytes(), Crc32C: rec.Crc32C,
			Path: archive.LostPath(r.cfg.Generation, rec.Path, row.Id, rec.Extent.GetOffset(), rec.Part),
			Meta: archive.LostMeta(rec.Path, rec.Part), Encryption: archive.LostEncryption(rec.Extent),
		}
		// With the record's former path (FoundFor) and its original (FoundCopyOf), the catalog recognizes content that
		// it has already, and stores no second file for it.
		r.storeFound(ctx, &messages.PutFile{
			File: file, Extents: []*messages.Extent{rec.Extent}, FoundFor: &rec.Path, FoundCopyOf: rec.CopyOf,
		}, func(ctx *runtime.Context) {
			left--
			if left == 0 {
				r.markScanned(ctx, s, m)
			}
		})
	}
}

// storeFound proposes a found record, and calls done once the catalog has dealt with it.
func (r *Repair) storeFound(ctx *runtime.Context, put *messages.PutFile, done func(*runtime.Context)) {
	cmd := &messages.Command{Kind: &messages.Command_PutFile{PutFile: put}}
	r.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		switch {
		case !tookEffect(ctx, "store a record under /lost+found", o):
		case o.Result.Id != 0: // it replaces its original, to which more files refer than one entry can change
			r.storeFound(ctx, put, done)
		default:
			done(ctx)
		}
	})
}

func (r *Repair) markScanned(ctx *runtime.Context, s *scan, m *messages.ScanVolumeReply) {
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_MarkScanned{MarkScanned: &messages.MarkScanned{
		Volume: m.Volume, From: s.from, Below: s.below,
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if tookEffect(ctx, "mark a range as scanned", o) {
			delete(r.scans, m.Volume)
			r.startRound(ctx)
		}
	})
}
