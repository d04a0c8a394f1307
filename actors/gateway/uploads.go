package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// upload is a large write in progress. Its parts are appended concurrently but staged in the log in order, so the
// staged extents are always a prefix of the file.
type upload struct {
	id         uint64 // local id; logID is assigned with the first staged part
	file       *messages.FileAttributes
	lastActive time.Time
	parts      uint64 // parts accepted
	staged     uint64 // extents in the log
	bytes      uint64 // bytes of content accepted
	logID      uint64
	begun      uint64 // sequence of an unanswered part that may have created it in the log
	failed     bool
	cause      error // of the first part that failed

	reserved   bool // the master holds a quota reservation for it
	singleNode bool // as in OpenUploadReply

	volumes      []*messages.VolumeRow // hold its parts; a member is Verified if it fsynced them all
	extents      []*messages.Extent    // for the receipt; nil if there are more than maxReceiptExtents
	missedScheme uint32                // of any part; see op.missedScheme
}

const maxReceiptExtents = 256

// hold adds the volume of a part that is stored.
func (u *upload) hold(v *messages.VolumeRow) {
	at := slices.IndexFunc(u.volumes, func(known *messages.VolumeRow) bool { return known.Id == v.Id })
	if at < 0 {
		u.volumes = append(u.volumes, proto.CloneOf(v)) // other writes share v
		return
	}
	for _, m := range u.volumes[at].Members {
		m.Verified = m.Verified && slices.ContainsFunc(v.Members, func(now *messages.VolumeMember) bool {
			return now.Disk == m.Disk && now.Verified
		})
	}
}

func (g *Gateway) onOpenUpload(ctx *runtime.Context, m *messages.OpenUpload) {
	r := &messages.OpenUploadReply{Header: messages.ReplyHeader(m.Header)}
	file := cloneAttributes(m.File)
	switch err := checkFile(file, ""); {
	case err != nil:
		r.Error = messages.FromError(err)
	case len(g.uploads) >= maxUploads:
		r.Error = messages.FromError(model.Errorf(model.CodeOverloaded, "open upload",
			"%d uploads are in progress; try again", len(g.uploads)))
	case !g.serving():
		// Delay the reply, so that the body of a large file is not read before there is a master.
		if len(g.opens) < maxUploads {
			g.opens = append(g.opens, &queuedOpen{
				from: ctx.Sender(), header: m.Header, file: file, deadline: ctx.Now().Add(g.budget(m.Header)),
			})
			return
		}
		r.Error = messages.FromError(model.Errorf(model.CodeOverloaded, "open upload",
			"%d uploads wait for a master; try again", len(g.opens)))
	default:
		g.open(ctx, ctx.Sender(), m.Header, file)
		return
	}
	ctx.Reply(r)
}

// queuedOpen is an upload that waits for a master.
type queuedOpen struct {
	from     *actor.PID
	header   *messages.Header
	file     *messages.FileAttributes
	deadline time.Time
}

// open creates an upload. If the size is known, it reserves quota for the whole file before it replies, and thus before
// the body is read. The version of the encoding rules is checked then too, and not for each part.
func (g *Gateway) open(ctx *runtime.Context, from *actor.PID, h *messages.Header, file *messages.FileAttributes) {
	g.nextID++
	u := &upload{id: g.nextID, file: file, lastActive: ctx.Now()}
	g.uploads[u.id] = u
	o := &op{
		upload: u, opening: true, lanes: []string{uploadLane(u)}, write: u.id, needs: file.SizeBytes,
		file: &messages.FileAttributes{Tenant: file.Tenant, Path: file.Path, TierAsked: file.TierAsked,
			Part: file.Part},
		reply: func(g *Gateway, ctx *runtime.Context, o *op, _ *messages.CommandResult, err error) {
			if u.lastActive = ctx.Now(); err != nil {
				u.failed = true // the sweep drops it and releases any reservation
			}
			ctx.Send(from, &messages.OpenUploadReply{
				Header: messages.ReplyHeader(h), Upload: u.id, Error: messages.FromError(err), SingleNode: u.singleNode,
			})
		},
	}
	o.file.RulesVersion = file.RulesVersion
	if file.SizeBytes == 0 && file.RulesVersion == nil {
		o.reply(g, ctx, o, nil, nil)
		return
	}
	if g.enqueue(ctx, h, o) {
		g.queueBegin(ctx, o)
	}
}

// flushOpens opens the queued uploads in order of arrival, and fails the expired ones.
func (g *Gateway) flushOpens(ctx *runtime.Context) {
	waiting := g.opens
	g.opens = nil
	for _, o := range waiting {
		switch {
		case g.serving() && len(g.uploads) < maxUploads:
			g.open(ctx, o.from, o.header, o.file)
		case ctx.Now().After(o.deadline):
			ctx.Send(o.from, &messages.OpenUploadReply{Header: messages.ReplyHeader(o.header),
				Error: messages.FromError(model.Errorf(model.CodeNoMaster, "open upload",
					"there was no master within the time allowed; nothing was read or stored"))})
		default:
			g.opens = append(g.opens, o)
		}
	}
}

