package admin

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/cluster/shortage"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// backupStream is the body of a backup: a snapshot file, piece by piece as the client
// takes it. If a piece cannot be had the connection is cut before the declared length.
type backupStream struct {
	s     *request.Env
	index uint64
	pin   uint64 // id; 0: none
	at    uint64 // offset of the end of rest
	total uint64
	rest  []byte

	route  *request.Route
	start  time.Time
	id     string
	action *backend.Action // for the audit log, at the end; nil: there is none
	done   bool
}

// Backup answers GET /cluster/backup with the whole catalog at one log index, in the
// form of a snapshot file, which carries its own checksums.
func Backup(c *request.Call) error {
	made, err := prepareBackup(c)
	if err != nil {
		return err
	}
	// Only a client that polls gets here. It repeats the request with this number until the snapshot is ready.
	if made.Pending != 0 {
		c.HTTP.SetStatusCode(fasthttp.StatusAccepted)
		c.HTTP.Response.Header.Set(headerPending, strconv.FormatUint(made.Pending, 10))
		return nil
	}
	first, err := request.Operate[*messages.FetchSnapshotReply](c, &messages.FetchSnapshot{Index: made.Index})
	if err != nil {
		releaseUnused(c.Env, made.Pin.GetId())
		return err
	}
	if len(first.Data) == 0 || first.TotalBytes < uint64(len(first.Data)) {
		releaseUnused(c.Env, made.Pin.GetId())
		return model.Errorf(model.CodeInternal, "backup", "the snapshot at %d has no content", made.Index)
	}
	st := &backupStream{
		s: c.Env, index: made.Index, at: uint64(len(first.Data)), total: first.TotalBytes, rest: first.Data,
		route: c.Route, start: c.Start, id: string(c.RequestID), pin: made.Pin.GetId(),
	}
	h := &c.HTTP.Response.Header
	h.SetContentType("application/vnd.tiercel.snapshot")
	h.Set("Content-Disposition", fmt.Sprintf(`attachment; filename="tiercel-%s-%d.backup"`, made.ClusterId, made.Index))
	h.Set("X-Backup-Index", strconv.FormatUint(made.Index, 10))
	h.Set("X-Backup-Generation", strconv.FormatUint(made.Generation, 10))
	h.Set("X-Cluster-ID", made.ClusterId)
	// The snapshot has only metadata. Its pin keeps the content that it refers to on disk until this time.
	if until := timeOf(made.Pin.GetUntilUnixMs()); until != nil {
		h.Set("X-Backup-ID", strconv.FormatUint(made.Pin.Id, 10))
		h.Set("X-Backup-Restorable-Until", string(*until))
	}
	h.Set("Cache-Control", "no-store")
	c.HTTP.Response.SetStatusCode(fasthttp.StatusOK)
	st.action = c.Action()
	c.Streaming = true
	c.Stream(st, int64(st.total))
	return nil
}

// headerPending carries the number of an unfinished backup to a client that polls, and back.
const headerPending = "X-Backup-Pending"

// prepareBackup waits for the snapshot as long as it makes progress. A client polls by sending headerPending, at first
// with 0. For such a client it returns after each step of progress, with Pending set. The first reply is no such step:
// it only names the pin.
func prepareBackup(c *request.Call) (made *messages.PrepareBackupReply, err error) {
	pending := uint64(0)
	polls := string(c.HTTP.Request.Header.Peek(headerPending))
	if polls != "" {
		if pending, err = strconv.ParseUint(polls, 10, 64); err != nil {
			return nil, parse.BadHeader("%s must be 0, or the number from the last answer", headerPending)
		}
	}
	for {
		made, err = request.Operate[*messages.PrepareBackupReply](c,
			&messages.PrepareBackup{Pending: pending})
		if err != nil || made.Pending == 0 || (polls != "" && pending != 0) {
			return made, err
		}
		pending = made.Pending
	}
}

