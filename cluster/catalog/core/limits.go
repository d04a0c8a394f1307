package core

// Limits of the state machine. All voters must use the same ones, so a limit changes only with the cluster version
// (Catalog.since).
const (
	// MaxInlineExtents is how many extents a file row holds; a file with more has a manifest.
	MaxInlineExtents = 4
	// ManifestChunkExtents is how many extents one manifest row holds.
	ManifestChunkExtents = 64
	// MaxSessionResults bounds the results kept for a session above its low water.
	MaxSessionResults = 65_536
	// MaxSessionsPerIncarnation bounds the sessions of one node's incarnation;
	// a gateway opens one each time it starts. The oldest ends first.
	MaxSessionsPerIncarnation = 16
	// MaxUploadsPerSession limits the number of in-progress uploads per gateway.
	MaxUploadsPerSession = 4_096
	// MaxUploadExtents bounds one upload: enough for MaxContentBytes in pieces of 2 MiB, and some smaller ones.
	MaxUploadExtents = 6 << 19
	// MaxRecordBytes bounds one record in a volume.
	MaxRecordBytes = 64 << 20
	// MaxVolumeBytes bounds every offset in a volume file.
	MaxVolumeBytes = 1 << 56
	// MaxReplicas bounds the members of a volume, and so the replication factor.
	MaxReplicas = 16
	// MaxNameBytes bounds node ids, addresses and labels.
	MaxNameBytes = 256
	// MaxDecisionBytes bounds the reason kept on a volume row.
	MaxDecisionBytes = 1_024
	// MaxTierPatterns bounds the prefixes and suffixes of the tier table together.
	MaxTierPatterns = 1_024
	// MaxLimitedTenants bounds the tenants with a limit.
	MaxLimitedTenants = 100_000
	// MaxIdempotencyKeysPerTenant bounds what bootstrap may ask for.
	MaxIdempotencyKeysPerTenant = 1 << 20
	// MaxRulesPerTenant bounds the versioning rules of a tenant.
	MaxRulesPerTenant = 1_000
	// MaxActivations bounds the unfinished activations of a tenant.
	MaxActivations = 8
	// MaxBackupPins bounds the backups that are kept restorable.
	MaxBackupPins = 256
	// ExpiryRowsPerEntry bounds the rows that one Expire reads.
	ExpiryRowsPerEntry = 1_000
	// GarbageChunksPerEntry bounds the manifest rows that one entry releases.
	GarbageChunksPerEntry = 8
)
