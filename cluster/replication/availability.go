package replication

import (
	"tiercel/messages"
)

// Availability says whether the content of a volume can be read, as far as the catalog knows. A worker that has just
// gone silent, or a disk that has just failed, is not in the catalog yet.
type Availability struct {
	Stranded bool // too few intact members can be reached, but enough may come back
	Lost     bool // a part of the content has no copy any more
}

// AvailabilityOf returns the standing of a volume. state returns the ReadState of a disk, unspecified if it
// has no row. A volume can be lost in part and stranded in the rest.
func AvailabilityOf(row *messages.VolumeRow, state func(disk string) messages.WorkerState) Availability {
	s := Availability{Lost: len(row.Lost) > 0}
	open := row.State == messages.VolumeState_OPEN // its copies cannot be checked yet
	readable := func(m *messages.VolumeMember) bool {
		// Few members of a coded volume may have exactly its sealed length, but a fence shows what the others have.
		fenced := row.Scheme().Coded() && m.Fenced && m.FencedEnd >= row.CommittedEnd && !m.Damaged
		return (open || fenced || m.Whole()) && present(state(m.Disk))
	}
	content := isPlannedVolume(row, nil) || (open && row.CommittedEnd > 0)
	if !content || row.Tolerates(readable) >= 0 {
		return s
	}
	s.Stranded = row.Tolerates(func(m *messages.VolumeMember) bool { return Filled(m) && !m.Damaged }) >= 0
	s.Lost = s.Lost || !s.Stranded
	return s
}