func (g *Gateway) onUploadPart(ctx *runtime.Context, m *messages.UploadPart) {
	o := &op{body: m.Body, encoding: m.Encoding, content: true, part: m.Part, reply: replyPart}
	u, err := g.uploadOf(m.Upload)
	switch {
	case err != nil:
	case len(m.Body) == 0 || o.tooLarge():
		err = model.Errorf(model.CodeInvalidArgument, "upload", "a part must have 1 to %d bytes", model.MaxExtentBytes)
	case m.Part < u.staged ||
		slices.ContainsFunc(g.lanes[uploadLane(u)], func(o *op) bool { return !o.content || o.part == m.Part }):
		err = model.Errorf(model.CodeInvalidArgument, "upload", "part %d came twice, or after the last one", m.Part)
	}
	if err != nil {
		o.upload = &upload{id: m.Upload}
		g.admitChecked(ctx, m.Header, o, err)
		return
	}
	u.lastActive = ctx.Now()
	o.upload, o.lanes = u, []string{uploadLane(u)}
	bytes := o.contentBytes()
	o.write, o.needs = u.id, max(u.file.SizeBytes, u.bytes+bytes)
	o.file = &messages.FileAttributes{
		Tenant: u.file.Tenant, Path: u.file.Path, TierAsked: u.file.TierAsked, Part: u.file.Part,
	}
	o.build = func(o *op) *messages.Command {
		if u.failed {
			return nil
		}
		return &messages.Command{Kind: &messages.Command_StageExtents{StageExtents: &messages.StageExtents{
			Upload: u.logID, Tenant: u.file.Tenant, First: u.staged, Extents: []*messages.Extent{o.extent},
			Replay: u.file.ReplayOf != 0,
		}}}
	}
	if g.admit(ctx, m.Header, o) {
		u.parts++
		u.bytes += bytes
		slices.SortFunc(g.lanes[uploadLane(u)], func(a, b *op) int { return cmp.Compare(a.part, b.part) })
	}
}

// awaitsPart reports whether o is a part that has overtaken an earlier one, which must be staged first.
func (o *op) awaitsPart() bool {
	return o.upload != nil && o.content && !o.upload.failed && o.part > o.upload.staged
}

// refusalOf returns why a write has had to wait for a volume, or nil. The steps of an upload wait for its earlier
// parts, and may expire before them, so they share the refusal of a part.
func (g *Gateway) refusalOf(o *op) error {
	if o.refusal == nil && o.upload != nil {
		for _, part := range g.lanes[uploadLane(o.upload)] {
			if part.refusal != nil {
				return part.refusal
			}
		}
	}
	return o.refusal
}

func uploadLane(u *upload) string { return fmt.Sprintf("upload %d", u.id) }

func (g *Gateway) uploadOf(id uint64) (*upload, error) {
	u, ok := g.uploads[id]
	if !ok {
		return nil, model.Errorf(model.CodeUnavailable, "upload",
			"upload %d is gone (dropped, idle for too long, or the gateway restarted); send the file again", id)
	}
	if u.failed {
		return nil, cmp.Or(u.cause, uploadFailed())
	}
	return u, nil
}

func uploadFailed() error {
	return model.Errorf(model.CodeUnavailable, "upload", "an earlier part of the upload failed; send the file again")
}

// replyPart replies to an UploadPart. An unknown outcome becomes a retryable error, because no part is visible before
// the upload is committed.
func replyPart(g *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
	if model.CodeOf(err) == model.CodeOutcomeUnknown {
		err = model.Errorf(model.CodeUnavailable, "upload",
			"a part of the upload got no answer in time; nothing was stored, send the file again")
	}
	if u := o.upload; err != nil {
		err = cmp.Or(u.cause, givenUp(err))
		u.failed, u.cause = true, err
		if u.logID == 0 && result == nil {
			u.begun = max(u.begun, o.sequence)
		}
	} else {
		u.logID, u.lastActive = result.Id, ctx.Now()
		u.staged++
		u.hold(g.volumeOf(o))
		u.extents = append(u.extents, o.extent)
		if u.staged > maxReceiptExtents {
			u.extents = nil
		}
		u.missedScheme = max(u.missedScheme, o.missedScheme())
	}
	ctx.Send(o.from, &messages.UploadPartReply{
		Header: &messages.Header{Request: o.request}, Error: messages.FromError(err), Upload: o.upload.id,
		Part: o.part, BodyHeld: o.appends > 1,
	})
}

