package messages

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"tiercel/cluster/model"
)

// StampTimeBits is how many of the low bits of a stamp hold unix microseconds. A stamp orders the changes of versioned
// files (VersionClock). The bits above hold its era, which increases when the master's clock was set back, so that
// stamps still rise.
const StampTimeBits = 53

// StampTime returns the master's time at which a stamp was given.
func StampTime(stamp uint64) time.Time {
	return time.UnixMicro(int64(stamp & (1<<StampTimeBits - 1))).UTC()
}

// VersionID returns the number that names this version of a file for as long as it is kept: the version with which it
// was first stored. It returns 0 for a nil row. Version itself changes when the row is moved to another tier or made
// current again, and FirstVersion then keeps the id.
func (x *FileRow) VersionID() uint64 { return cmp.Or(x.GetFirstVersion(), x.GetVersion()) }

// OriginBytes is the length of FileRow.Origin.
const OriginBytes = 16

// OriginAt returns what identifies this version, which is stored at path, across renames. It returns nil for a nil row,
// and for a file that a download reads in one piece and therefore never has to find again. A longer download uses it to
// continue after its file was renamed. The first rename stores the result in Origin.
func (x *FileRow) OriginAt(path string) []byte {
	onePiece := x.GetSizeBytes() <= model.LeastPieceBytes && len(x.GetExtents()) <= 1 && x.GetManifest() == 0
	// A stored origin takes precedence, because the file may have been renamed since it was computed.
	if onePiece || len(x.Origin) > 0 {
		return x.GetOrigin()
	}
	// Files can share a version id, and clients choose paths, so the hash must resist collisions.
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte(path), x.VersionID()))
	return sum[:OriginBytes]
}

// Old reports whether the row is an old version or a delete marker, and not the current file of its path.
func (x *FileRow) Old() bool { return x.GetReplacedStamp() != 0 || x.GetDeleteMarker() }

// MatchesAny reports whether the version or the version id of a row, which may be nil, is one of these.
func (x *FileRow) MatchesAny(versions []uint64) bool {
	return x != nil && (slices.Contains(versions, x.Version) || slices.Contains(versions, x.VersionID()))
}

// LogIndex returns the index of the entry that gave a row its version, or that restored it from a backup. LoggedAt is
// set only if that index differs from the version, as after a restore.
func (x *FileRow) LogIndex() uint64 { return cmp.Or(x.GetLoggedAt(), x.GetVersion()) }

// RestoreTenant holds the content of a running restore, so that it counts against no quota twice.
const RestoreTenant = "tiercel-restore"

// Saved returns the fields of a row that a backup keeps. Rows with the same SharedCharge are charged once.
func (x *FileRow) Saved() *FileRow {
	return &FileRow{
		Version: x.Version, FirstVersion: x.FirstVersion, RestoredFrom: x.RestoredFrom, Versioned: x.Versioned,
		DeleteMarker: x.DeleteMarker, StoredStamp: x.StoredStamp, ReplacedStamp: x.ReplacedStamp,
		SizeBytes: x.SizeBytes, Crc32C: x.Crc32C, Digests: x.Digests, Tier: x.Tier, TierAsked: x.TierAsked,
		ModifiedUnixMs: x.ModifiedUnixMs, ContentType: x.ContentType, Meta: x.Meta, Public: x.Public, Lock: x.Lock,
		Encryption: x.Encryption, SharedCharge: x.SharedCharge, Date: x.Date,
	}
}

// Protects reports whether an entry is a setting that protects the files below it. A restore of such files needs it.
func (x *BackupEntry) Protects() bool {
	return x.GetBucket() != nil || x.GetVersioning() != nil || x.GetEncoding() != nil
}

// AppendETag appends the entity tag that the REST API gives this version, quotes included.
func (x *FileRow) AppendETag(dst []byte) []byte {
	return model.AppendETag(dst, x.VersionID(), x.VisibleCRC())
}
