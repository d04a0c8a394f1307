package admin

import (
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// ListActors answers GET /cluster/actors.
func ListActors(c *request.Call) error {
	ctx := c.Context()
	cluster, err := c.Env.Gateway.Cluster(ctx)
	if err != nil {
		return err
	}
	c.SetConsistencyHeader(cluster.Unchecked)
	var nodes []string
	for i, row := range cluster.Workers {
		if row.State != messages.WorkerState_LEFT {
			nodes = append(nodes, cluster.WorkerNodes[i])
		}
	}
	out := api.Actors{Actors: []api.Actor{}, Unreachable: []string{}}
	for i, running := range c.Env.Gateway.Actors(ctx, nodes) {
		if running == nil {
			out.Unreachable = append(out.Unreachable, nodes[i])
		}
		for _, a := range running {
			out.Actors = append(out.Actors,
				api.Actor{Node: nodes[i], Path: a.Path, Restarts: a.Restarts, Mailbox: a.Mailbox})
		}
	}
	return c.AnswerValue(out)
}
