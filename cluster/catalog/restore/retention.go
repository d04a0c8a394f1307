package restore

import (
	"strconv"
	"strings"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A default retention guards a directory against a restore only if it was there before. One that the restore itself has
// brought must not lock the saved versions: they were not locked under it, and compliance mode cannot be undone.
//
// So a restore keeps a note for each default that it sets, with the one that applied before. A note is an empty part of
// the upload. It therefore survives an interruption, and ends with the restore.

// noteName includes the rule, so that a note does not cover a default that somebody sets during the restore.
func noteName(tenant, prefix string, rule *messages.LockRule) string {
	mode := refusal.Decimal(uint64(rule.Mode))
	seconds := refusal.Decimal(rule.Seconds)
	return "retention-" + release.Hash(tenant, prefix, mode, seconds)
}

// earlierDefault returns the lock rule that a path had before the restore, or nil, and whether the restore has set
// another default since.
func (s step) earlierDefault(tenant, path string) (_ *messages.LockRule, replaced bool) {
	if !s.Since(model.Version02) {
		return nil, false
	}
	rule := s.RuleFor(tenant, path)
	// A versioning rule without a lock rule inherits that of the directory above it.
	for rule != nil && rule.Lock == nil {
		rule = s.RuleFor(tenant, strings.TrimSuffix(rule.Prefix, "/"))
	}
	// The mode 0 is object lock without a default retention, or no object lock. It never has a note.
	if rule.GetLock().GetMode() == 0 {
		return rule.GetLock(), false
	}
	note := table.Parts.Get(s, s.parts+noteName(tenant, rule.Prefix, rule.Lock))
	if note == nil {
		return rule.Lock, false
	}
	mode, _ := strconv.ParseUint(note.Meta["mode"], 10, 32)
	seconds, _ := strconv.ParseUint(note.Meta["seconds"], 10, 64)
	return &messages.LockRule{Mode: uint32(mode), Seconds: seconds}, true
}

// noteDefault records that the restore has set the saved lock rule of a directory. Both rules may be nil.
func (s step) noteDefault(tenant, prefix string, saved, earlier *messages.LockRule) {
	if !s.Since(model.Version02) || saved.GetMode() == 0 ||
		(saved.Mode == earlier.GetMode() && saved.Seconds == earlier.GetSeconds()) {
		return
	}
	s.PutEmptyPart(s.e, messages.RestoreTenant,
		&messages.MultipartRef{Name: s.upload, Part: noteName(tenant, prefix, saved)},
		map[string]string{
			"mode": refusal.Decimal(uint64(earlier.GetMode())), "seconds": refusal.Decimal(earlier.GetSeconds()),
		})
}
