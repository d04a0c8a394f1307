package gateway

import (
	"tiercel/actors/runtime"
	"tiercel/messages"
)

// inLog returns the upload's id in the log, or 0 if it has none yet or u is nil.
func (u *upload) inLog() uint64 {
	if u == nil {
		return 0
	}
	return u.logID
}

// noteReserved records whether the master holds a quota reservation for a write, so that the reservation is released
// when the write ends. The latest grant wins.
func (g *Gateway) noteReserved(o *op, reserved bool) {
	if o.upload != nil {
		o.upload.reserved = reserved
		return
	}
	o.reserved = reserved
}

// strayGrant handles a duplicate or late grant. If its write has already ended, it releases the grant's reservation.
func (g *Gateway) strayGrant(ctx *runtime.Context, grant *messages.BeginGrant, o *op) {
	reserved := grant.Reserved
	switch u := g.uploads[grant.Write]; {
	case !reserved:
	// The write is still in progress, and releases the reservation when it ends. So does an upload.
	case o != nil:
		g.noteReserved(o, true)
	case u != nil:
		u.reserved = true
	default:
		g.releaseQuota(ctx, grant.Write, &reserved)
	}
}

// reservationEndedBy returns the write whose quota reservation o's command ends, or 0. A put and the commit of an
// upload end their reservation; a part does not.
func (g *Gateway) reservationEndedBy(o *op) uint64 {
	// All parts of an upload share one reservation. The step that commits the upload is one without content.
	if (o.upload == nil && o.reserved) || (o.upload != nil && !o.hasContent && o.upload.reserved) {
		return o.write
	}
	return 0
}

// unreserve releases the reservation of a put that ends without a command outcome. If there is an outcome, the master
// has released it already.
func (g *Gateway) unreserve(ctx *runtime.Context, o *op, outcome *messages.CommandResult) {
	if o.upload == nil && outcome == nil {
		g.releaseQuota(ctx, o.write, &o.reserved)
	}
}

// releaseQuota tells the master that a write with a reservation has ended. If the message is lost, the reservation ends
// with its lease or with the session.
func (g *Gateway) releaseQuota(ctx *runtime.Context, write uint64, reserved *bool) {
	if !*reserved || g.master == nil || g.session == 0 {
		return
	}
	*reserved = false
	ctx.Send(g.onMasterNode(ctx, messages.CoordinatorPath),
		&messages.ReleaseQuota{Session: g.session, Writes: []uint64{write}})
}