// Read implements io.Reader.
func (st *backupStream) Read(p []byte) (int, error) {
	if len(st.rest) == 0 {
		if st.at == st.total {
			return 0, io.EOF
		}
		ctx, cancel := context.WithTimeout(st.s.Base, st.s.Config.RequestTimeout)
		piece, err := request.Ask[*messages.FetchSnapshotReply](ctx, st.s.Gateway,
			&messages.FetchSnapshot{Index: st.index, Offset: st.at})
		cancel()
		if err == nil && (len(piece.Data) == 0 || st.at+uint64(len(piece.Data)) > st.total) {
			err = model.Errorf(model.CodeInternal, "backup",
				"the snapshot at %d has changed while it was read", st.index)
		}
		if err != nil {
			st.s.Config.Logger.Error("response cut", "request_id", st.id, "error", err.Error())
			return 0, err
		}
		st.rest = piece.Data
		st.at += uint64(len(piece.Data))
	}
	n := copy(p, st.rest)
	st.rest = st.rest[n:]
	return n, nil
}

// Close records the end of the request in the metrics and the audit log.
func (st *backupStream) Close() error {
	if st.done {
		return nil
	}
	st.done = true
	// The client has received only a part. It cannot restore that, so no content needs to be kept for it.
	if len(st.rest) > 0 || st.at < st.total {
		st.s.Meters.CutResponses.Inc()
		releaseUnused(st.s, st.pin)
		if st.action != nil {
			st.action.Outcome = string(model.CodeUnavailable)
			sent := st.at - uint64(len(st.rest))
			st.action.Detail = fmt.Sprintf("the answer was cut after %d of %d bytes", sent, st.total)
		}
	}
	if st.action != nil {
		st.s.Config.Audit(*st.action)
	}
	st.route.Metrics.Observe(fasthttp.StatusOK, time.Since(st.start))
	return nil
}

// releaseUnused ends the pin of a backup that did not reach its client. If that fails, the pin expires as usual.
func releaseUnused(s *request.Env, pin uint64) {
	if pin != 0 {
		ctx, cancel := context.WithTimeout(s.Base, debtTimeout)
		defer cancel()
		_, _ = s.Gateway.Ask(ctx, &messages.ReleaseBackup{Id: pin})
	}
}

// learnArchive adds the state of the archive to a status, if the master reports it in time.
func learnArchive(c *request.Call, a *api.ClusterStatus, r *messages.ClusterStatusReply) {
	if r.Unchecked || a.State == "no_master" {
		return
	}
	ctx := c.Within(debtTimeout)
	reply, err := request.Ask[*messages.DescribeArchiveReply](ctx, c.Env.Gateway, &messages.DescribeArchive{})
	// An interval of 0 means that the archive is turned off.
	if err != nil || reply.IntervalMs == 0 {
		return
	}
	a.Archive = &api.StatusArchive{
		CheckpointIndex: reply.CheckpointIndex, CheckpointBytes: int64(reply.CheckpointBytes),
		CheckpointAt: timeOf(reply.CheckpointUnixMs), JournalIndex: reply.JournalIndex,
		LagSeconds: float64(reply.LagMs) / 1000, StoredBytes: int64(reply.StoredBytes),
		Copies: int(reply.Copies), IfLogIsLost: shortage.LogLoss(r, reply),
	}
	if reply.Failure != "" {
		a.Archive.Failure = &reply.Failure
	}
	// A failure that began only seconds ago may pass by itself.
	if reply.Failure != "" && !reply.FailureIsRecent {
		render.AddWarnings(a, warning.ArchiveFailing.Newf("the archive of the catalog is failing (%s), and is %.0f "+
			"seconds behind; check the disks and hosts of tier 1. Only 'tiercel recover' needs the archive, after "+
			"the loss of all logs", reply.Failure, a.Archive.LagSeconds))
	}
}
