package link

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Activation returns the stamp of a local activation. It is greater than all stamps that it replaces, which may be nil.
func Activation(
	row *messages.LinkRow, replaced []*messages.LinkStamp, origin uint64, unixMs int64,
) *messages.LinkStamp {
	stamp := Next(row, slices.MaxFunc(replaced, Compare), origin, unixMs)
	stamp.Published = true
	// Next knows only the greatest stamp. The others are added, or the changes that they stand for would be taken for
	// conflicts.
	stamp.Seen = slices.Clone(stamp.Seen)
	for _, old := range replaced {
		i := slices.IndexFunc(stamp.Seen, func(s *messages.LinkStamp_Seen) bool { return s.Origin == old.GetOrigin() })
		switch {
		case old.GetOrigin() == 0 || Knew(stamp, old):
		case i >= 0:
			stamp.Seen[i] = &messages.LinkStamp_Seen{Origin: old.Origin, TimeUs: old.TimeUs}
		case len(stamp.Seen) < maxSeen:
			stamp.Seen = append(stamp.Seen, &messages.LinkStamp_Seen{Origin: old.Origin, TimeUs: old.TimeUs})
		}
	}
	return stamp
}

// Greatest adds a stamp, which may be nil, to the list that is passed to Activation as replaced. It keeps the greatest
// stamp of each origin, and only as many origins as one stamp can name: the greatest maxSeen+1.
func Greatest(stamps []*messages.LinkStamp, s *messages.LinkStamp) []*messages.LinkStamp {
	switch i := slices.IndexFunc(stamps, func(x *messages.LinkStamp) bool { return x.Origin == s.GetOrigin() }); {
	case s == nil:
	case i < 0:
		stamps = append(stamps, s)
	case Compare(s, stamps[i]) > 0:
		stamps[i] = s
	}
	slices.SortFunc(stamps, func(a, b *messages.LinkStamp) int { return Compare(b, a) })
	return stamps[:min(len(stamps), maxSeen+1)]
}

// NextAfter is Next for a path that an activation has not reached yet. The stamp is greater than the activation, but
// does not claim to know it.
func NextAfter(
	row *messages.LinkRow, replaced, activation *messages.LinkStamp, origin uint64, unixMs int64,
) *messages.LinkStamp {
	stamp := Next(row, activation, origin, unixMs)
	stamp.Seen = Next(row, replaced, origin, unixMs).Seen
	return stamp
}

// maxStampBytes bounds an encoded stamp with its unknown fields. Each file of a directory gets a copy of an activation.
const maxStampBytes = 1024

// ValidActivation reports whether a valid stamp is small, and has a valid activation or none.
func ValidActivation(s *messages.LinkStamp) bool {
	return proto.Size(s) <= maxStampBytes &&
		(s.Activation == nil || (s.Activation.Activation == nil && ValidStamp(s.Activation, s.Link)))
}

// Plain returns a copy of a stamp for a change that is sent on its own.
func Plain(s *messages.LinkStamp) *messages.LinkStamp {
	s = proto.CloneOf(s)
	s.Published = false
	return s
}

// MayHaveMissed reports whether an activation may have been made without knowledge of a local change, which may be nil.
// An activation has one stamp for many paths, and paths arrive in any order. So Knew is proof only while all changes
// come from one cluster.
func MayHaveMissed(row *messages.LinkRow, activation, local *messages.LinkStamp) bool {
	// Both clusters can have made changes in a two-way link, and across a promotion, by which a target becomes the
	// source without the consent of the old one.
	concurrent := row.Scope.TwoWay || (row.Terms.Role.Promoted && local.GetEpoch() != activation.Epoch)
	return !Knew(activation, local) || (concurrent && activation.Origin != local.Origin)
}

// ReleaseFileStamp returns the stamp of a file of a release. The file never changes, so only its content counts. Its
// time is the lowest that ValidStamp accepts.
func ReleaseFileStamp(link, content uint64) *messages.LinkStamp {
	return &messages.LinkStamp{Link: link, TimeUs: 1, Content: content}
}
