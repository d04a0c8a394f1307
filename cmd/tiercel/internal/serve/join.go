package serve

import (
	"context"
	"net/http"
	"path/filepath"
	"time"

	"tiercel/actors/runtime/discovery"
	"tiercel/cluster/model"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// lookupTimeout bounds the search for an existing cluster before one is created.
const lookupTimeout = 30 * time.Second

// joins decides whether a new data directory is for a node that joins a cluster. With
// discovery a node creates one only if --bootstrap is set and no node is registered: if
// that cannot be found out, it does not start, because a second cluster under the same
// name would take writes that the first never sees.
func (s *serving) joins(ctx context.Context, fs vfs.FS) (bool, error) {
	named := len(s.cfg.Join) > 0
	if fresh, err := datadir.IsNew(fs); err == nil && fresh {
		for _, address := range s.cfg.Join {
			if forClients(ctx, address) {
				return false, model.Errorf(model.CodeInvalidArgument, "join",
					"--join %s is the port for clients of that node; name the one for nodes, which is its --rpc",
					address)
			}
		}
	}
	d := s.cfg.Discovery
	if d.Kind == "static" {
		return named, nil
	}
	var err error
	if s.finder, err = discovery.New(discovery.Config{
		Kind: d.Kind, Address: d.Address, Name: d.Name, Log: s.log,
	}); err != nil {
		return false, err
	}
	fresh, err := datadir.IsNew(fs)
	if err != nil || !fresh {
		return named, err // an existing directory keeps its role
	}
	if !d.Bootstrap {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	others, err := s.finder.Lookup(ctx)
	if err != nil {
		return false, err
	}
	if len(others) > 0 {
		s.log.Warn("ignoring --bootstrap: other nodes are already registered; joining them", "name", d.Name,
			"nodes", others)
	}
	return len(others) > 0, nil
}

// forClients reports whether an address is a node's HTTP port. No answer counts as false, because it may be the rpc
// port of a node that is down.
func forClients(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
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
	s.log.Warn("the cluster was taken over without this node; its data is quarantined, and it joins as a new node",
		"dir", filepath.Join(s.cfg.DataDir, aside.Dir), "was", aside.Node, "generation", aside.Superseded,
		"volumes", aside.Volumes, "bytes", aside.Bytes)
}
