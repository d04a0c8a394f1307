package links

import (
	"cmp"
	"context"
	"io"
	"net"
	"slices"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/links"
	"tiercel/internal/trust/audit"
	"tiercel/messages"
)

// linkTurnTimeout is how long a call that holds content waits for its turn.
const linkTurnTimeout = 20 * time.Second

// linkExchange is one call of another cluster. It holds its memory until the answer is sent. A call with much content
// takes a turn. All others only take memory of batches, which has reserves for small requests, so a heartbeat never
// waits behind content.
type linkExchange struct {
	net.Buffers // the answer
	s           *request.Env
	ctx         context.Context // of the request
	memory      request.Share
	turn        bool
}

// ServeCall answers POST /cluster/link-calls.
func ServeCall(c *request.Call) error {
	if c.Env.Config.Links == nil {
		return request.NoRoute(c)
	}
	asked := &messages.LinkCall{}
	return exchange(c, model.LinkFormat, asked, func(x *linkExchange) (messages.LinkMessage, error) {
		return x.serveLink(c, asked)
	})
}

// exchange reads a call in frames, and sends the answer that serve returns.
func exchange(
	c *request.Call, format model.Format, asked messages.LinkMessage,
	serve func(*linkExchange) (messages.LinkMessage, error),
) error {
	contentType := string(c.HTTP.Request.Header.ContentType())
	if _, err := messages.CheckFramesType(format, "the caller", contentType); err != nil {
		return err
	}
	x := &linkExchange{s: c.Env, memory: c.Share(credit.Whole), ctx: c.BaseContext()}
	// After a success, x is the body of the response, and is closed when that has been sent.
	defer c.UnlessStreamed(func() { _ = x.Close() }) // it never fails
	if err := x.read(c, asked); err != nil {
		return err
	}
	answer, err := serve(x)
	if err != nil {
		return err
	}
	var size int
	if x.Buffers, size, err = messages.EncodeLink(answer); err != nil {
		return err
	}
	c.HTTP.Response.Header.SetContentType(messages.FramesType(format))
	c.Stream(x, int64(size))
	return nil
}

func (x *linkExchange) serveLink(c *request.Call, asked *messages.LinkCall) (*messages.LinkAnswer, error) {
	// A call without a tenant concerns all of them.
	r := &access.Request{Who: c.Who, Tenant: cmp.Or(asked.Ref.GetTenant(), "*"), Actions: model.ActionLink, Path: "/"}
	if err := access.Decide(r).Err(r); err != nil {
		return nil, c.Refuse(err, "permission_denied")
	}
	if err := x.reserveAnswer(asked); err != nil {
		return nil, err
	}
	// Audit.change records these three kinds, so they need room in the audit log before they run.
	switch asked.GetChange().GetKind().(type) {
	case *messages.ChangeLink_Create, *messages.ChangeLink_Remove, *messages.ChangeLink_Merge:
		if err := c.AdmitChange(); err != nil {
			return nil, err
		}
	}
	ctx := links.WithCaller(c.Context(), *c.AuditAction())
	if asked.GetChange() != nil {
		by := c.AuditAction()
		by.Detail = "link " + parse.Clip(asked.Ref.GetName())
		ctx = audit.WithAuthor(ctx, *by)
	}
	answer, err := c.Env.Config.Links.Serve(ctx, asked)
	if cfg := &c.Env.Config; cfg.Audit != nil {
		Audit{By: *c.AuditAction(), Write: cfg.Audit, Watched: cfg.Watched}.Call(asked, answer, err)
	}
	return answer, err
}

// read decodes the body into asked. The body is buffered whole, so its size must be known, and is paid for first: with
// a turn if it is large, and otherwise with memory.
func (x *linkExchange) read(c *request.Call, asked messages.LinkMessage) error {
	size, err := c.BodySize()
	// A small call may fall back to a reserve of memory that larger ones cannot use. The size selects that reserve.
	switch x.memory.Part = credit.For(size); {
	case err != nil:
	case size < 0:
		err = parse.BadHeader("the call of a link needs a Content-Length")
	case size > messages.MaxLinkBytes:
		err = model.Errorf(model.CodeTooLarge, "link", "a call may have at most %d bytes", messages.MaxLinkBytes)
	case size > messages.LinkBulkBytes:
		err = x.takeTurn()
	default:
		err = x.memory.Take(size)
	}
	if err != nil {
		return err
	}
	data := make([]byte, size)
	b := c.OpenBody(size)
	_, err = io.ReadFull(b, data)
	b.Close()
	if err := cmp.Or(b.Failure(), err); err != nil {
		return err
	}
	return messages.DecodeLink(data, asked, x.memory.Take)
}

// reserveAnswer takes the memory for the data that a call reads in this cluster. A small call needs a turn, too, if it
// fetches content, queries entries with all their extents, or stores a file by reusing this cluster's copy. Other
// queries return a page of entries, except for STATE and NAMES. A call without a query counts as STATE.
func (x *linkExchange) reserveAnswer(asked *messages.LinkCall) error {
	switch of := asked.GetQuery().GetOf(); {
	case asked.GetFetch() != nil, of == messages.LinkQuery_CONTENT,
		slices.ContainsFunc(asked.GetStore().GetPieces(), (*messages.LinkPiece).GetReuse):
		return x.takeTurn()
	case of != messages.LinkQuery_STATE && of != messages.LinkQuery_NAMES:
		return x.memory.Take(messages.LinkBulkBytes)
	}
	return nil
}

// takeTurn waits for a turn, unless the call has one. It returns overloaded after linkTurnTimeout.
func (x *linkExchange) takeTurn() error {
	if x.turn {
		return nil
	}
	ctx, cancel := context.WithTimeout(x.ctx, linkTurnTimeout)
	defer cancel()
	if x.turn = x.s.LinkTurns.Wait(ctx, x.memory.Owner, 1) == nil; x.turn {
		return nil
	}
	if err := x.ctx.Err(); err != nil {
		return err
	}
	x.s.Batches.Refused.Store(time.Now().UnixNano()) // the node is crowded now, and cuts stalled transfers
	x.s.Meters.Rejected.WithLabelValues("link_turns").Inc()
	return model.Errorf(model.CodeOverloaded, "link", "this node is busy with other transfers of links; try again")
}

// Close gives the memory back.
func (x *linkExchange) Close() error {
	x.memory.Close()
	if x.turn {
		x.turn = false
		x.s.LinkTurns.Release(x.memory.Owner, 1)
	}
	return nil
}
