package sealing

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// rig is a cluster of three voters and one more node. It implements Rows and model.Keys.
type rig struct {
	t      *testing.T
	nodes  [4]node
	active atomic.Uint64 // the newest version of the keyring
	oldest atomic.Uint64

	mu   sync.Mutex
	rows map[string]*messages.AccessRow
}

type node struct {
	atomic.Pointer[Sealer]
	rig               *rig
	id                model.NodeID
	down, left, stale atomic.Bool
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, rows: map[string]*messages.AccessRow{}}
	for i := range r.nodes {
		r.nodes[i].rig, r.nodes[i].id = r, model.NodeID(strconv.Itoa(i))
		r.start(i, t.TempDir())
	}
	return r
}

func (r *rig) start(i int, dir string) {
	require.NoError(r.t, os.MkdirAll(filepath.Join(dir, "tmp"), 0o700))
	s, err := New(Config{DataDir: dir, Keyring: r, Rows: r, Cluster: &r.nodes[i], Env: env.Live{}})
	require.NoError(r.t, err)
	r.nodes[i].Store(s)
}

func (r *rig) at(i int) *Sealer { return r.nodes[i].Load() }

func (r *rig) file(i int) string { return filepath.Join(r.at(i).cfg.DataDir, FileName) }

func (r *rig) maintain(after time.Duration) {
	for i := range r.nodes {
		require.NoError(r.t, r.at(i).Maintain(r.t.Context(), time.Unix(1, 0).Add(after), i == 0))
	}
}

// sealKey returns the row of an S3 key, without logging it.
func (r *rig) sealKey(id uint64) *messages.AccessRow {
	name := "k" + strconv.FormatUint(id, 10)
	sealed, err := r.at(0).Seal(r.t.Context(), access.KeyPurpose(name), []byte("secret"))
	require.NoError(r.t, err)
	return &messages.AccessRow{Name: name, Id: id, Kind: &messages.AccessRow_Key{
		Key: &messages.S3KeyRow{AccessKey: name, SealedSecret: sealed},
	}}
}

func (r *rig) put(row *messages.AccessRow) {
	require.NoError(r.t, r.Change(r.t.Context(), &messages.ChangeAccess{Put: []*messages.AccessRow{row}}))
}

func (r *rig) allOpen(id uint64) {
	r.t.Helper()
	for i := range r.nodes {
		plain, err := r.at(i).Unseal(r.Last().ByID(id))
		require.NoError(r.t, err)
		require.Equal(r.t, "secret", string(plain))
	}
}

func (r *rig) Last() *access.Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	return access.TableOf(slices.Collect(maps.Values(r.rows))...)
}

func (r *rig) Table(time.Time) (*access.Table, error) { return r.Last(), nil }

func (r *rig) Refresh(context.Context) (*access.Table, error) { return r.Last(), nil }

func (r *rig) Change(_ context.Context, change *messages.ChangeAccess) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, row := range slices.Concat(change.Put, change.Require) {
		if r.rows[access.RowKey(row)].GetVersion() != row.Version {
			return model.Errorf(model.CodeConflict, "change", "another version")
		}
	}
	for _, row := range change.Delete {
		delete(r.rows, access.RowKey(row))
	}
	for _, row := range proto.CloneOf(change).Put {
		row.Version, row.CreatedUnixMs = row.Version+1, time.Now().UnixMilli()
		r.rows[access.RowKey(row)] = row
	}
	return nil
}

func (r *rig) Active(context.Context, string, string) (model.Key, error) {
	if id := r.active.Load(); id != 0 {
		return r.ByID(model.KeyID(id))
	}
	return model.Key{},
		model.Errorf(model.CodeInvalidArgument, "find", "none").With(model.DetailReason, model.ReasonNoKey)
}

func (r *rig) ByID(id model.KeyID) (model.Key, error) {
	if uint64(id) < r.oldest.Load() {
		return model.Key{}, model.Errorf(model.CodeUnavailable, "find", "not in the keyring")
	}
	return model.Key{ID: id, Secret: &[32]byte{byte(id)}}, nil
}

func (n *node) Cluster(context.Context) (*messages.ClusterStatusReply, error) {
	conf, err := proto.Marshal(&raftpb.ConfState{Voters: []uint64{0, 1, 2}})
	status := &messages.ClusterStatusReply{ConfState: conf, Unchecked: n.stale.Load()}
	for i := range n.rig.nodes {
		w := &messages.WorkerRow{RaftId: uint64(i)}
		if n.rig.nodes[i].left.Load() {
			w.State = messages.WorkerState_LEFT
		}
		status.Workers, status.WorkerNodes = append(status.Workers, w), append(status.WorkerNodes, strconv.Itoa(i))
	}
	return status, err
}

func (n *node) CallNode(ctx context.Context, id model.NodeID, service string, request []byte) ([]byte, error) {
	switch to := &n.rig.nodes[id[0]-'0']; {
	case to.down.Load():
		return nil, context.DeadlineExceeded
	case service == getService:
		return to.Load().serveGet(ctx, n.id, request)
	default:
		return to.Load().serveHold(ctx, n.id, request)
	}
}
