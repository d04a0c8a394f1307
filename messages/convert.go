package messages

import (
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
)

var deterministic = proto.MarshalOptions{Deterministic: true}

// SetAttributes sets the fields that a row takes unchanged from its write.
func (x *FileRow) SetAttributes(f *FileAttributes) {
	x.SizeBytes = f.SizeBytes
	x.Crc32C = f.Crc32C
	x.Tier = f.Tier
	x.TierAsked = f.TierAsked
	x.ContentType = f.ContentType
	x.Meta = f.Meta
	x.LinkStamp = f.LinkStamp
	x.Digests = f.Digests
	x.Public = f.Public
	x.ReplayOf = f.ReplayOf
	x.Encryption = f.Encryption
}

// CopyFrom makes f a shallow copy of the known fields of from, which may be nil, and returns f.
func (f *FileAttributes) CopyFrom(from *FileAttributes) *FileAttributes {
	*f = FileAttributes{
		Part:   from.GetPart(),
		Tenant: from.GetTenant(), Path: from.GetPath(), Tier: from.GetTier(), TierAsked: from.GetTierAsked(),
		ContentType: from.GetContentType(), Meta: from.GetMeta(),
		SizeBytes: from.GetSizeBytes(), Crc32C: from.GetCrc32C(), Conditions: from.GetConditions(),
		ModifiedUnixMs: from.GetModifiedUnixMs(), LinkStamp: from.GetLinkStamp(), Lock: from.GetLock(),
		Digests: from.GetDigests(), Public: from.GetPublic(), ReplayOf: from.GetReplayOf(),
		Fingerprint: from.GetFingerprint(), Erasure: from.GetErasure(), Encryption: from.GetEncryption(),
	}
	// RulesVersion is optional. Its getter would turn a missing value, which is not checked, into 0.
	if from != nil {
		f.RulesVersion = from.RulesVersion
	}
	return f
}

// Label returns the path in the record headers of a part. A recovery uses it for the name under lost+found.
func (x *MultipartRef) Label() string { return model.RecordsDir + "parts/" + x.Name + "/" + x.Part }

// SettingsBytes returns the size of a bucket's settings.
func (x *BucketRow) SettingsBytes() int {
	return len(x.GetPolicy()) + len(x.GetCors()) + len(x.GetLocation()) + len(x.GetOwnership()) +
		len(x.GetPublicAccessBlock()) + len(x.GetTags())
}

// Bucket returns the first bucket of a page if it has this name, or nil. Pages are sorted by name, so a page that
// starts at that name has the bucket first if it exists.
func (x *BucketsPage) Bucket(name string) *BucketRow {
	if all := x.GetBuckets(); len(all) > 0 && all[0].Name == name {
		return all[0].Row
	}
	return nil
}

// SizeAtMost returns an upper bound of a command's encoded size, in bytes. For a plain PutFile it is much cheaper than
// proto.Size.
func SizeAtMost(c *Command) int {
	// numbersAndTags covers all fields of a fixed size at their largest; a test in actors/gateway checks that. perEntry
	// covers the tags and lengths of one nested message or map entry.
	const numbersAndTags, perEntry = 350, 16
	put := c.GetPutFile()
	f := put.GetFile()
	// The estimate below covers only a plain write of one extent. Other commands, and those with one of these nested
	// messages, are measured exactly.
	if f == nil || f.Part != nil || c.Author != nil ||
		len(put.Extents) != 1 || f.LinkStamp != nil || put.Shares != nil || f.Lock != nil || f.Encryption != nil {
		return proto.Size(c)
	}
	size := numbersAndTags + len(c.Origin) + len(c.IdempotencyKey) + len(f.Tenant) + len(f.Path) + len(f.ContentType)
	if f.Conditions != nil {
		size += perEntry + proto.Size(f.Conditions)
	}
	if f.Digests != nil {
		size += perEntry + proto.Size(f.Digests)
	}
	return size + perEntry*len(f.Meta) + model.MetaBytes(f.Meta)
}

