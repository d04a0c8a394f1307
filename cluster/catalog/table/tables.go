package table

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// The tables of the catalog. messages/rows.proto describes their keys and rows. Loading, Verify, the index and the work
// budget follow these declarations. docs/resources.md must say what limits each.
var (
	Files           = declare[messages.FileRow](PrefixFile, large)
	Stagings        = declare[messages.StagingRow]("S/", large)
	Buckets         = declare[messages.BucketRow](PrefixBucket, large)
	Multiparts      = declare[messages.MultipartRow](PrefixMultipart, large)
	Parts           = declare[messages.FileRow](PrefixPart, large)
	UploadLeases    = declare[messages.UploadLeaseRow]("Y/", large)
	XetEntries      = declare[messages.XetEntryRow]("Z/", large)
	XetTotals       = declare[messages.XetTotalsRow]("D/", large)
	Manifests       = declare[messages.ManifestRow](PrefixManifest, large)
	Charges         = declare[messages.SharedChargeRow](PrefixCharge, largeUncounted)
	IdempotencyKeys = declare[messages.IdempotencyRow](PrefixIdempotency, small)

	Events           = declare[messages.EventRow](PrefixEvent, small)
	Workers          = declare[messages.WorkerRow](PrefixWorker, small)
	Jobs             = declare[messages.JobRow](PrefixJob, small)
	Volumes          = declare[messages.VolumeRow](PrefixVolume, small)
	RecoveredVolumes = declare[messages.VolumeRow](PrefixRecovered, small)
	Tenants          = declare[messages.TenantRow](PrefixTenant, small)
	Sessions         = declare[messages.SessionRow](PrefixSession, small)
	Uploads          = declare[messages.UploadRow](PrefixUpload, small)
	VersioningRules  = declare[messages.VersioningRow](PrefixRule, small)
	ExpiredVersions  = declare[messages.ExpiredRow](PrefixExpired, small)
	LifecycleRules   = declare[messages.LifecycleRule](PrefixLifecycle, small)
	Encodings        = declare[messages.EncodingRules]("C/", small)
	Links            = declare[messages.LinkRow](PrefixLink, small)

	Releases        = declare[messages.ReleaseRow]("R/", large)
	ReleaseKeys     = declare[messages.ReleaseKeyRow]("L/", large)
	ReleaseDirs     = declare[messages.ReleaseDirectoryRow]("N/", large)
	Activations     = declare[messages.ActivationRow]("Q/", small)
	DroppedReleases = declare[messages.DroppedReleaseRow]("F/", large)
	ReleaseTags     = declare[messages.ReleaseTagRow]("K/", large)
	Bindings        = declare[messages.BindingRow]("8/", large)
	ReleaseOrder    = declare[messages.ReleaseOrderRow]("9/", large)
	CommitDeletions = declare[messages.CommitDeletionsRow]("W/", large)

	Images        = declare[messages.ImageRow]("#/", large)
	PendingImages = declare[messages.PendingImageRow]("%/", large)

	Access       = declare[messages.AccessRow]("A/", large)
	AccessTotals = declare[messages.AccessTotals]("H/", large)
	AccessUsage  = declare[messages.AccessUsage]("J/", large)

	AuditRows   = declare[messages.AuditRow]("4/", large)
	AuditOutbox = declare[messages.AuditOutboxRow]("5/", large)

	Feeds        = declare[messages.FeedRow]("2/", small)
	RemovedFeeds = declare[messages.FeedRow]("1/", small)
	Changes      = declare[messages.ChangeRow]("3/", largeUncounted) // at most feed.MaxNested for each row of a file

	Subscriptions = declare[messages.SubscriptionRow]("0/", small)

	// Secondary indexes, counters and queues, whose values are not of one message type.
	_ = declareUntyped(large, PrefixReference, PrefixShare, PrefixNull, PrefixStagedUpload, PrefixImageName)
	_ = declareUntyped(large, PrefixDeadline, PrefixSchedule, PrefixLinked)
	_ = declareUntyped(large, PrefixOwner, PrefixOrigin, PrefixReview, PrefixConvert, PrefixAccessIndex)
	_ = declareUntyped(small, PrefixGarbage, PrefixScan, PrefixEndedParts, PrefixVacated)
	_ = declareUntyped(largeUncounted, PrefixHolding, PrefixHolder) // at most a few for each row that is counted
)

