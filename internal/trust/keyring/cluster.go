package keyring

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Cluster is what a keyring needs from package edge.
type Cluster interface {
	Cluster(ctx context.Context) (*messages.ClusterStatusReply, error)
	ListKeys(ctx context.Context, node string) (*messages.ListKeysReply, error)
	ChangeKey(ctx context.Context, change *messages.ChangeKey) error
}

const (
	followEvery = time.Second
	pollTimeout = 3 * time.Second // a node that does not answer within it counts as unreachable
	maxPolls    = 256             // in flight
	spreadTime  = 3 * time.Second // all nodes usually learn of an activation within it
)

// view is the result of a round: one reading of the catalog, and perhaps an attempt to activate versions.
type view struct {
	round      uint64
	activating bool
	versions   []*messages.KeyVersion
	changedAt  time.Time // when this node learned of these versions
	waiting    string    // why a version could not be activated
}

func (v *view) has(versions []*messages.KeyVersion) bool {
	return slices.EqualFunc(v.versions, versions, func(a, b *messages.KeyVersion) bool { return proto.Equal(a, b) })
}

// Run calls Follow until ctx ends.
func (l *Live) Run(ctx context.Context, e env.Env) error {
	for ok := true; ok; ok = e.Sleep(ctx, followEvery) {
		_ = l.Follow(ctx) // it fails while there is no master
	}
	return nil
}

// Follow learns of changed versions, and on the master's node activates new ones. It contacts other nodes only if there
// is a change.
func (l *Live) Follow(ctx context.Context) error {
	// The empty name stands for this node.
	local, err := l.Cluster.ListKeys(ctx, "")
	if err != nil {
		return err
	}
	now := l.view.Load()
	// A node that reports a waiting version tries again even if it is not the master. Otherwise its warning could
	// outlast the cause.
	activate := (local.IsMaster && len(l.ring().pending(local.Keys)) > 0) || now.waiting != ""
	if activate || !now.has(local.Keys) {
		_, err = l.refresh(ctx, activate)
	}
	return err
}

// conflict returns an unretired version for which the keyring has a different secret, or nil.
func (r Ring) conflict(versions []*messages.KeyVersion) *messages.KeyVersion {
	for _, v := range versions {
		if _, held := r.byID(model.KeyID(v.Id)); !held && v.RetiredAt == 0 && r.has(v.Name, v.Version) {
			return v
		}
	}
	return nil
}

// pending returns the versions that should become active. A keyring of another cluster has none.
func (r Ring) pending(versions []*messages.KeyVersion) (out []*messages.KeyVersion) {
	if r.conflict(versions) != nil {
		return nil
	}
	for _, v := range r {
		// Only the newest version of each key is activated. If the key has no active version, GetVersion returns 0.
		if v.Number > keys.Active(versions, v.Name).GetVersion() && v.Number == r.Newest(v.Name).Number {
			out = append(out, v.row())
		}
	}
	return out
}

// refresh returns the result of a round that began after the call. Concurrent callers share a round.
func (l *Live) refresh(ctx context.Context, activate bool) (*view, error) {
	begun := l.rounds.Load()
	if l.env.Wait(ctx, l.turn) != nil {
		return nil, model.Errorf(model.CodeDeadlineExceeded, "find key", "the active keys are not known yet")
	}
	defer func() { l.turn <- struct{}{} }()
	// Another caller has finished a round during the wait. It serves unless it skipped the activation that this one
	// needs.
	if now := l.view.Load(); now.round > begun && (now.activating || !activate) {
		return now, nil
	}
	next := &view{round: l.rounds.Add(1), activating: activate}
	status, err := l.Cluster.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	if pending := l.ring().pending(status.Cluster.GetKeys()); activate && len(pending) > 0 {
		next.waiting = l.activate(ctx, status, pending)
		if status, err = l.Cluster.Cluster(ctx); err != nil {
			return nil, err
		}
	}
	next.versions = status.Cluster.GetKeys()
	next.changedAt = l.env.Now()
	if last := l.view.Load(); last.has(next.versions) {
		next.changedAt = last.changedAt
	}
	l.view.Store(next)
	return next, nil
}