// MarshalDeterministic encodes m with sorted map entries, so that one program always gives the same bytes. Bytes that
// different programs compare need AppendCanonical.
func MarshalDeterministic(m proto.Message) ([]byte, error) { return deterministic.Marshal(m) }

// FromError is the wire form of err: nil for nil, code internal for an error
// that carries none. Causes stay behind; they may name things of this node.
func FromError(err error) *Error {
	if err == nil {
		return nil
	}
	var e *model.Error
	if !errors.As(err, &e) {
		return &Error{Code: string(model.CodeInternal), Message: err.Error()}
	}
	return &Error{
		Code: string(e.Code), Message: e.Message, Details: e.Details, RetryAfterMs: e.RetryAfter.Milliseconds(),
	}
}

// Err turns a wire error back into a *model.Error; nil for nil.
func (e *Error) Err(op string) error {
	if e == nil {
		return nil
	}
	return &model.Error{
		Code: model.Code(e.Code), Op: op, Message: e.Message, Details: e.Details,
		RetryAfter: time.Duration(e.RetryAfterMs) * time.Millisecond,
	}
}

// Err is the refusal in a command's result; nil when it was done.
func (r *CommandResult) Err(op string) error {
	if r == nil || r.Code == "" {
		return nil
	}
	return &model.Error{Code: model.Code(r.Code), Op: op, Message: r.Message, Details: r.Details}
}

// ReplyHeader names the request that is answered.
func ReplyHeader(h *Header) *Header {
	return &Header{Request: h.GetRequest(), Background: h.GetBackground()}
}

// RefusedAnswer answers a lookup with an error. Each kind of item has a kind of answer with the same name.
func RefusedAnswer(item *LookupItem, e *Error) *LookupAnswer {
	answer := &LookupAnswer{}
	in := item.ProtoReflect()
	out := answer.ProtoReflect()
	if kind := in.WhichOneof(in.Descriptor().Oneofs().ByName("kind")); kind != nil {
		request := in.Get(kind).Message().Interface().(Headed)
		reply := out.Mutable(out.Descriptor().Fields().ByName(kind.Name())).Message()
		fillRefusal(reply, ReplyHeader(request.GetHeader()), e)
	}
	return answer
}

// StatusLookup returns a lookup of the cluster's status with the given request number.
func StatusLookup(request uint64, status *ClusterStatus) *Lookup {
	return &Lookup{Header: &Header{Request: request}, Items: []*LookupItem{{Kind: &LookupItem_Status{Status: status}}}}
}

// CopyCommand returns a shallow copy of a command, which shares Kind. It leaves out the space reservation that the
// command settles, because that must not reach the log.
func CopyCommand(c *Command) *Command {
	return &Command{
		Origin: c.Origin, Proposal: c.Proposal, Session: c.Session, Sequence: c.Sequence, LowWater: c.LowWater,
		ProposedUnixMs: c.ProposedUnixMs, IdempotencyKey: c.IdempotencyKey, Kind: c.Kind,
		Principal: c.Principal, Author: c.Author,
	}
}

// StateName is a state as the API writes it.
func StateName(s WorkerState) string {
	switch s {
	case WorkerState_HEALTHY:
		return "healthy"
	case WorkerState_DEGRADED:
		return "degraded"
	case WorkerState_UNREACHABLE:
		return "unreachable"
	case WorkerState_DECOMMISSIONED:
		return "decommissioned"
	case WorkerState_LEFT:
		return "left"
	}
	return "unknown"
}

// MemberOn returns the copy of a volume on a disk, or nil if that is no member or the row is nil. The argument is the
// id of a disk, which equals that of its node only for the data directory.
func (x *VolumeRow) MemberOn(node string) *VolumeMember {
	for _, m := range x.GetMembers() {
		if m.Disk == node {
			return m
		}
	}
	return nil
}

