package removals

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"tiercel/cluster/model"
	"tiercel/internal/atomicfile"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/messages/decode"
	"tiercel/store/datadir"
)

// FileName is the file of the list in a data directory.
const FileName = "removed-nodes.json"

// nodes maps each removed node to the first generation that rejects it. That is 0 unless the node still votes: it may
// have to commit its own replacement.
type nodes map[model.NodeID]uint64

type file struct {
	Owner   model.NodeID `json:"owner"` // a node that a takeover has left behind gets a new id, and an empty list
	Removed nodes        `json:"removed"`
}

// Cluster reaches the other nodes (internal/data/edge Client).
type Cluster interface {
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	CallNode(ctx context.Context, node model.NodeID, service string, request []byte) ([]byte, error)
	Ask(ctx context.Context, request messages.Headed) (messages.Answer, error)
}

// Config is what a List needs.
type Config struct {
	DataDir  string
	Identity func() datadir.NodeFile
	Cluster  Cluster
	Exclude  func(model.NodeID)                 // rejects the connections of a node
	Observe  func(*messages.ClusterStatusReply) // gets each status that Run reads
	Env      env.Env
	Log      *slog.Logger
}

// List has the removed nodes. It is safe for concurrent use.
type List struct {
	cfg  Config
	self model.NodeID
	path string

	mu      sync.Mutex
	removed nodes

	writing sync.Mutex // not mu, so that a hung disk delays no exclusion
	written []byte
}

// Open reads the list and excludes its nodes.
func Open(cfg Config) (*List, error) {
	l := &List{cfg: cfg, self: cfg.Identity().NodeID, path: filepath.Join(cfg.DataDir, FileName), removed: nodes{}}
	var stored file
	var err error
	if l.written, err = os.ReadFile(l.path); err == nil {
		err = decode.Large.JSON(l.written, &stored)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("cannot read %s (%w); delete it, and the node fetches it again", l.path, err)
	}
	// The list of an earlier identity of this directory is ignored; see file.Owner.
	if stored.Owner == l.self {
		l.add(stored.Removed)
	}
	return l, nil
}

// add extends the list in memory, excludes the nodes that are due, and returns a copy of the list. A node is due once
// this node's generation has reached that of its entry. add(nil) adds nothing, but still excludes and copies.
func (l *List) add(more nodes) nodes {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(more)) {
		// Of two entries for a node, the one that rejects it earlier wins. A node never lists itself.
		if from, known := l.removed[node]; node != l.self && (!known || more[node] < from) {
			l.removed[node] = more[node]
		}
	}
	generation := l.cfg.Identity().Generation
	for _, node := range slices.Sorted(maps.Keys(l.removed)) {
		if l.removed[node] <= generation {
			l.cfg.Exclude(node)
		}
	}
	return maps.Clone(l.removed)
}

// save writes the list if it has changed. It creates no file while no node was removed.
func (l *List) save() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	removed := l.add(nil)
	text, err := json.Marshal(file{l.self, removed})
	if err != nil || len(removed) == 0 || bytes.Equal(text, l.written) {
		return err
	}
	if err = atomicfile.Replace(l.path, text, 0o644); err == nil {
		l.written = text
	}
	return err
}
