package removals

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/internal/services"
	"tiercel/messages"
	"tiercel/messages/decode"
)

// Service takes the caller's list, and returns the union with the node's own once that is on disk.
const Service = "removals"

const (
	// The status lists all workers, so the nodes of a large cluster read it less often.
	followEvery          = 2 * time.Second
	followEveryPerWorker = 20 * time.Millisecond
	// exchangeEvery is the interval of the exchanges with the master, after the first one of a generation.
	exchangeEvery = time.Minute
	callTimeout   = 3 * time.Second
)

// Run follows the removals until ctx ends. A removal is permanent, so a stale status does no harm.
func (l *List) Run(ctx context.Context, e env.Env) error {
	var generation uint64
	var exchanged time.Time
	for pause := time.Duration(0); e.Sleep(ctx, pause); {
		status, err := l.cfg.Cluster.Cluster(ctx)
		pause = followEvery + time.Duration(len(status.GetWorkers()))*followEveryPerWorker
		if err != nil {
			continue
		}
		removed := l.add(removedIn(status))
		l.cfg.Observe(status)
		if len(removed) > 0 {
			_ = l.exchange(ctx, l.self) // saves with a timeout; the next round tries again
		}
		master := model.NodeID(status.Cluster.GetMaster())
		current := status.Cluster.GetGeneration()
		// A new generation may have lost removals, so the other nodes then send their lists to the master immediately.
		if master == l.self {
			l.removeAgain(ctx, status, removed)
		} else if (current != generation || e.Now().Sub(exchanged) >= exchangeEvery) && l.exchange(ctx, master) == nil {
			generation = current
			exchanged = e.Now()
		}
	}
	return nil
}

// removedIn returns the removals of a status. A removed node that still votes may have to commit its own replacement,
// so for now it is rejected only from the next generation on. A later status lowers that to 0.
func removedIn(status *messages.ClusterStatusReply) nodes {
	removed := nodes{}
	voters := services.Voters(status)
	for i, node := range status.WorkerNodes {
		switch {
		// LEFT is the permanent state of a removed node.
		case status.Workers[i].State != messages.WorkerState_LEFT:
		case slices.Contains(voters, node):
			removed[model.NodeID(node)] = status.Cluster.GetGeneration() + 1
		default:
			removed[model.NodeID(node)] = 0
		}
	}
	return removed
}

// removeAgain repeats the removals that the catalog has lost.
func (l *List) removeAgain(ctx context.Context, status *messages.ClusterStatusReply, removed nodes) {
	ctx, cancel := l.cfg.Env.Timeout(ctx, callTimeout)
	defer cancel()
	for i, node := range status.WorkerNodes {
		// The list has the node, but the catalog has it as a member: a takeover or a recovery has lost its removal.
		if _, listed := removed[model.NodeID(node)]; listed && status.Workers[i].State != messages.WorkerState_LEFT {
			// The catalog refuses while the node seems to have the only copy of a file.
			if _, err := l.cfg.Cluster.Ask(ctx, &messages.RemoveNode{Node: node}); err == nil {
				l.cfg.Log.Info("repeated the removal of a node", "peer", node)
			}
		}
	}
}

// Spread waits until the reachable members have stored the committed removals.
func (l *List) Spread(ctx context.Context) error {
	status, err := l.cfg.Cluster.Cluster(ctx)
	if err != nil {
		return err
	}
	l.add(removedIn(status))
	return services.Confirm(ctx, l.cfg.Env, status, l.exchange)
}

// exchange calls the Service of a node. Both then have the union of their lists, and the called node has it on disk. A
// node saves its own list by calling itself.
func (l *List) exchange(ctx context.Context, node model.NodeID) error {
	ctx, cancel := l.cfg.Env.Timeout(ctx, callTimeout)
	defer cancel()
	request, err := json.Marshal(l.add(nil))
	if err != nil {
		return err
	}
	response, err := l.cfg.Cluster.CallNode(ctx, node, Service, request)
	if err != nil {
		return err
	}
	return l.merge(response)
}

// Serve implements Service.
func (l *List) Serve(_ context.Context, _ model.NodeID, request []byte) ([]byte, error) {
	if err := l.merge(request); err != nil {
		return nil, err
	}
	if err := l.save(); err != nil {
		return nil, err
	}
	return json.Marshal(l.add(nil))
}

func (l *List) merge(text []byte) error {
	var more nodes
	if err := decode.Large.JSON(text, &more); err != nil {
		return err
	}
	l.add(more)
	return nil
}