// NextUnscanned returns the first byte range that the scan after a recovery must still read. ok is false if there is
// none.
func (x *VolumeRow) NextUnscanned() (from, below uint64, ok bool) {
	if len(x.GetUnscanned()) == 0 {
		return 0, 0, false
	}
	from = x.Unscanned[0].From
	below = min(x.Unscanned[0].Below, x.SealedEnd)
	return from, below, from < below
}

// Nodes returns the ids of the members' disks. NodeOf gives the node of each.
func (x *VolumeRow) Nodes() []string {
	nodes := make([]string, len(x.GetMembers()))
	for i, m := range x.GetMembers() {
		nodes[i] = m.GetDisk()
	}
	return nodes
}

// AwaitsScan reports whether a member may hold records that are newer than a recovered catalog and are not under
// /lost+found yet. Such a volume is not compacted.
func (x *VolumeRow) AwaitsScan() bool {
	_, _, unscanned := x.NextUnscanned()
	for _, m := range x.GetMembers() {
		// An unreported copy may be longer than the catalog knows. A known range waits for the scan only if some member
		// can provide it: one that has not reported its copy as absent, or has a verified one.
		if m.Unreported || (unscanned && (m.Verified || !m.Absent)) {
			return true
		}
	}
	return false
}

// Active reports whether a job is running or paused. It is false for nil.
func (x *JobRow) Active() bool {
	return x.GetState() == JobState_RUNNING || x.GetState() == JobState_PAUSED
}

// Aborted reports whether a job was cancelled or has failed.
func (x *JobRow) Aborted() bool {
	return x.GetState() == JobState_CANCELLED || x.GetState() == JobState_FAILED
}

// MovedTo returns the records that a command of compaction or of a rewrite makes live.
func (c *Command) MovedTo() (extents []*Extent) {
	if move := c.GetMoveRecord(); move != nil {
		extents = append(extents, move.To)
	}
	if replace := c.GetReplaceRecord(); replace != nil {
		extents = append(extents, replace.To)
	}
	return extents
}

// Command decodes the command of an entry. It returns nil for an entry without one, such as a change of voters.
func (x *LogEntry) Command() (*Command, error) {
	if x.Kind != 0 || len(x.Data) == 0 { // 0 is raftpb.EntryNormal
		return nil, nil
	}
	cmd := &Command{}
	if err := DecodeStored(x.Data, cmd); err != nil {
		return nil, model.Errorf(model.CodeCorrupt, "read the log", "entry %d is not a command: %w", x.Index, err)
	}
	return cmd, nil
}

// Present reports whether the path of an entry, which may be nil, has a file or a release.
func (x *LinkEntry) Present() bool { return x.GetRow() != nil || x.GetRelease() != nil }

// ContentBytes returns the size of the file or the release of an entry.
func (x *LinkEntry) ContentBytes() uint64 {
	return x.GetRow().GetSizeBytes() + x.GetRelease().GetSizeBytes()
}

// PutError returns err, or else the error in the reply or its result.
func PutError(reply *PutReply, err error) error {
	const op = "put"
	switch {
	case err != nil:
		return err
	case reply.GetError() != nil:
		return reply.Error.Err(op)
	case reply.GetRow() == nil && reply.GetResult().GetCode() == "":
		return model.Errorf(model.CodeInternal, op, "the gateway answered without a row")
	}
	return reply.GetResult().Err(op)
}

// Blocks reports whether the public access block of a bucket has a flag, such as "BlockPublicAcls". b may be nil.
//
// The S3 interface stores the block in one canonical form. Searching that keeps the catalog independent of an XML
// parser, whose behavior could differ between the builds of two voters.
func (b *BucketRow) Blocks(flag string) bool {
	return strings.Contains(b.GetPublicAccessBlock(), "<"+flag+">true</"+flag+">")
}