// activate activates the versions that all reachable nodes hold. It returns why another one has to wait, or "".
func (l *Live) activate(
	ctx context.Context, status *messages.ClusterStatusReply, pending []*messages.KeyVersion,
) (waiting string) {
	replies := l.poll(ctx, status)
	for _, v := range pending {
		var lacking []string
		for i, r := range replies {
			// A node that does not answer does not delay the activation.
			if r != nil && !slices.Contains(r.Held, v.Id) {
				lacking = append(lacking, status.WorkerNodes[i])
			}
		}
		if len(lacking) > 0 {
			waiting = label(v) + " is not active, because it is not in the keyring of " +
				warning.NamedOf(lacking[:min(len(lacking), 8)], len(lacking))
		} else if err := l.change(ctx, &messages.ChangeKey{Activate: v}); err != nil {
			waiting = label(v) + " is not active: " + err.Error()
		}
	}
	return waiting
}

// change logs a decision that follows from a poll. A cancelled poll has no replies, and so decides nothing.
func (l *Live) change(ctx context.Context, change *messages.ChangeKey) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return l.Cluster.ChangeKey(ctx, change)
}

// poll returns the keys of each worker of a status, or nil for an unreachable one.
func (l *Live) poll(ctx context.Context, status *messages.ClusterStatusReply) []*messages.ListKeysReply {
	replies := make([]*messages.ListKeysReply, len(status.Workers))
	env.Each(l.env, len(replies), maxPolls, func(i int) {
		if status.Workers[i].State != messages.WorkerState_LEFT {
			ctx, cancel := l.env.Timeout(ctx, pollTimeout)
			defer cancel()
			replies[i], _ = l.Cluster.ListKeys(ctx, status.WorkerNodes[i])
		}
	})
	return replies
}

// ActivateAll reloads the keyring, and returns unavailable unless its newest versions are then active. It lets a
// recent activation reach the other nodes, so that retiring the replaced version does not reject their writes.
func (l *Live) ActivateAll(ctx context.Context) error {
	if _, err := l.Reload(); err != nil {
		return missing(err.Error())
	}
	now, err := l.refresh(ctx, true)
	if err != nil {
		return err
	}
	// With a conflict nothing is pending, so waiting is empty although nothing was activated.
	if v := l.ring().conflict(now.versions); v != nil {
		return missing(l.lacks(v))
	}
	if now.waiting != "" {
		return missing(now.waiting)
	}
	l.env.Sleep(ctx, max(0, now.changedAt.Add(spreadTime).Sub(l.env.Now())))
	return ctx.Err()
}

// RetireUnused retires the versions without live content that are replaced, or that no reachable node holds.
func (l *Live) RetireUnused(ctx context.Context) error {
	status, err := l.Cluster.Cluster(ctx)
	if err != nil {
		return err
	}
	replies := sync.OnceValue(func() []*messages.ListKeysReply { return l.poll(ctx, status) })
	for _, u := range keys.AccountOf(status).Versions {
		holds := func(r *messages.ListKeysReply) bool { return slices.Contains(r.GetHeld(), u.Id) }
		// An active version without content stays as long as any node holds it. This node is checked directly, because
		// the poll may get no answer at all.
		if u.ContentBytes > 0 || u.RetiredAt != 0 ||
			(u.State == keys.StateActive &&
				(slices.Contains(l.Held(), u.Id) || slices.ContainsFunc(replies(), holds))) {
			continue
		}
		// A conflict means that a write in flight has used the version meanwhile.
		if e := l.change(ctx, &messages.ChangeKey{Retire: u.Id}); model.CodeOf(e) != model.CodeConflict {
			err = cmp.Or(err, e)
		}
	}
	return err
}
