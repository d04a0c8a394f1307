package keyring

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Live is the keyring of a running node. It implements model.Keys, and is safe for concurrent use.
type Live struct {
	// Cluster must be set before any method with a context is called.
	Cluster Cluster

	env       env.Env
	read      func() (Ring, error)
	reloading sync.Mutex
	loaded    atomic.Pointer[loaded]

	turn   chan struct{} // is empty while a round runs
	rounds atomic.Uint64 // that have begun
	view   atomic.Pointer[view]
}

// loaded is the last valid keyring, and the error of the last reload.
type loaded struct {
	ring Ring
	err  error
}

// Open reads a keyring. A node without one passes a function that returns no keys.
func Open(e env.Env, read func() (Ring, error)) (*Live, error) {
	l := &Live{env: e, read: read, turn: make(chan struct{}, 1)}
	l.turn <- struct{}{}
	l.loaded.Store(&loaded{})
	l.view.Store(&view{})
	_, err := l.Reload()
	return l, err
}

func (l *Live) ring() Ring { return l.loaded.Load().ring }

// Reload reads the keyring again, and names the added and removed versions. On an error the old keys stay in use.
func (l *Live) Reload() (changes string, err error) {
	l.reloading.Lock()
	defer l.reloading.Unlock()
	before := l.ring()
	after, err := l.read()
	if err != nil {
		after = before
	}
	l.loaded.Store(&loaded{after, err})
	return strings.Join(append(after.notIn(before, "added "), before.notIn(after, "removed ")...), ", "), err
}

func (r Ring) notIn(other Ring, prefix string) (labels []string) {
	for _, v := range r {
		if _, found := other.byID(v.ID); !found {
			labels = append(labels, prefix+label(v.row()))
		}
	}
	return labels
}

func (v Version) row() *messages.KeyVersion {
	return &messages.KeyVersion{Name: v.Name, Version: v.Number, Id: uint64(v.ID)}
}

func label(v *messages.KeyVersion) string {
	return fmt.Sprintf("key %s version %d (fingerprint %v)", v.Name, v.Version, model.KeyID(v.Id))
}

// Held returns the fingerprints in the keyring. It does not block.
func (l *Live) Held() (ids []uint64) {
	for _, v := range l.ring() {
		ids = append(ids, uint64(v.ID))
	}
	return ids
}

// Defaults returns the versions of the default key in the keyring, the newest first. It needs no cluster.
func (l *Live) Defaults() (all []model.Key) {
	newestFirst := func(a, b Version) int { return cmp.Compare(b.Number, a.Number) }
	for _, v := range slices.SortedFunc(slices.Values(l.ring()), newestFirst) {
		if v.Name == model.DefaultKeyName {
			all = append(all, v.Key)
		}
	}
	return all
}

// Active implements model.Keys. If the key has no active version yet, it tries to activate one. RestoreTenant may use
// every key, because a restore stores the content of all tenants under that name.
func (l *Live) Active(ctx context.Context, tenant, name string) (model.Key, error) {
	name = cmp.Or(name, model.DefaultKeyName)
	own := l.ring().Newest(name)
	now := l.view.Load()
	held := own.Number != 0
	// A key of other tenants gets the same error as one that does not exist.
	if held && !own.allows(tenant) && tenant != messages.RestoreTenant {
		return model.Key{}, l.noKey(name)
	}
	// If this node holds the key, try to activate it. If not, read the catalog only if that has never been done, to
	// tell a key that this node lacks from one that does not exist.
	if keys.Active(now.versions, name) == nil && (held || now.round == 0) {
		var err error
		if now, err = l.refresh(ctx, held); err != nil {
			return model.Key{}, err
		}
	}
	active := keys.Active(now.versions, name)
	switch {
	case active != nil && held:
		// The active version need not be the newest in the keyring, and the keyring may even lack it.
		return l.ByID(model.KeyID(active.Id))
	case active != nil:
		return model.Key{}, missing(l.lacks(active))
	case held:
		return model.Key{}, missing("the key " + name + " is not active yet; 'tiercel status' says why")
	}
	return model.Key{}, l.noKey(name)
}

func (l *Live) noKey(name string) error {
	text := fmt.Sprintf("the keyring has no key %.64q for this tenant; see 'tiercel security keyring create --help'",
		name)
	if len(l.ring()) == 0 {
		text = "encryption needs a keyring: run " +
			"'tiercel security keyring create FILE', and start every node with --keyring FILE"
	}
	return model.Errorf(model.CodeInvalidArgument, "find key", "%s", text).With(model.DetailReason, model.ReasonNoKey)
}

// ByID implements model.Keys.
func (l *Live) ByID(id model.KeyID) (model.Key, error) {
	if key, found := l.ring().byID(id); found {
		return key, nil
	}
	if v := keys.Find(l.view.Load().versions, id); v != nil {
		return model.Key{}, missing(l.lacks(v))
	}
	return model.Key{}, missing(fmt.Sprintf("this node lacks the key with the fingerprint %v%s", id, advice))
}

const advice = "; no content is damaged. Give every node the cluster's keyring (--keyring)"

func missing(text string) error {
	return model.Errorf(model.CodeUnavailable, "find key", "%s", text).With(model.DetailReason, model.ReasonKeyMissing)
}

// lacks describes a version of the cluster that is not in the keyring.
func (l *Live) lacks(v *messages.KeyVersion) string {
	if l.ring().has(v.Name, v.Version) {
		return "this node has a different secret for " + label(v) + advice
	}
	return "this node lacks " + label(v) + advice
}

// Warnings returns what operators should know about this node's keys. It does not block.
func (l *Live) Warnings() (out []*messages.Warning) {
	now := l.view.Load()
	last := l.loaded.Load()
	if last.err != nil {
		out = warning.ReloadFailed.Each("the keys that were read before stay in use: " + last.err.Error())
	}
	for _, v := range slices.Backward(now.versions) {
		if _, held := last.ring.byID(model.KeyID(v.Id)); !held && v.RetiredAt == 0 {
			out = append(out, warning.KeyMissing.Each(l.lacks(v))...)
			break // a wrong keyring lacks all of them
		}
	}
	if now.waiting != "" {
		out = append(out, warning.KeyPending.Each(now.waiting)...)
	}
	return out
}
