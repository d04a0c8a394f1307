package serve

import (
	"context"
	"slices"
	"time"

	"tiercel/actors"
	"tiercel/cluster/bootstrap"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	surveyTries = 2                // a message is lost while the connection to its node is down
	joinTimeout = 15 * time.Second // for the nodes to join
)

// Init implements httpapi.Node. It waits until this node serves and the nodes that answered have joined, also if the
// cluster exists already: the caller's next command needs that.
func (s *serving) Init(ctx context.Context) (api.InitResult, error) {
	addresses := bootstrap.Addresses(s.cfg.Join)
	// The first survey only asks. If no node has a cluster, Decide chooses one, and the surveys below tell it to
	// bootstrap.
	replies := s.survey(ctx, addresses, "")
	decision, err := bootstrap.Decide(string(s.data.Dir.Identity().ClusterID), addresses, replies)
	if err != nil {
		return api.InitResult{}, err
	}
	out := api.InitResult{ClusterID: decision.Cluster, Already: decision.Cluster != ""}
	// These nodes have answered and have no cluster. The poll below removes each from the list once it has joined.
	for _, r := range replies {
		if r != nil && r.ClusterId == "" {
			out.NotJoined = append(out.NotJoined, r.Address)
		}
	}
	ctx, cancel := s.env.Timeout(ctx, joinTimeout)
	defer cancel()
	serves := func() bool { return s.hasServed() && s.tokensReady() == nil }
	s.poll(ctx, func() bool {
		for _, r := range s.survey(ctx, out.NotJoined, decision.Node) {
			if r.GetClusterId() != "" {
				out.ClusterID = r.ClusterId
				out.NotJoined = slices.DeleteFunc(out.NotJoined, func(a string) bool { return a == r.Address })
			}
		}
		return len(out.NotJoined) == 0 && serves()
	})
	// This node may be in the cluster without serving yet. It is then reported like one that has not joined.
	if own := s.node.Address(); !serves() && !slices.Contains(out.NotJoined, own) {
		out.NotJoined = append(out.NotJoined, own)
	}
	// The chosen node is always the one at the first address.
	if out.ClusterID == "" {
		return out, model.Errorf(model.CodeUnavailable, "init",
			"the node at %s has not confirmed that it created the cluster; run 'tiercel cluster init' again",
			addresses[0])
	}
	return out, nil
}

// survey sends AskFounding to the first address and then to all others, as bootstrap.Decide requires. The reply of a
// node that does not answer is nil.
// chosen is the id of the node that must bootstrap the cluster, or "" for a query that changes nothing.
func (s *serving) survey(ctx context.Context, addresses []string, chosen string) []*messages.AskFoundingReply {
	replies := make([]*messages.AskFoundingReply, len(addresses))
	ask := func(i int) {
		for try := 0; try < surveyTries && replies[i] == nil; try++ {
			replies[i] = askActor[*messages.AskFoundingReply](ctx, s, actors.MemberAt(s.node, addresses[i]),
				&messages.AskFounding{Founder: chosen})
		}
	}
	if others := len(addresses) - 1; others >= 0 {
		ask(0)
		env.Each(s.env, others, others, func(i int) { ask(1 + i) })
	}
	return replies
}
