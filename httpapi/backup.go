package httpapi

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// backupStream is the body of a backup: a snapshot file, piece by piece as the client
// takes it. If a piece cannot be had the connection is cut before the declared length.
type backupStream struct {
	s     *Server
	index uint64
	pin   uint64 // id; 0: none
	at    uint64 // offset of the end of rest
	total uint64
	rest  []byte

	route  *route
	start  time.Time
	id     string
	action *Action // for the audit log, at the end; nil: there is none
	done   bool
}

// backup answers GET /cluster/backup with the whole catalog at one log index, in the
// form of a snapshot file, which carries its own checksums.
func (c *call) backup() error {
	made, err := c.prepareBackup()
	if err != nil {
		return err
	}
	if made.Pending != 0 {
		c.ctx.SetStatusCode(fasthttp.StatusAccepted)
		c.ctx.Response.Header.Set(headerPending, strconv.FormatUint(made.Pending, 10))
		return nil
	}
	first, err := operate[*messages.FetchSnapshotReply](c, &messages.FetchSnapshot{Index: made.Index})
	if err != nil {
		c.s.releaseUnused(made.Pin.GetId())
		return err
	}
	if len(first.Data) == 0 || first.TotalBytes < uint64(len(first.Data)) {
		return model.Errorf(model.CodeInternal, "backup", "the snapshot at %d has no content", made.Index)
	}
	st := &backupStream{
		s: c.s, index: made.Index, at: uint64(len(first.Data)), total: first.TotalBytes, rest: first.Data,
		route: c.route, start: c.start, id: string(c.id), pin: made.Pin.GetId(),
	}
	h := &c.ctx.Response.Header
	h.SetContentType("application/vnd.tiercel.snapshot")
	h.Set("Content-Disposition", fmt.Sprintf(`attachment; filename="tiercel-%s-%d.backup"`, made.ClusterId, made.Index))
	h.Set("X-Backup-Index", strconv.FormatUint(made.Index, 10))
	h.Set("X-Backup-Generation", strconv.FormatUint(made.Generation, 10))
	h.Set("X-Cluster-ID", made.ClusterId)
	if until := timeOf(made.Pin.GetUntilUnixMs()); until != nil {
		h.Set("X-Backup-ID", strconv.FormatUint(made.Pin.Id, 10))
		h.Set("X-Backup-Restorable-Until", string(*until))
	}
	h.Set("Cache-Control", "no-store")
	c.ctx.Response.SetStatusCode(fasthttp.StatusOK)
	st.action = c.action()
	c.streaming = true
	c.ctx.Response.SetBodyStream(st, int(st.total))
	return nil
}

// headerPending carries the number of an unfinished backup to a client that polls, and back.
const headerPending = "X-Backup-Pending"

// prepareBackup waits for the snapshot as long as it makes progress. For a client that polls, it returns after each
// step of progress, with Pending set.
func (c *call) prepareBackup() (made *messages.PrepareBackupReply, err error) {
	pending, polls := uint64(0), string(c.ctx.Request.Header.Peek(headerPending))
	if polls != "" {
		if pending, err = strconv.ParseUint(polls, 10, 64); err != nil {
			return nil, badHeader("%s must be 0, or the number from the last answer", headerPending)
		}
	}
	for {
		made, err = operate[*messages.PrepareBackupReply](c, &messages.PrepareBackup{Polls: true, Pending: pending})
		if err != nil || made.Pending == 0 || polls != "" {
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
		ctx, cancel := context.WithTimeout(st.s.base, st.s.cfg.RequestTimeout)
		piece, err := ask[*messages.FetchSnapshotReply](ctx, st.s.gw,
			&messages.FetchSnapshot{Index: st.index, Offset: st.at})
		cancel()
		if err == nil && (len(piece.Data) == 0 || st.at+uint64(len(piece.Data)) > st.total) {
			err = model.Errorf(model.CodeInternal, "backup",
				"the snapshot at %d has changed while it was read", st.index)
		}
		if err != nil {
			st.s.cfg.Logger.Error("response cut", "request_id", st.id, "error", err.Error())
			return 0, err
		}
		st.rest, st.at = piece.Data, st.at+uint64(len(piece.Data))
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
	if len(st.rest) > 0 || st.at < st.total {
		st.s.met.cutResponses.Inc()
		st.s.releaseUnused(st.pin)
		if st.action != nil {
			st.action.Outcome, st.action.Detail = string(model.CodeUnavailable),
				fmt.Sprintf("the answer was cut after %d of %d bytes", st.at-uint64(len(st.rest)), st.total)
		}
	}
	if st.action != nil {
		st.s.cfg.Audit(*st.action)
	}
	st.route.metrics.observe(fasthttp.StatusOK, time.Since(st.start))
	return nil
}

// releaseUnused ends the pin of a backup that did not reach its client. If that fails, the pin expires as usual.
func (s *Server) releaseUnused(pin uint64) {
	if pin != 0 {
		ctx, cancel := context.WithTimeout(s.base, debtTimeout)
		defer cancel()
		_, _ = s.gw.Ask(ctx, &messages.ReleaseBackup{Id: pin})
	}
}

// learnArchive adds the state of the archive to a status, if the master reports it in time.
func (c *call) learnArchive(a *api.ClusterStatus, r *messages.ClusterStatusReply) {
	if r.Unchecked || a.State == "no_master" {
		return
	}
	ctx, cancel := c.context(debtTimeout)
	defer cancel()
	reply, err := ask[*messages.DescribeArchiveReply](ctx, c.s.gw, &messages.DescribeArchive{})
	if err != nil || reply.IntervalMs == 0 {
		return
	}
	a.Archive = &api.StatusArchive{
		CheckpointIndex: reply.CheckpointIndex, CheckpointBytes: int64(reply.CheckpointBytes),
		CheckpointAt: timeOf(reply.CheckpointUnixMs), JournalIndex: reply.JournalIndex,
		LagSeconds: float64(reply.LagMs) / 1000, StoredBytes: int64(reply.StoredBytes),
	}
	if reply.Failure != "" {
		a.Archive.Failure = &reply.Failure
		warn(a, warning.ArchiveFailing.Newf(
			"if every voter were lost now, changes of the last %.0f seconds would be found only under /lost+found: %s",
			a.Archive.LagSeconds, reply.Failure))
	}
}
