package sealing

import (
	"context"
	"encoding/binary"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/internal/services"
	"tiercel/messages"
)

// The request of both services is the id of a key.
const (
	getService  = "sealing.get"  // returns the key, or nothing if the node lacks it
	holdService = "sealing.hold" // returns once the node has the key on disk
)

const (
	callTimeout = 5 * time.Second
	maxOthers   = 24 // nodes that are called besides the voters
	// recentFor is the age up to which a key may be unknown to nodes that are in contact with the cluster.
	recentFor = 10 * time.Second
)

var errLost error = model.Errorf(model.CodeUnavailable, "fetch the sealing key",
	"no reachable node has it, as after a restore without a keyring")

// Register offers the keys to the other nodes.
func (s *Sealer) Register(r *services.Registry) {
	r.Register(getService, s.serveGet)
	r.Register(holdService, s.serveHold)
}

// serveGet sends a key only to a current member, and only from the file, so never one that the keyring has unwrapped.
func (s *Sealer) serveGet(ctx context.Context, from model.NodeID, request []byte) ([]byte, error) {
	status, err := s.status(ctx) // the registry accepts a stale status, which may lack a removal
	if err == nil {
		err = services.CheckMember(status, from)
	}
	if k, found := s.file.all()[idOf(request)]; found && err == nil {
		return k[:], nil
	}
	return nil, err
}

// serveHold gets only the id of a key. The node fetches the key itself, first from the caller, and checks it against
// the fingerprint in its row. That row may be new, so the table is refreshed first.
func (s *Sealer) serveHold(ctx context.Context, from model.NodeID, request []byte) ([]byte, error) {
	table, err := s.cfg.Rows.Refresh(ctx)
	if err != nil {
		return nil, err
	}
	row := table.ByID(idOf(request))
	if row.GetSealingKey() == nil {
		return nil, errInvalid
	}
	_, err = s.obtain(ctx, row, string(from))
	return nil, err
}

// status returns a status that a master with a quorum has confirmed. An Unchecked one may be out of date.
func (s *Sealer) status(ctx context.Context) (*messages.ClusterStatusReply, error) {
	status, err := s.cfg.Cluster.Cluster(ctx)
	if status.GetUnchecked() {
		return nil, model.Errorf(model.CodeUnavailable, "share the sealing key", "there is no master; try again")
	}
	return status, err
}

// peers returns the voters, and a random sample of the other reachable nodes.
func (s *Sealer) peers(ctx context.Context) (voters, others []string, err error) {
	status, err := s.status(ctx)
	if err != nil {
		return nil, nil, err
	}
	voters = services.Voters(status)
	for _, i := range rand.New(rand.NewPCG(s.cfg.Env.Random(), 0)).Perm(len(status.Workers)) {
		if node := status.WorkerNodes[i]; len(others) < maxOthers && !slices.Contains(voters, node) &&
			status.Workers[i].State < messages.WorkerState_UNREACHABLE {
			others = append(others, node)
		}
	}
	return voters, others, nil
}

// call calls nodes concurrently, and yields the successful responses as they arrive.
func (s *Sealer) call(ctx context.Context, nodes []string, service string, id uint64) iter.Seq2[string, []byte] {
	type result struct {
		node     string
		response []byte
		err      error
		panicked *env.Panic
	}
	return func(yield func(string, []byte) bool) {
		ctx, cancel := s.cfg.Env.Timeout(ctx, callTimeout)
		defer cancel()
		request := binary.BigEndian.AppendUint64(nil, id)
		// The simulator can only wait through Env.Wait, hence the second channel. Both have room for all calls, so that
		// none blocks after the caller has stopped iterating.
		results := make(chan result, len(nodes))
		arrived := make(chan struct{}, len(nodes))
		for _, node := range nodes {
			s.cfg.Env.Go(func() {
				r := result{node: node}
				r.panicked = env.Catch(func() {
					r.response, r.err = s.cfg.Cluster.CallNode(ctx, model.NodeID(node), service, request)
				})
				results <- r
				arrived <- struct{}{}
			})
		}
		for range nodes {
			_ = s.cfg.Env.Wait(context.WithoutCancel(ctx), arrived) // each call ends with ctx
			r := <-results
			if r.panicked != nil {
				panic(r.panicked)
			}
			if r.err == nil && !yield(r.node, r.response) {
				return
			}
		}
	}
}

// obtain returns a key, after fetching it if necessary. It asks the holders first. It returns errLost if no node sends
// it and a majority of the voters lacks it.
func (s *Sealer) obtain(ctx context.Context, row *messages.AccessRow, holders ...string) (key, error) {
	k, missing := s.held(row)
	// A wrapped key is never fetched. Only the keyring can provide it.
	if missing == nil || wrapperOf(row) != 0 {
		return k, missing
	}
	voters, others, err := s.peers(ctx)
	if err != nil {
		return k, err
	}
	lacking := map[string]bool{}
	for _, nodes := range [][]string{holders, voters, others} {
		for node, secret := range s.call(ctx, nodes, getService, row.Id) {
			// A node that lacks the key responds with an empty secret, which fails this check.
			if k, err := verified(row, secret); err == nil {
				return k, s.file.add(k)
			}
			if slices.Contains(voters, node) {
				lacking[node] = true
			}
		}
	}
	// A key is used only after a majority of the voters has stored it. So it counts as lost only if a majority has
	// answered that it lacks it. Silence proves nothing.
	if len(lacking) <= len(voters)/2 {
		return k, missing
	}
	// The others also lack the file if a keyring has wrapped the key meanwhile.
	table, err := s.cfg.Rows.Refresh(ctx)
	if err != nil {
		return k, err
	}
	if now := table.ByID(row.Id); wrapperOf(now) != 0 {
		return s.held(now)
	}
	return k, errLost
}

// spread returns once a key is as durable as the log. For a recent key it also waits for the other nodes, so that the
// first secret works on them immediately.
func (s *Sealer) spread(ctx context.Context, row *messages.AccessRow) error {
	voters, others, err := s.peers(ctx)
	if err != nil {
		return err
	}
	recent := s.cfg.Env.Now().Sub(time.UnixMilli(row.CreatedUnixMs)).Abs() < recentFor
	needed := len(voters)/2 + 1
	if wrapperOf(row) != 0 {
		// A wrapped key is in its row, and so in the log already.
		needed = 0
	}
	for node := range s.call(ctx, slices.Concat(voters, others), holdService, row.Id) {
		if slices.Contains(voters, node) {
			needed--
		}
		if needed <= 0 && !recent {
			break
		}
	}
	if needed > 0 {
		return model.Errorf(model.CodeUnavailable, "seal",
			"a majority of the voters has not stored the sealing key yet; try again, or see 'tiercel status'")
	}
	s.durable.Store(row.Id)
	return nil
}
