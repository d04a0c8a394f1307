package httpapi

import (
	"cmp"
	"context"
	"io"
	"net"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/credit"
	"tiercel/messages"
)

const (
	// linkTurns bounds the calls of other clusters that hold content: usually 4 MiB each.
	linkTurns = 24
	// linkTurnTimeout is how long such a call waits for its turn.
	linkTurnTimeout = 20 * time.Second
)

// linkExchange is one call of another cluster. It holds its memory until the answer is sent. A call with much content
// takes a turn. All others only take memory of batches, which has reserves for small requests, so a heartbeat never
// waits behind content.
type linkExchange struct {
	net.Buffers // the answer
	s           *Server
	ctx         context.Context // of the request
	memory      share
	turn        bool
}

// serveLinkCall answers POST /cluster/link-calls.
func (c *call) serveLinkCall() error {
	if c.s.cfg.Links == nil {
		return noRoute(c)
	}
	x, answered := &linkExchange{s: c.s, memory: c.share(credit.Whole), ctx: c.base()}, false
	defer func() {
		if !answered {
			_ = x.Close() // it never fails
		}
	}()
	asked, err := x.read(c)
	if err != nil {
		return err
	}
	if tenant := asked.Ref.GetTenant(); !c.who.Cluster() && c.who.Tenant != tenant {
		return c.refuse(model.Errorf(model.CodePermissionDenied, "authorize",
			"the token %q is bound to the tenant %q, and the link is not", c.who.Name, c.who.Tenant),
			"permission_denied")
	}
	if err := x.reserveAnswer(asked); err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	answer, err := c.s.cfg.Links.Serve(ctx, asked)
	c.auditLinkCall(asked, err)
	if err != nil {
		return err
	}
	var size int
	if x.Buffers, size, err = messages.EncodeLink(answer); err != nil {
		return err
	}
	c.ctx.Response.Header.SetContentType(messages.LinkContentType)
	c.ctx.Response.SetBodyStream(x, size) // which closes x
	answered = true
	return nil
}

func (x *linkExchange) read(c *call) (*messages.LinkCall, error) {
	size, err := c.bodySize()
	switch x.memory.part = credit.For(size); {
	case err != nil:
	case size < 0:
		err = badHeader("the call of a link needs a Content-Length")
	case size > messages.MaxLinkBytes:
		err = model.Errorf(model.CodeTooLarge, "link", "a call may have at most %d bytes", messages.MaxLinkBytes)
	case size > messages.LinkBulkBytes:
		err = x.takeTurn()
	default:
		err = x.memory.take(size)
	}
	if err != nil {
		return nil, err
	}
	data, b := make([]byte, size), c.openBody(size)
	_, err = io.ReadFull(b, data)
	b.close()
	if err := cmp.Or(b.failure(), err); err != nil {
		return nil, err
	}
	asked := &messages.LinkCall{}
	return asked, messages.DecodeLink(data, asked, x.memory.take)
}

// reserveAnswer takes the memory for the data that a call reads in this cluster.
func (x *linkExchange) reserveAnswer(asked *messages.LinkCall) error {
	switch of := asked.GetQuery().GetOf(); {
	case asked.GetFetch() != nil, of == messages.LinkQuery_CONTENT,
		slices.ContainsFunc(asked.GetStore().GetPieces(), (*messages.LinkPiece).GetReuse):
		return x.takeTurn()
	case of != messages.LinkQuery_STATE && of != messages.LinkQuery_NAMES:
		return x.memory.take(messages.LinkBulkBytes)
	}
	return nil
}

func (x *linkExchange) takeTurn() error {
	if x.turn {
		return nil
	}
	ctx, cancel := context.WithTimeout(x.ctx, linkTurnTimeout)
	defer cancel()
	if x.turn = x.s.linkTurns.Wait(ctx, x.memory.owner, 1) == nil; x.turn {
		return nil
	}
	if err := x.ctx.Err(); err != nil {
		return err
	}
	x.s.batches.refused.Store(time.Now().UnixNano()) // the node is crowded now, and cuts stalled transfers
	x.s.met.rejected.WithLabelValues("link_turns").Inc()
	return model.Errorf(model.CodeOverloaded, "link", "this node is busy with other transfers of links; try again")
}

// Close gives the memory back.
func (x *linkExchange) Close() error {
	if x.memory.close(); x.turn {
		x.turn = false
		x.s.linkTurns.Release(x.memory.owner, 1)
	}
	return nil
}

// auditLinkCall logs the calls by which an operator of the other cluster manages this end of a link.
func (c *call) auditLinkCall(asked *messages.LinkCall, failed error) {
	name, detail := asked.Ref.GetName(), ""
	switch k := asked.GetChange().GetKind().(type) {
	case *messages.ChangeLink_Create:
		name, detail = k.Create.GetScope().GetName(), "the other cluster adds the link"
	case *messages.ChangeLink_Remove:
		detail = "the other cluster removes the link"
	case *messages.ChangeLink_Merge:
		detail = "the other cluster changes the roles or settings of the link"
	}
	if detail != "" && c.s.cfg.Audit != nil {
		a := c.auditAction()
		a.Subject, a.Detail = withoutSecrets([]byte(clip(name))), detail
		a.Outcome = cmp.Or(string(model.CodeOf(failed)), Done)
		c.s.cfg.Audit(*a)
	}
}
