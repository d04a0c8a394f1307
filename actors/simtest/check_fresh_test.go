package simtest

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
	"tiercel/internal/data/readindex"
	"tiercel/messages"
)

// This file checks invariant 2 at the client: a read that begins after a write was acknowledged shows that write. Each
// write stores a unique mark, and nothing deletes it. The checker uses no index or flag of a reply.

// markedRead is a read whose reply must show an acknowledged mark.
type markedRead struct {
	mark    string
	request messages.Headed
}

// reusingRead counts as a further kind of read.
const reusingRead = "read that reuses an index"

// kindOf names the kind of a read.
func kindOf(request proto.Message) string {
	m := request.ProtoReflect()
	switch request := request.(type) {
	case *messages.List:
		return "List " + request.Of.String()
	case *messages.Query:
		return string(m.WhichOneof(m.Descriptor().Oneofs().Get(0)).Message().Name())
	}
	return string(m.Descriptor().Name())
}

// shownIn reports whether a successful reply reflects the write.
func (r markedRead) shownIn(reply proto.Message) bool {
	switch reply := reply.(type) {
	case *messages.ReadManifestReply:
		return len(reply.Extents) > 0
	case *messages.DescribeVolumesReply:
		return len(reply.Volumes) > 0 && reply.Volumes[0].LiveBytes > 0
	case *messages.QueryReply:
		if reply.UploadLease != nil || reply.Effect.GetEffect().GetCovered().GetFiles() > 0 {
			return true // the query names the mark
		}
	}
	encoded, _ := proto.Marshal(reply)
	return bytes.Contains(encoded, []byte(r.mark))
}

// openRequest is a client's request that makes several lookups.
type openRequest struct {
	node *siteNode
	ctx  context.Context
}

func (n *siteNode) openRequest() openRequest {
	return openRequest{n, new(readindex.Scope).Attach(n.ctx)}
}

// takeIndex makes the first lookup. Its reply may be unchecked or an error, after which the request has no index.
func (r openRequest) takeIndex() {
	_, _ = r.node.edge.List(r.ctx, &messages.List{Tenant: clientTenant, Prefix: "/none/", Limit: 1})
}

// checkFreshness sends a read that rejects unchecked replies. As in the edge, a sole voter answers a Stat directly, and
// the read may reuse the index of the request of ctx.
func (n *siteNode) checkFreshness(ctx context.Context, r markedRead) {
	s, request, kind := n.site, proto.CloneOf(r.request), kindOf(r.request)
	header := &messages.Header{CheckedOnly: true, BudgetMs: clientBudget.Milliseconds()}
	m := request.ProtoReflect()
	m.Set(m.Descriptor().Fields().ByName("header"), protoreflect.ValueOfMessage(header.ProtoReflect()))
	var reply proto.Message
	var err error
	if stat, ok := request.(*messages.Stat); ok && n.Random()%4 > 0 {
		if direct := n.config.StatDirectly(stat); direct != nil {
			reply, kind = direct, "direct Stat"
		}
	}
	if reply == nil {
		exchange := readindex.Begin(ctx, n.coroutines, request)
		reply, err = n.Ask(ctx, n.config.Gateway, request)
		exchange.End(reply, n.config.Node)
	}
	if err == nil {
		err = reply.(messages.Answer).GetError().Err("read")
	}
	switch {
	case err == nil && r.shownIn(reply):
		s.count("fresh " + kind)
		if header.EpochTerm != 0 {
			s.count("fresh " + reusingRead)
		}
	case err == nil || model.CodeOf(err) == model.CodeNotFound || model.CodeOf(err) == model.CodeConflict:
		s.violate("a client gets a stale reply: %s at %s lacks the acknowledged %s", kind, n.Node(), r.mark)
	case !s.transient(err):
		s.violate("%s at %s fails: %v", kind, n.Node(), err)
	}
}
