package gateway

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// onListKeys replies with the fingerprints in this node's keyring, and the versions that the master has announced.
func (g *Gateway) onListKeys(ctx *runtime.Context, m *messages.ListKeys) {
	reply := &messages.ListKeysReply{
		Header: messages.ReplyHeader(m.Header), Keys: g.master.GetCluster().GetKeys(),
		IsMaster: g.serving() && g.master.Node == string(ctx.Runtime().Node()),
	}
	if g.cfg.HeldKeys != nil {
		reply.Held = g.cfg.HeldKeys()
	}
	ctx.Reply(reply)
}

// onEditKeys proposes a change of a key, a mark of encrypted content or, despite its name, a change of the access
// table. None of them has a path, so it waits for no other write.
func (g *Gateway) onEditKeys(ctx *runtime.Context, m *messages.EditKeys) {
	cmd := &messages.Command{Kind: &messages.Command_ChangeKey{ChangeKey: m.GetKey()}}
	if mark := m.GetMark(); mark != nil {
		cmd.Kind = &messages.Command_MarkEncrypted{MarkEncrypted: mark}
	}
	if change := m.GetAccess(); change != nil {
		cmd.Kind = &messages.Command_ChangeAccess{ChangeAccess: change}
	}
	o := mutation(cmd, "")
	o.access = m.GetAccess() != nil
	g.admitChecked(ctx, m.Header, o)
}

// onRewriteRecord appends the new form of a record, and points the references to the old one at it. It changes no
// file, and so waits for no other write and needs no quota.
func (g *Gateway) onRewriteRecord(ctx *runtime.Context, m *messages.RewriteRecord) {
	o := &op{
		file: cloneAttributes(m.File), body: m.Body, encoding: m.Encoding, hasContent: true, part: m.Part,
		replaces: m.From, staysCoded: m.Coded, reply: replyMutation,
	}
	o.build = func(o *op) *messages.Command {
		return &messages.Command{Kind: &messages.Command_ReplaceRecord{
			ReplaceRecord: &messages.ReplaceRecord{From: o.replaces, To: o.extent},
		}}
	}
	var err error
	if m.From == nil || len(m.Body) > model.MaxBodyBytes {
		err = model.Errorf(model.CodeInvalidArgument, "rewrite", "the record is missing or too large")
	}
	g.admitChecked(ctx, m.Header, o, err, model.CheckTenant(o.file.Tenant))
}
