package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A large file is written as an upload (not to be confused with a multipart upload of S3, each of whose parts may be
// one). The client, in this file, is internal/data/edge on this node. Each request becomes an op in the commit queue of
// the upload:
//
//	OpenUpload      reserves quota at the master; nothing is logged
//	UploadPart      appends one record, and stages its extent in the log, alone or in a group (staging.go).
//	                The first command creates the upload there
//	FinishUpload    turns the staged extents into the file, which only then becomes visible
//
// Parts are appended concurrently, but staged in the order of their numbers, so the staged extents are always a prefix
// of the file. Once an op has failed, the upload stays failed and the client must send the file again. sweepUploads
// (abort.go) then frees what was reserved and staged.

// upload is a large write in progress.
type upload struct {
	id         uint64                   // the id within this gateway, which the client uses
	file       *messages.FileAttributes // as declared in OpenUpload; the size is 0 if it is not known
	lastActive time.Time                // of the newest request or staged part; an idle upload is dropped

	acceptedParts uint64
	acceptedBytes uint64 // the content in those parts
	stagedParts   uint64 // also the number of the part that is staged next
	singlyBelow   uint64 // the parts below this number are not staged in groups
	maxGroup      int    // the most parts that one command stages
	retried       bool   // a staged part went to more than one volume

	logID uint64 // the id in the catalog; 0 until the outcome of the first part is known
	// unknownSequence is the sequence of a first part that was proposed and got no outcome, or 0. That command may have
	// created the upload in the catalog, under an id that the gateway never learned.
	unknownSequence uint64

	failed  bool
	dropped bool  // its client has given it up
	cause   error // the error of the first part that failed; nil if the upload failed in another way

	reserved   bool // the master holds a quota reservation for it
	singleNode bool // the cluster has one node, so the parts will not cross the network

	// For the receipt, which tells the client where and how durably the file is stored.
	volumes      []*messages.VolumeRow // that hold its parts; a member is Verified if it has synced all of them
	extents      []*messages.Extent    // nil if there are more than maxReceiptExtents
	missedScheme uint32                // not 0 if any part went to replicas in place of this erasure scheme
}

// maxReceiptExtents limits the extents that an upload keeps in memory for its receipt. A longer upload reports none
// instead of some, because the receipt would take those for the whole file.
const maxReceiptExtents = 256

// uploadQueue returns the key of an upload's commit queue.
func uploadQueue(u *upload) string { return fmt.Sprintf("upload %d", u.id) }

// queuedOpen is an OpenUpload that waits for a master.
type queuedOpen struct {
	from     *actor.PID
	header   *messages.Header
	file     *messages.FileAttributes
	deadline time.Time
}

// onOpenUpload opens an upload, or queues the request until there is a master. The client reads the body only after the
// reply, so the delay keeps large bodies out of memory while nothing can be stored.
func (g *Gateway) onOpenUpload(ctx *runtime.Context, m *messages.OpenUpload) {
	file := cloneAttributes(m.File)
	err := checkFile(file, "")
	switch {
	case err != nil:
	case len(g.uploads) >= maxUploads:
		err = model.Errorf(model.CodeOverloaded, "open upload", "%d uploads are in progress; try again", len(g.uploads))
	case g.serving():
		g.openUpload(ctx, ctx.Sender(), m.Header, file)
		return
	case len(g.queuedOpens) < maxUploads:
		g.queuedOpens = append(g.queuedOpens, &queuedOpen{
			from: ctx.Sender(), header: m.Header, file: file, deadline: ctx.Now().Add(g.budget(m.Header)),
		})
		return
	default:
		err = model.Errorf(model.CodeOverloaded, "open upload",
			"%d uploads wait for a master; try again", len(g.queuedOpens))
	}
	ctx.Reply(&messages.OpenUploadReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
}

// flushOpens opens the queued uploads in the order of their arrival, and fails those whose deadline has passed.
func (g *Gateway) flushOpens(ctx *runtime.Context) {
	queue := g.queuedOpens
	g.queuedOpens = nil
	for _, queued := range queue {
		switch {
		case g.serving() && len(g.uploads) < maxUploads:
			g.openUpload(ctx, queued.from, queued.header, queued.file)
		case ctx.Now().After(queued.deadline):
			err := model.Errorf(model.CodeNoMaster, "open upload",
				"there was no master within the time allowed; nothing was read or stored")
			ctx.Send(queued.from,
				&messages.OpenUploadReply{Header: messages.ReplyHeader(queued.header), Error: messages.FromError(err)})
		default:
			g.queuedOpens = append(g.queuedOpens, queued)
		}
	}
}

// openUpload creates an upload. Before it replies, the master reserves quota for the declared size and checks the
// version of the encoding rules. So a file that would be rejected for either is rejected before its body is read. The
// parts do not check the rules again.
func (g *Gateway) openUpload(ctx *runtime.Context, from *actor.PID, h *messages.Header, file *messages.FileAttributes) {
	g.nextID++
	u := &upload{id: g.nextID, file: file, lastActive: ctx.Now(), maxGroup: maxStagedParts.Get(ctx)}
	g.uploads[u.id] = u

	o := &op{
		upload: u, opensUpload: true, queueKeys: []string{uploadQueue(u)}, write: u.id, writeBytes: file.SizeBytes,
		file: u.stepAttributes(),
	}
	o.file.RulesVersion = file.RulesVersion
	o.reply = func(_ *Gateway, ctx *runtime.Context, _ *op, _ *messages.CommandResult, err error) {
		u.lastActive = ctx.Now()
		if err != nil {
			u.failed = true
		}
		ctx.Send(from, &messages.OpenUploadReply{
			Header: messages.ReplyHeader(h), Upload: u.id, Error: messages.FromError(err), SingleNode: u.singleNode,
		})
	}

	if file.SizeBytes == 0 && file.RulesVersion == nil { // the master has nothing to reserve or check
		o.reply(g, ctx, o, nil, nil)
		return
	}
	if g.enqueue(ctx, h, o) { // otherwise it has replied with an error
		g.queueBegin(ctx, o)
	}
}

// stepAttributes returns the attributes of the file that the opening and the parts need to ask for a volume.
func (u *upload) stepAttributes() *messages.FileAttributes {
	return &messages.FileAttributes{
		Tenant: u.file.Tenant, Path: u.file.Path, TierAsked: u.file.TierAsked, Part: u.file.Part,
	}
}

// activeUpload returns the upload with an id, or an error if it is gone or has failed.
func (g *Gateway) activeUpload(id uint64) (*upload, error) {
	u, ok := g.uploads[id]
	switch failure, known := g.uploadFailures[id]; {
	case !ok && known:
		return nil, failure.cause
	case !ok:
		return nil, model.Errorf(model.CodeUnavailable, "upload",
			"upload %d is gone (dropped, idle for too long, or the gateway restarted); send the file again", id)
	case u.failed:
		return nil, u.failure()
	}
	return u, nil
}

// failure returns why a failed upload has failed.
func (u *upload) failure() error {
	if u.cause != nil {
		return u.cause
	}
	return uploadFailed()
}

// uploadFailed returns the error for a step of an upload that has already failed.
func uploadFailed() error {
	return model.Errorf(model.CodeUnavailable, "upload", "an earlier part of the upload failed; send the file again")
}

// onUploadPart starts to store a part. Parts may arrive in any order.
func (g *Gateway) onUploadPart(ctx *runtime.Context, m *messages.UploadPart) {
	o := &op{
		body: m.Body, encoding: m.Encoding, checksums: m.BlockChecksums, hasContent: true, part: m.Part,
		deferral: deferral{mayDefer: m.MayDefer}, reply: replyPart,
	}
	u, err := g.activeUpload(m.Upload)
	if err == nil {
		err = g.checkPart(u, o)
	}
	if err != nil {
		// replyPart fails the upload of its op. It gets a placeholder, because the real one may be missing, and an
		// invalid request leaves it unchanged.
		o.upload = &upload{id: m.Upload}
		g.admitChecked(ctx, m.Header, o, err) // only replies
		return
	}
	u.lastActive = ctx.Now()

	contentBytes := o.contentBytes()
	o.upload = u
	o.file = u.stepAttributes()
	o.queueKeys = []string{uploadQueue(u)}
	// All parts share one quota reservation, which grows with them if the size was not declared.
	o.write = u.id
	o.writeBytes = max(u.file.SizeBytes, u.acceptedBytes+contentBytes)
	// The command is built at the part's turn, when the earlier parts have set logID and stagedParts.
	o.build = g.stageCommand

	if g.admit(ctx, m.Header, o) {
		u.acceptedParts++
		u.acceptedBytes += contentBytes
		// The queue of a path is in the order of arrival. This one must be in the order of the file.
		slices.SortFunc(g.queues[uploadQueue(u)], func(a, b *op) int { return cmp.Compare(a.part, b.part) })
	}
}

// checkPart returns invalid_argument unless an upload can take a part.
func (g *Gateway) checkPart(u *upload, part *op) error {
	if len(part.body) == 0 || part.tooLarge() {
		return model.Errorf(model.CodeInvalidArgument, "upload", "a part must have 1 to %d bytes", model.MaxExtentBytes)
	}
	// An op without content in the queue finishes the upload, or is still opening it.
	conflicts := func(queued *op) bool { return !queued.hasContent || queued.part == part.part }
	if part.part < u.stagedParts || slices.ContainsFunc(g.queues[uploadQueue(u)], conflicts) {
		return model.Errorf(model.CodeInvalidArgument, "upload", "part %d came twice, or after the last one", part.part)
	}
	return nil
}

// awaitsPart reports whether o is a part that must not be staged now, although it may be first in its queue, because an
// earlier part is still missing, or because its group has just staged it. The parts of a failed upload do not wait, so
// that they fail promptly.
func (o *op) awaitsPart() bool {
	return o.upload != nil && o.hasContent && !o.upload.failed && o.part != o.upload.stagedParts
}

// refusalOf returns why the master has refused a volume to a write, or nil. A step of an upload may expire while it
// only waits for an earlier part. It then takes the refusal of such a part, so that the client learns the real cause,
// such as a full disk, and not only of a timeout.
func (g *Gateway) refusalOf(o *op) error {
	if o.refusal != nil || o.upload == nil {
		return o.refusal
	}
	for _, part := range g.queues[uploadQueue(o.upload)] {
		if part.refusal != nil {
			return part.refusal
		}
	}
	return nil
}

// replyPart records the outcome of a part in its upload, and replies to the UploadPart or the AwaitPart, if one
// waits. If the part has staged a group, it then ends the other parts of that.
func replyPart(g *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
	// Whether the part was staged does not matter to the client: the upload fails, so the file never becomes visible.
	if model.CodeOf(err) == model.CodeOutcomeUnknown {
		err = model.Errorf(model.CodeUnavailable, "upload",
			"a part of the upload got no answer in time; nothing was stored, send the file again")
	}

	u := o.upload
	if err == nil {
		u.logID = result.Id
		u.lastActive = ctx.Now()
		for _, part := range o.group { // empty unless o has proposed the command
			u.stagedParts++
			u.retried = u.retried || part.appends > 1
			u.addToReceipt(part, g.volumeOf(part))
		}
	} else {
		// The first failure makes the other parts fail, too. They all report that first error.
		if u.cause == nil {
			u.cause = retryableIfAborted(err)
		}
		err = u.cause
		u.failed = true
		// Without a result, a first part may have created the upload in the catalog, which sweepUploads must abort.
		if u.logID == 0 && result == nil {
			u.unknownSequence = max(u.unknownSequence, o.sequence) // o.sequence is 0 if the part was never proposed
		}
	}

	ctx.Send(o.from, &messages.UploadPartReply{
		Header: &messages.Header{Request: o.request}, Error: messages.FromError(err), Upload: u.id, Part: o.part,
		// After a retry, the first volume may still be reading the body, so the client must not reuse its buffer.
		BodyHeld: o.appends > 1,
	})
	if err == nil {
		for _, part := range o.group {
			g.finish(ctx, part, result, nil) // does nothing for o itself
		}
	}
}

// addToReceipt records a part that was just staged, and the volume that holds it.
func (u *upload) addToReceipt(part *op, volume *messages.VolumeRow) {
	u.extents = append(u.extents, part.extent)
	if u.stagedParts > maxReceiptExtents {
		u.extents = nil
	}
	u.missedScheme = max(u.missedScheme, part.missedScheme())
	u.addVolume(volume)
}

// addVolume records the volume of a staged part. If earlier parts are in that volume, a member stays Verified only if
// it has synced this part, too.
func (u *upload) addVolume(volume *messages.VolumeRow) {
	i := slices.IndexFunc(u.volumes, func(known *messages.VolumeRow) bool { return known.Id == volume.Id })
	if i < 0 {
		u.volumes = append(u.volumes, proto.CloneOf(volume)) // other writes share the row, and later parts change it
		return
	}
	for _, member := range u.volumes[i].Members {
		syncedThisPart := func(m *messages.VolumeMember) bool { return m.Disk == member.Disk && m.Verified }
		member.Verified = member.Verified && slices.ContainsFunc(volume.Members, syncedThisPart)
	}
}

// onFinishUpload commits the staged extents as a file. It waits in the upload's queue for all parts, and in the path's
// queue for earlier writes. So an upload takes its place among the writes to its path only when it is finished.
func (g *Gateway) onFinishUpload(ctx *runtime.Context, m *messages.FinishUpload) {
	o := &op{file: cloneAttributes(m.File), reply: replyPut}
	u, err := g.activeUpload(m.Upload)
	if err == nil {
		err = checkFinish(o.file, m.IdempotencyKey, u)
	}
	if err != nil {
		g.admitChecked(ctx, m.Header, o, err) // only replies
		return
	}
	u.lastActive = ctx.Now()

	o.upload = u
	o.queueKeys = []string{uploadQueue(u), pathQueue(o.file.Tenant, o.file.Path)}
	o.write = u.id
	key := m.IdempotencyKey
	o.build = func(o *op) *messages.Command {
		if u.failed {
			return nil
		}
		o.file.Tier = u.file.Tier // the tier in which the parts are stored; it was resolved at the first Begin
		return &messages.Command{IdempotencyKey: key, Kind: &messages.Command_CommitUpload{
			CommitUpload: &messages.CommitUpload{File: o.file, Upload: u.logID, Extents: u.stagedParts},
		}}
	}
	o.reply = func(g *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
		if err == nil {
			delete(g.uploads, u.id)
		} else {
			u.failed = true
		}
		replyPut(g, ctx, o, result, retryableIfAborted(err))
	}
	g.admit(ctx, m.Header, o)
	g.stageIfDue(ctx, u) // no further part will come
}

// checkFinish returns an error unless the final attributes of a file are valid and match its upload.
func checkFinish(f *messages.FileAttributes, idempotencyKey string, u *upload) error {
	if err := checkFile(f, idempotencyKey); err != nil {
		return err
	}
	switch {
	case f.Tenant != u.file.Tenant || f.Path != u.file.Path:
		return model.Errorf(model.CodeInvalidArgument, "upload", "the upload was begun for %s", u.file.Path)
	case u.acceptedParts == 0:
		return model.Errorf(model.CodeInvalidArgument, "upload", "the upload has no parts")
	case f.SizeBytes != u.acceptedBytes:
		return model.Errorf(model.CodeInvalidArgument, "upload",
			"%d bytes arrived but %d were announced", u.acceptedBytes, f.SizeBytes)
	case f.SizeBytes > model.MaxContentBytes:
		return model.Errorf(model.CodeTooLarge, "upload",
			"a file may have at most %d bytes", int64(model.MaxContentBytes))
	}
	return nil
}

// retryableIfAborted turns "upload not found" into a retryable error, and returns any other error unchanged. The
// catalog aborts the uploads of a node that is offline for too long. A missing multipart upload of S3 stays not_found,
// because sending the file again would not help.
func retryableIfAborted(err error) error {
	if model.CodeOf(err) != model.CodeNotFound || model.ReasonOf(err) == model.ReasonNoMultipart {
		return err
	}
	return model.Errorf(model.CodeUnavailable, "upload",
		"the upload was aborted because this node was offline for too long; send the file again")
}