// class says where the rows of a table are kept.
// Only the class large counts toward the work budget. A table whose rows are cached and written back after a batch must
// not count, because batches differ between nodes.
type class uint8

const (
	undeclared     class = iota
	small                // in memory; all rows are read when a node starts
	large                // only on disk, because the table grows with files or requests
	largeUncounted       // large, and outside of the work budget, as rows must be that are written back after a batch
)

type declaration struct {
	class  class
	newRow func() proto.Message // nil for an untyped table
}

// declared has the tables by the first byte of their keys.
var declared [256]declaration

func declareUntyped(c class, prefixes ...string) struct{} {
	for _, prefix := range prefixes {
		if len(prefix) != 2 || prefix[1] != '/' || declared[prefix[0]].class != undeclared {
			panic("the table prefix " + prefix + " is taken, or is not one character and a slash")
		}
		declared[prefix[0]].class = c
	}
	return struct{}{}
}

func declare[T any, R message[T]](prefix string, c class) Table[T, R] {
	declareUntyped(c, prefix)
	declared[prefix[0]].newRow = func() proto.Message { return R(new(T)) }
	return Table[T, R]{prefix}
}

func classOf(key string) class {
	if len(key) < 2 || key[1] != '/' {
		return undeclared
	}
	return declared[key[0]].class
}

// Known reports whether a key belongs to a table.
func Known(key string) bool { return classOf(key) != undeclared }

// NewRow returns an empty row of a key's table, or nil if the table is unknown or untyped.
func NewRow(key string) proto.Message {
	if !Known(key) || declared[key[0]].newRow == nil {
		return nil
	}
	return declared[key[0]].newRow()
}

// Large returns the key prefixes, in order, of the tables that grow with files or requests.
func Large() (prefixes []string) {
	for first, d := range declared {
		if d.class >= large {
			prefixes = append(prefixes, string([]byte{byte(first), '/'}))
		}
	}
	return prefixes
}

type message[T any] interface {
	*T
	proto.Message
}

// Layer is the state of any layer of the catalog.
type Layer interface{ Tables() *State }

// Tables returns this layer of a higher state.
func (c *State) Tables() *State { return c }

// Table is a set of rows of one type, ordered by name. A row's key is the table's prefix followed by its name.
type Table[T any, R message[T]] struct{ Prefix string }

// Get returns a copy of a row, or nil. A damaged row halts the catalog.
func (t Table[T, R]) Get(c Layer, name string) R {
	key := t.Prefix + name
	value, found := c.Tables().Value(key)
	if !found {
		return nil
	}
	if row := R(new(T)); c.Tables().Decode(key, value, row) {
		return row
	}
	return nil
}

// Put stores a row.
func (t Table[T, R]) Put(c Layer, name string, row R) { c.Tables().SetRow(t.Prefix+name, row) }

// Delete removes a row, and reports whether it existed.
func (t Table[T, R]) Delete(c Layer, name string) bool { return c.Tables().Remove(t.Prefix + name) }

// Scan calls fn in order for the rows whose names have a prefix and are at least from, until fn returns false. fn must
// not read or write rows.
func (t Table[T, R]) Scan(c Layer, prefix, from string, fn func(name string, row R) bool) {
	end, _ := Successor(t.Prefix + prefix)
	c.Tables().AscendRange(t.Prefix+max(prefix, from), end, func(key, value string) bool {
		row := R(new(T))
		return c.Tables().Decode(key, value, row) && fn(strings.TrimPrefix(key, t.Prefix), row)
	})
}
