package restore

import (
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Without overwrite, a restore replaces only settings that have their default, and adds only rules that are missing.
// That can still weaken the cluster: its files may rely on a default, or on the rule of a parent directory. This file
// decides which saved settings and rules are left out for that reason.

// mayWeaken reports whether the restore may lower the protection that the cluster gives.
func (s step) mayWeaken() bool { return s.m.Overwrite || !s.Since(model.Version02) }

func (s step) hasFiles() bool {
	var files int64
	for _, use := range s.ByTier {
		files += use.Files
	}
	return files > 0
}

// protects reports whether the rules at the path of an entry must not become weaker, because files rely on them.
func (s step) protects(in *messages.BackupEntry) bool {
	return !s.mayWeaken() && s.hasContent(in)
}

// hasContent reports whether the directory of an entry has plain or staged files, old versions or releases. Before
// cluster version 31, only the first two count.
func (s step) hasContent(in *messages.BackupEntry) bool {
	has := func(prefix string) bool { return s.Has(namespace.FileKey(in.Tenant, prefix)) }
	return has(in.Path) ||
		(s.Since(model.Version02) && (has(namespace.OldBegin+in.Path) || has(release.Below(in.Path))))
}

// keepProtection resets each of the next settings that protects less than the current one. It reports whether there was
// such a setting.
func (s step) keepProtection(next, now *messages.Settings) bool {
	if s.mayWeaken() {
		return false
	}
	saved := proto.CloneOf(next)
	// This also holds for an empty cluster. An upgrade leaves the setting off, so "off" need not be anybody's choice.
	next.AcrossDisks = next.AcrossDisks || now.AcrossDisks
	if s.hasFiles() {
		next.ScrubBytesPerSecond = max(next.ScrubBytesPerSecond, now.ScrubBytesPerSecond)
		next.BackupKeepSeconds = max(next.BackupKeepSeconds, now.BackupKeepSeconds)
		next.AccessLeaseSeconds = min(next.AccessLeaseSeconds, now.AccessLeaseSeconds)
		next.AccessSelfServiceSeconds = min(next.AccessSelfServiceSeconds, now.AccessSelfServiceSeconds)
		if limit(next.ScrubPeriodSeconds) > limit(now.ScrubPeriodSeconds) {
			next.ScrubPeriodSeconds = now.ScrubPeriodSeconds
		}
		if limit(next.UploadExpirySeconds) < limit(now.UploadExpirySeconds) {
			next.UploadExpirySeconds = now.UploadExpirySeconds
		}
	}
	return !proto.Equal(next, saved)
}

// limit makes a setting comparable for which 0 means "no limit".
func limit(setting uint64) uint64 {
	if setting == 0 {
		return math.MaxUint64
	}
	return setting
}

// weakensTier reports whether a saved row would give the files of the cluster fewer copies, or send new files to a
// lower tier.
func (s step) weakensTier(saved *messages.TierRow) bool {
	if s.mayWeaken() || !s.hasFiles() {
		return false
	}
	const manyWorkers = math.MaxInt // the cluster may grow
	t := model.Tier(saved.Tier)
	factor := int(s.ClusterRow.ReplicationFactor)
	now := s.ClusterRow.Tiers
	next := []*messages.TierRow{saved}
	have := &messages.TierRow{}
	if i := slices.IndexFunc(now, func(row *messages.TierRow) bool { return row.Tier == saved.Tier }); i >= 0 {
		have = now[i]
	}
	// A new pattern can take paths from a more durable tier, so only tier 1 may gain one. The paths of a lost pattern
	// can match that of a less durable tier, so only tier 3 may lose one.
	return tier.Wanted(next, t, factor) < tier.Wanted(now, t, factor) ||
		tier.MinCopies(next, t, manyWorkers) < tier.MinCopies(now, t, manyWorkers) ||
		(t != model.TierCritical && !hasPatternsOf(have, saved)) ||
		(t != model.TierRebuildable && !hasPatternsOf(saved, have))
}

// hasPatternsOf reports whether a row has all prefixes and suffixes of another.
func hasPatternsOf(row, other *messages.TierRow) bool {
	return !slices.ContainsFunc(other.Prefixes, func(p string) bool { return !slices.Contains(row.Prefixes, p) }) &&
		!slices.ContainsFunc(other.Suffixes, func(p string) bool { return !slices.Contains(row.Suffixes, p) })
}

// weakensEncoding reports whether a saved rule survives fewer losses than the one that applies now, which may be nil,
// or lacks its encryption.
func (s step) weakensEncoding(saved, now *messages.EncodingRule) bool {
	// A named key must stay. The default key, whose name is empty, may be replaced by any other.
	if now.GetEncrypt() && (!saved.Encrypt || (now.KeyName != "" && saved.KeyName != now.KeyName)) {
		return true
	}
	// A rule that inherits sets only the encryption, and leaves the erasure scheme as it is.
	if saved.Inherits {
		return false
	}
	tiers := s.ClusterRow.Tiers
	copies := tier.Wanted(tiers, tier.NewTable(tiers).For(saved.Prefix), int(s.ClusterRow.ReplicationFactor))
	savedHosts, savedDisks := encoding.Survives(model.Scheme(saved.Erasure), copies)
	hosts, disks := encoding.Survives(model.Scheme(now.GetErasure()), copies)
	return savedHosts < hosts || savedDisks < disks
}

// weakensVersioning reports whether a saved rule would end the versioning that its directory inherits, or replace the
// inherited default retention by a shorter one or one of another mode.
func (s step) weakensVersioning(in *messages.BackupEntry) bool {
	saved := in.GetVersioning()
	if namespace.Enabled(s.RuleFor(in.Tenant, in.Path)) && !namespace.Enabled(saved) {
		return true
	}
	// This ignores a default that the restore itself has set. A rule without a lock keeps inheriting, and the mode 0 is
	// no default retention.
	now, _ := s.earlierDefault(in.Tenant, in.Path)
	return saved.Lock != nil && now.GetMode() != 0 && (saved.Lock.Mode != now.Mode || saved.Lock.Seconds < now.Seconds)
}

// blockAll is the public access block of an S3 bucket that lets no anonymous request in.
const blockAll = `<PublicAccessBlockConfiguration>` +
	`<BlockPublicAcls>true</BlockPublicAcls><IgnorePublicAcls>true</IgnorePublicAcls>` +
	`<BlockPublicPolicy>true</BlockPublicPolicy><RestrictPublicBuckets>true</RestrictPublicBuckets>` +
	`</PublicAccessBlockConfiguration>`

// blockPublicAccess keeps a saved bucket from publishing files that were stored in its directory after the backup. It
// reports whether it has changed the row. The policy itself must return, because it may also deny access.
func blockPublicAccess(saved *messages.BucketRow) bool {
	if (saved.Policy == "" && !saved.PublicRead) || saved.PublicAccessBlock == blockAll {
		return false
	}
	saved.PublicAccessBlock = blockAll
	return true
}
