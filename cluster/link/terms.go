package link

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Merge returns the terms on which two clusters agree: the newer role and the newer settings. The order of its
// arguments does not matter. b may lack either part.
func Merge(a, b *messages.LinkTerms) *messages.LinkTerms {
	merged := &messages.LinkTerms{Role: a.Role, Settings: a.Settings}
	// The higher epoch wins. Within one epoch, a promotion wins, and then a role that is not switching. The remaining
	// terms make both clusters choose the same role.
	if x, y := a.Role, b.GetRole(); y != nil && cmp.Or(
		cmp.Compare(x.Epoch, y.Epoch), compareFlags(x.Promoted, y.Promoted), compareFlags(y.Switching, x.Switching),
		cmp.Compare(x.Source, y.Source), cmp.Compare(y.PromotedUntilUnixMs, x.PromotedUntilUnixMs),
	) < 0 {
		merged.Role = y
	}
	if b.GetSettings() != nil {
		merged.Settings = mergeSettings(a.Settings, b.Settings)
	}
	return merged
}

// mergeSettings takes the newer value of each setting, so that a change of one never undoes a change of another.
func mergeSettings(x, y *messages.LinkSettings) *messages.LinkSettings {
	pause := x
	limit := x
	if cmp.Or(cmp.Compare(x.PauseRevision, y.PauseRevision), compareFlags(x.Paused, y.Paused)) < 0 {
		pause = y
	}
	if cmp.Or(cmp.Compare(x.LimitRevision, y.LimitRevision), cmp.Compare(x.BytesPerSecond, y.BytesPerSecond)) < 0 {
		limit = y
	}
	return &messages.LinkSettings{
		Paused: pause.Paused, PauseRevision: pause.PauseRevision,
		BytesPerSecond: limit.BytesPerSecond, LimitRevision: limit.LimitRevision,
		Compares: max(x.Compares, y.Compares),
	}
}

// Edited returns the settings after an edit. Each setting that the edit assigns gets a new revision, even if it keeps
// its value: the other cluster may have changed it.
func Edited(old *messages.LinkSettings, edit func(*messages.LinkSettings)) *messages.LinkSettings {
	next := proto.CloneOf(old)
	// To see what edit assigns, it is also applied to settings that differ from the old ones in every value.
	other := &messages.LinkSettings{Paused: !old.Paused, BytesPerSecond: ^old.BytesPerSecond}
	edit(next)
	edit(other) // only the assigned settings are equal afterwards
	if next.Paused == other.Paused {
		next.PauseRevision++
	}
	if next.BytesPerSecond == other.BytesPerSecond {
		next.LimitRevision++
	}
	return next
}

func compareFlags(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// ValidTerms reports whether terms can be those of a link between two clusters. They may lack either part.
func ValidTerms(t *messages.LinkTerms, one, other string) bool {
	role := t.GetRole()
	return (role == nil || role.Source == one || role.Source == other) &&
		max(role.GetEpoch(), t.GetSettings().GetPauseRevision(), t.GetSettings().GetLimitRevision(),
			t.GetSettings().GetCompares()) < maxCount
}

// Writable reports whether the clients of the cluster that has this row may change the link's files.
func Writable(row *messages.LinkRow) bool {
	role := row.Terms.Role
	// The row has only the id of the peer. If that is not the source, this cluster is.
	return row.Scope.TwoWay || (role.Source != row.Peer && !role.Switching)
}

// HandOver returns the role that ends a switch, or nil if it cannot end yet. source is one read of the cluster that is
// the source: it must have stopped taking writes, and have sent them all.
func HandOver(source *messages.LinkPage, target *messages.LinkSite, walk *messages.LinkWalk) *messages.LinkRole {
	role := source.Link.Terms.Role
	// Empty queues are not enough: a cluster with a new master may have forgotten changes. So a walk must have begun
	// and ended under the present masters of both.
	if !role.Switching || role.Source != source.Site.Cluster || Backlog(source.Site).Files > 0 ||
		walk.GetEndedUnixMs() == 0 || !sameMasters(walk, source.Site, target) {
		return nil
	}
	return &messages.LinkRole{Epoch: role.Epoch + 1, Source: target.Cluster}
}

// NextWalk returns the walk that must begin now, or nil. A cluster may have forgotten changes whenever it has a new
// master, so that is followed by a walk, as is a loss of content. A running walk finishes first, unless a cluster was
// recovered.
func NextWalk(last *messages.LinkWalk, terms *messages.LinkTerms, own, peer *messages.LinkSite) *messages.LinkWalk {
	// A recovery gives a cluster a new generation. The next walk then counts as a first copy, as it does without any
	// earlier walk.
	first := !sameGenerations(last, own, peer)
	// The role that ends a switch has another epoch, and gets the walk. Compares counts an operator's requests for one.
	newRole := last.GetEpoch() != terms.Role.Epoch && !terms.Role.Switching
	damaged := own.DamagedAt > then(last, own).GetDamagedAt() || peer.GetDamagedAt() > then(last, peer).GetDamagedAt()
	if !first && (last.EndedUnixMs == 0 || (sameMasters(last, own, peer) && !newRole && !damaged &&
		last.Compares == terms.Settings.Compares)) {
		return nil
	}
	walk := &messages.LinkWalk{
		First: first, Epoch: terms.Role.Epoch, Compares: terms.Settings.Compares, StartedUnixMs: own.NowUnixMs,
	}
	for _, s := range []*messages.LinkSite{own, peer} {
		walk.Sites = append(walk.Sites, &messages.LinkSite{
			Cluster: s.GetCluster(), Generation: s.GetGeneration(), Origin: s.GetOrigin(), DamagedAt: s.GetDamagedAt(),
		})
	}
	return walk
}

// WalkedSince reports whether a walk has ended that began after a time on the clock of either cluster. The margin
// maxSkewMs allows for the difference of those clocks.
func WalkedSince(walk *messages.LinkWalk, unixMs int64) bool {
	return walk.GetEndedUnixMs() != 0 && walk.StartedUnixMs > unixMs+maxSkewMs
}

// Verifies reports whether a walk has begun and ended under one master of a cluster.
func Verifies(walk *messages.LinkWalk, cluster string, origin uint64) bool {
	return walk.GetEndedUnixMs() != 0 && then(walk, &messages.LinkSite{Cluster: cluster}).GetOrigin() == origin
}

func sameGenerations(walk *messages.LinkWalk, a, b *messages.LinkSite) bool {
	x := then(walk, a)
	y := then(walk, b)
	return x != nil && y != nil && x.Generation == a.GetGeneration() && y.Generation == b.GetGeneration()
}

func sameMasters(walk *messages.LinkWalk, a, b *messages.LinkSite) bool {
	return then(walk, a).GetOrigin() == a.GetOrigin() && then(walk, b).GetOrigin() == b.GetOrigin()
}

// then returns a site as it was when a walk began, or nil.
func then(walk *messages.LinkWalk, site *messages.LinkSite) *messages.LinkSite {
	for _, s := range walk.GetSites() {
		if s.Cluster == site.GetCluster() {
			return s
		}
	}
	return nil
}
