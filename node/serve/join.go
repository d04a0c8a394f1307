package serve

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// checkJoin returns an error if the --join of a new node names a port for clients.
// A node that has started before is not checked, because its --join is only a hint.
func (s *serving) checkJoin(ctx context.Context, fs vfs.FS) error {
	if fresh, err := datadir.IsNew(fs); err == nil && fresh {
		for _, address := range s.cfg.Join {
			if forClients(ctx, s.env, address) {
				return model.Errorf(model.CodeInvalidArgument, "join",
					"--join %s is the port for clients of that node; name the one for nodes, which is its --rpc",
					address)
			}
		}
	}
	return nil
}

// forClients reports whether an address is a node's HTTP port. No answer counts as false, because it may be the rpc
// port of a node that is down.
func forClients(ctx context.Context, e env.Env, address string) bool {
	ctx, cancel := e.Timeout(ctx, time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/healthz", nil)
	if err != nil {
		return false
	}
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // no proxy
	resp, err := direct.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// warnSetAside logs a warning if this start set the node's old data aside. Under a supervisor that restarts the node,
// this would otherwise go unnoticed.
func (s *serving) warnSetAside(aside *datadir.Aside) {
	if aside == nil {
		return
	}
	s.log.Warn("the cluster was taken over without this node; its log is quarantined, and it joins as a new node",
		"dir", filepath.Join(s.cfg.DataDir, aside.Dir), "was", aside.Node, "generation", aside.Superseded)
}

// succeedRemovedNode handles the error that ends this process. A node with a new data directory takes its id from its
// disks. If the cluster has removed that node, this one restarts under a new id, and then adopts the disks.
func (s *serving) succeedRemovedNode(reason error) error {
	if s.data == nil || !s.data.Dir.Identity().Returning() || model.ReasonOf(reason) != model.ReasonRemoved {
		return reason
	}
	former := s.data.Dir.Identity().NodeID
	if err := s.data.Dir.TakeNewID(rand.Reader); err != nil {
		return errors.Join(reason, err)
	}
	s.log.Warn("the node of these disks was removed from the cluster; this node joins as a new one", "was", former)
	// ErrStartAgain makes the process replace itself. samePorts keeps the ports that the system has picked for port 0.
	return &haltedError{fmt.Errorf("this node has a new id: %w", runtime.ErrStartAgain), s.samePorts()}
}
