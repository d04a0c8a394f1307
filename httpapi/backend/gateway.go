package backend

import (
	"context"
	"io"

	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// Gateway is what httpapi needs of the node behind it. Errors are *model.Error;
// one without a code is answered as internal. Every call ends soon after its
// context does, and keeps nothing of its arguments afterwards.
type Gateway interface {
	// Put stores one file, reading req.Body with bounded memory. It does not
	// touch req.Body after it has returned. An error of req.Body is a failure of
	// the client: nothing is stored.
	Put(ctx context.Context, req *model.PutRequest) (*messages.PutReply, error)
	// PutBatch stores many files and calls answer for each, in their order. A refused file does not fail the others. An
	// error means that the batch has ended early; files that were answered are stored all the same.
	PutBatch(
		ctx context.Context, req *model.BatchRequest,
		answer func(index int, path string, reply *messages.PutReply, err error),
	) error
	// Barrier waits until all that was read is as durable as an acknowledged write of tier 1. In a two-node cluster,
	// that includes the standby. It precedes a response that confirms a write which the request has found already done.
	// Only package request calls it.
	Barrier(ctx context.Context, tenant string) error
	// Stat returns a file's row as a quorum sees it, not_found when there is none.
	// withVolumes adds the rows of the volumes that hold it, for the receipt.
	Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error)
	// Extents returns all extents of the version that row describes, in order,
	// those of a manifest included; not_found when that version is gone.
	Extents(ctx context.Context, tenant, path string, row *messages.FileRow) ([]*messages.Extent, error)
	// ReadExtent appends the verified content bytes [from, to) of e to dst. A
	// volume that was dropped is not_found: the caller resolves the version again.
	ReadExtent(ctx context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error)
	// Pin keeps extents readable where they are; not_found if some may be gone already.
	Pin(ctx context.Context, kind messages.PinKind, tenant, path string, extents []*messages.Extent) (model.Pin, error)
	// OpenExtents returns a reader of the bytes [from, to) of a file, which reads ahead until it is closed. Its reads
	// wait for as long as the content makes progress, and fail like ReadExtent.
	OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser
	// Delete removes a file if cond holds; a nil cond always does.
	Delete(ctx context.Context, tenant, path string, cond *messages.Conditions) (*messages.CommandResult, error)
	// List returns one page in byte order.
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	Move(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.CommandResult, error)
	Copy(ctx context.Context, tenant, from, to string, overwrite bool) (*messages.PutReply, error)
	ChangeBucket(ctx context.Context, change *messages.ChangeBucket) error
	ChangeMultipart(ctx context.Context, change *messages.ChangeMultipart) (*messages.CommandResult, error)
	SetFeed(ctx context.Context, set *messages.SetFeed) (*messages.CommandResult, error)
	ChangeWebhooks(ctx context.Context, change *messages.ChangeWebhooks) (*messages.CommandResult, error)
	SetXetEntry(ctx context.Context, set *messages.SetXetEntry) error
	// ManifestRange is Extents for the bytes [from, to) of a file with a manifest.
	ManifestRange(
		ctx context.Context, tenant, path string, row *messages.FileRow, from, to uint64,
	) (*messages.ReadManifestReply, error)
	// PartExtents is Extents for a part of an upload.
	PartExtents(
		ctx context.Context, tenant string, part *messages.MultipartRef, row *messages.FileRow,
	) ([]*messages.Extent, error)
	// Compose makes one file of parts without copying them.
	Compose(ctx context.Context, compose *messages.ComposeFile) (*messages.CommandResult, error)
	Retier(ctx context.Context, req *model.RetierRequest) (*model.RetierResult, error)
	// Ask sends an operator's request (messages.OperatorRequest) to the master and returns its reply,
	// or the error in it.
	Ask(ctx context.Context, request messages.Headed) (messages.Answer, error)
	releases.Store
	losses
	versioned
	lifecycles
	encodings
	// Cluster returns the cluster row, the workers and what the licence allows; sealed
	// volumes are left out. The reply may be unchecked, so a handler that shows it must call askMaster.
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	// TierOf returns the tier that a table gives a path, and why. It needs no other node.
	TierOf(rows []*messages.TierRow, path string) (tier model.Tier, reason string)
	// InstallLicense installs a signed licence. With ifNewer it must have been issued after the current one; otherwise
	// kept is true.
	InstallLicense(ctx context.Context, text string, ifNewer bool) (info *messages.LicenseInfo, kept bool, err error)
	// Status returns what this node knows of the cluster, with at least the volumes on the given workers.
	Status(ctx context.Context, volumesOn ...string) (*messages.ClusterStatusReply, error)
	// Events returns a page of events; unchecked: from this node's catalog, while there is no master.
	Events(ctx context.Context, q *messages.EventQuery) (page *messages.EventPage, unchecked bool, err error)
	// History returns this node's copy of the cluster's history.
	History(ctx context.Context) (*messages.HistoryPoints, error)
	// Actors returns the running actors of each node, or nil for one that does not respond.
	Actors(ctx context.Context, nodes []string) [][]*messages.ActorInfo
	// AddDisk makes a node use a directory as a disk, and returns the disk's id.
	AddDisk(ctx context.Context, node string, add *messages.AddDisk) (string, error)
	// Ready reports whether requests can be served, and if not, why.
	Ready() (ok bool, reason string)
}

// losses is the part of Gateway that lists unreadable content.
type losses interface {
	// Affected returns a page of unreadable files after a cursor. state and tenant filter them if set. A page may be
	// empty although Next is set.
	Affected(
		ctx context.Context, tenant string, state messages.ContentState, after string, limit uint32,
	) (*messages.FindAffectedReply, error)
	// WhatIf returns the effect of losing the parts of the cluster that are named as KIND:NAME.
	WhatIf(ctx context.Context, lose []string) (*messages.WhatIfReply, error)
}

// lifecycles is the part of the Gateway that deals with lifecycle rules.
type lifecycles interface {
	// Lifecycle returns the rules whose prefix begins with this one, in byte order.
	Lifecycle(ctx context.Context, tenant, prefix string) ([]*messages.LifecycleRule, error)
	SetLifecycle(ctx context.Context, set *messages.SetLifecycle) (removed int, err error)
	// LifecycleEffect is a dry run of SetLifecycle.
	LifecycleEffect(ctx context.Context, set *messages.SetLifecycle) (*messages.LifecycleEffect, error)
}

// encodings is the part of the Gateway that deals with encoding rules.
type encodings interface {
	// EncodingRules returns all rules of a tenant, sorted by prefix.
	EncodingRules(ctx context.Context, tenant string) ([]*messages.EncodingRule, error)
	SetEncoding(ctx context.Context, set *messages.SetEncoding) (existed bool, err error)
	// EstimateEncoding is a dry run of SetEncoding.
	EstimateEncoding(ctx context.Context, set *messages.SetEncoding) (*messages.EncodingEstimate, error)
}

// versioned is the part of the Gateway that deals with old versions.
type versioned interface {
	// StatVersion is Stat for one version of a file. A delete marker is not_found.
	StatVersion(ctx context.Context, tenant, path string, id uint64, withVolumes bool) (*messages.StatReply, error)
	SetVersioning(ctx context.Context, rule *messages.SetVersioning) error
	ChangeVersion(ctx context.Context, change *messages.ChangeVersion) (*messages.CommandResult, error)
}
