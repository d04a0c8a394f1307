package admin

import (
	"math/rand/v2"
	"slices"

	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// ListNodes answers GET /nodes. This node comes first, and then its datacenter. The order is otherwise random, so that
// the clients of a large cluster use different nodes.
func ListNodes(c *request.Call) error {
	reply, err := c.Env.Gateway.Cluster(c.Context())
	if err != nil {
		return err
	}
	list := api.NodeList{NodeID: c.Env.Config.NodeID, Nodes: []api.Node{}}
	for _, i := range rand.Perm(len(reply.Workers)) {
		id := reply.WorkerNodes[i]
		row := reply.Workers[i]
		if id == list.NodeID {
			list.DC = row.Dc
		}
		if row.State == messages.WorkerState_HEALTHY && row.Http != "" {
			list.Nodes = append(list.Nodes, api.Node{NodeID: id, URL: row.Http, DC: row.Dc})
		}
	}
	distance := func(n api.Node) int {
		switch {
		case n.NodeID == list.NodeID:
			return 0
		case n.DC == list.DC:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(list.Nodes, func(a, b api.Node) int { return distance(a) - distance(b) })
	list.Nodes = list.Nodes[:min(len(list.Nodes), api.MaxNodes)]
	c.MarkIfUnchecked(reply)
	return c.AnswerValue(list)
}
