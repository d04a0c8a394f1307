package lifecycle

import (
	"cmp"
	"strings"

	"tiercel/cluster/lock"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// File is a current file, an old version or a delete marker.
type File struct {
	Path string
	Row  *messages.FileRow
	// BornMs is when it began to age, on the catalog's expiry clock. It is negative for a file older than that clock.
	BornMs int64
	// Versioned is true if a deletion at its path keeps an old version, and so frees no space.
	Versioned bool
	// AmongNewest is true for an old version that has fewer newer old versions than Actions.KeepNewest.
	AmongNewest bool
}

// Plan is what the rules will do with a file. Times are milliseconds of the expiry clock; 0 means never.
type Plan struct {
	RemoveAt uint64
	MoveAt   uint64
	Tier     uint32 // to which it moves
	// EvictRank orders the files that may be evicted, the oldest first. It is 0 for all others.
	EvictRank uint64
}

// For returns the actions that apply to a path. Each comes from the rule with the longest prefix that sets it.
func (r Rules) For(path string) (a Actions) {
	for _, rule := range r { // of the prefixes of one path, the longer ones come later
		if !strings.HasPrefix(path, rule.Prefix) {
			continue
		}
		a.AbortSeconds = cmp.Or(rule.AbortUploadsAfterSeconds, a.AbortSeconds)
		a.RemoveMarkers = a.RemoveMarkers || rule.RemoveDeleteMarkers
		a.BuildImages = a.BuildImages || rule.BuildImages
		if rule.KeepVersionsSeconds != nil {
			a.KeepSeconds = *rule.KeepVersionsSeconds
			a.KeepNewest = rule.KeepNewestVersions
		}
		// Files in /lost+found came from other paths, and may be the only copies. A wider rule, such as one for "/",
		// must not expire, evict or move them. Only a rule for that directory or below does.
		if strings.HasPrefix(path, model.LostFoundDir) && !strings.HasPrefix(rule.Prefix, model.LostFoundDir) {
			continue
		}
		a.ExpireSeconds = cmp.Or(rule.ExpireAfterSeconds, a.ExpireSeconds)
		a.Evict = a.Evict || rule.Evict
		a.KeepReleases = cmp.Or(rule.KeepReleases, a.KeepReleases)
		if rule.MoveToTier != 0 {
			a.Tier = rule.MoveToTier
			a.MoveSeconds = rule.MoveAfterSeconds
		}
	}
	return a
}

// Actions has the fields of a LifecycleRule as they apply to one path.
type Actions struct {
	ExpireSeconds, MoveSeconds, KeepSeconds, AbortSeconds uint64
	Tier, KeepReleases, KeepNewest                        uint32
	Evict, RemoveMarkers, BuildImages                     bool
}

// Plan returns what the rules will do with a file.
func (r Rules) Plan(f File) (p Plan) {
	// BornMs can be negative. A time in the past becomes 1, because 0 means never.
	at := func(seconds uint64) uint64 {
		return uint64(max(1, f.BornMs+int64(min(seconds, model.MaxKeepSeconds))*1000))
	}
	unlessNever := func(seconds uint64) uint64 {
		if seconds == 0 {
			return 0
		}
		return at(seconds)
	}
	a := r.For(f.Path)
	switch {
	// It is due immediately, but the catalog removes it only if it hides no version.
	case f.Row.DeleteMarker && a.RemoveMarkers:
		return Plan{RemoveAt: at(0)}
	case f.AmongNewest:
		return Plan{}
	case f.Row.Old():
		return Plan{RemoveAt: lock.RemoveAt(f.Row.Lock, unlessNever(a.KeepSeconds))}
	}
	p.RemoveAt = unlessNever(a.ExpireSeconds)
	if a.Tier != 0 && a.Tier != f.Row.Tier && !f.Row.NeedsCustomerKey() { // a move reads the content
		p.MoveAt = at(a.MoveSeconds)
		p.Tier = a.Tier
	}
	// A greater number is a less durable tier. Such a move waits for the file's lock, like a removal.
	if p.Tier > f.Row.Tier { // it would lose copies
		p.MoveAt = lock.RemoveAt(f.Row.Lock, p.MoveAt)
	}
	if a.Evict && f.Row.Tier == uint32(model.TierRebuildable) && !f.Versioned && f.Row.SizeBytes > 0 {
		// This is no deadline. The constant offset keeps the order by age, even where BornMs is negative.
		p.EvictRank = at(model.MaxKeepSeconds) // positive also for the oldest file
	}
	return p
}

// AbortAt returns when an idle upload ends, or 0 for never. defaultSeconds is the setting uploads.expire_after_seconds.
func (r Rules) AbortAt(upload *messages.MultipartRow, defaultSeconds uint64) uint64 {
	seconds := cmp.Or(r.For(upload.GetPath()).AbortSeconds, defaultSeconds)
	if upload == nil || seconds == 0 {
		return 0
	}
	return upload.File.AgesFromMs + 1000*min(seconds, model.MaxKeepSeconds)
}