// onFinishUpload commits the staged extents. It waits in the upload's lane for all parts, and in the path's lane for
// earlier writes.
func (g *Gateway) onFinishUpload(ctx *runtime.Context, m *messages.FinishUpload) {
	o := &op{file: cloneAttributes(m.File), reply: replyPut}
	u, err := g.uploadOf(m.Upload)
	if err == nil {
		err = checkFinish(o.file, m.IdempotencyKey, u)
	}
	if err != nil {
		g.admitChecked(ctx, m.Header, o, err)
		return
	}
	u.lastActive = ctx.Now()
	o.upload, o.lanes = u, []string{uploadLane(u), lane(o.file.Tenant, o.file.Path)}
	o.write = u.id
	key := m.IdempotencyKey
	o.build = func(o *op) *messages.Command {
		if u.failed {
			return nil
		}
		o.file.Tier = u.file.Tier
		return &messages.Command{IdempotencyKey: key, Kind: &messages.Command_CommitUpload{
			CommitUpload: &messages.CommitUpload{File: o.file, Upload: u.logID, Extents: u.staged},
		}}
	}
	o.reply = func(g *Gateway, ctx *runtime.Context, o *op, result *messages.CommandResult, err error) {
		if err == nil {
			delete(g.uploads, u.id)
		} else {
			u.failed = true // dropped by the sweep
		}
		replyPut(g, ctx, o, result, givenUp(err))
	}
	g.admit(ctx, m.Header, o)
}

// givenUp turns "upload not found" into a retryable error. The catalog drops the uploads of a node that is offline for
// too long.
func givenUp(err error) error {
	if model.CodeOf(err) != model.CodeNotFound || model.ReasonOf(err) == model.ReasonNoMultipart {
		return err
	}
	return model.Errorf(model.CodeUnavailable, "upload",
		"the upload was aborted because this node was offline for too long; send the file again")
}

func checkFinish(f *messages.FileAttributes, idempotencyKey string, u *upload) error {
	if err := checkFile(f, idempotencyKey); err != nil {
		return err
	}
	switch {
	case f.Tenant != u.file.Tenant || f.Path != u.file.Path:
		return model.Errorf(model.CodeInvalidArgument, "upload", "the upload was begun for %s", u.file.Path)
	case u.parts == 0:
		return model.Errorf(model.CodeInvalidArgument, "upload", "the upload has no parts")
	case f.SizeBytes != u.bytes:
		return model.Errorf(model.CodeInvalidArgument, "upload",
			"%d bytes arrived but %d were announced", u.bytes, f.SizeBytes)
	case f.SizeBytes > model.MaxContentBytes:
		return model.Errorf(model.CodeTooLarge, "upload",
			"a file may have at most %d bytes", int64(model.MaxContentBytes))
	}
	return nil
}

func (g *Gateway) onDropUpload(ctx *runtime.Context, m *messages.DropUpload) {
	if u, ok := g.uploads[m.Upload]; ok {
		u.failed = true
		g.abortParts(ctx, u)
		g.releaseQuota(ctx, u.id, &u.reserved) // now, because the client may open the upload again
	}
	ctx.Reply(&messages.MutationReply{Header: messages.ReplyHeader(m.Header)})
}

// abortParts ends the parts of a failed upload that are not being committed, so that they are not sent in vain.
func (g *Gateway) abortParts(ctx *runtime.Context, u *upload) {
	for _, o := range slices.Backward(slices.Clone(g.lanes[uploadLane(u)])) {
		if o.content && o.state != committing {
			g.fail(ctx, o, uploadFailed())
		}
	}
}

// forgetStaged fails the uploads that have parts, because the catalog dropped them with the session. It clears their
// log ids and sequences, which could refer to other uploads in the next session.
func (g *Gateway) forgetStaged() {
	for _, u := range g.uploads {
		u.failed = u.failed || u.parts > 0
		u.logID, u.begun = 0, 0
	}
}

// sweepUploads drops failed, abandoned and idle uploads, and proposes AbortUpload to free their space. If that command
// is lost, the end of the session frees it.
func (g *Gateway) sweepUploads(ctx *runtime.Context, now time.Time) {
	if len(g.uploads) == 0 || !g.serving() {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(g.uploads)) {
		u := g.uploads[id]
		if u.failed {
			g.abortParts(ctx, u)
		}
		if len(g.lanes[uploadLane(u)]) > 0 {
			continue // it waits for the cluster, not for its client
		}
		if now.Sub(u.lastActive) >= g.cfg.UploadIdle {
			u.failed = true
		}
		if !u.failed || u.begun > g.window.low {
			continue // active, or its unanswered first part may still be applied
		}
		delete(g.uploads, id)
		g.releaseQuota(ctx, u.id, &u.reserved)
		if u.logID == 0 && u.begun == 0 {
			continue
		}
		g.admit(ctx, &messages.Header{}, &op{
			lanes: []string{uploadLane(u)},
			build: func(*op) *messages.Command {
				return &messages.Command{
					Kind: &messages.Command_AbortUpload{
						AbortUpload: &messages.AbortUpload{Upload: u.logID, Begun: u.begun},
					},
				}
			},
			reply: func(g *Gateway, _ *runtime.Context, _ *op, _ *messages.CommandResult, err error) {
				if err != nil && model.CodeOf(err) != model.CodeNotFound {
					g.uploads[u.id] = u // the next sweep tries again
				}
			},
		})
	}
}
