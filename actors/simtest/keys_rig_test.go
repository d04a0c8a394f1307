package simtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxRotations limits how often a seed rewrites all its content.
const maxRotations = 2

// siteKeys is the keyring of all nodes of a site. A fingerprint has the site in its low byte, and above it the number
// of earlier versions.
type siteKeys struct {
	site      byte
	rotations int           // that the cluster has acknowledged
	known     int           // rotations of which writers have learned
	obsolete  []model.KeyID // the status has said that they may leave the keyring
	pruned    bool          // they have left it, which would break older downloads
}

func (s *site) keys() *siteKeys {
	s.keyring.site = s.name[0]
	return &s.keyring
}

func (k *siteKeys) id(rotations int) model.KeyID { return model.KeyID(rotations<<8 | int(k.site)) }

func (k *siteKeys) Active(context.Context, string, string) (model.Key, error) {
	return keyOf(k.id(k.known)), nil
}

func (k *siteKeys) ByID(id model.KeyID) (model.Key, error) {
	if byte(id) != k.site || k.pruned && slices.Contains(k.obsolete, id) {
		return model.Key{}, model.Errorf(model.CodeUnavailable, "read", "key %v is not in the keyring", id).
			With(model.DetailReason, model.ReasonKeyMissing)
	}
	return keyOf(id), nil
}

func keyOf(id model.KeyID) model.Key {
	return model.Key{ID: id, Secret: &[32]byte{byte(id), byte(id >> 8)}}
}

func (n *siteNode) activateKey(rotations int) error {
	return n.edge.ChangeKey(n.ctx, &messages.ChangeKey{Activate: &messages.KeyVersion{
		Name: model.DefaultKeyName, Version: uint32(1 + rotations), Id: uint64(n.site.keys().id(rotations)),
	}})
}

// rotateKey activates the next version. After a fault, writers may learn of it only after the retirement.
func (n *siteNode) rotateKey() error {
	s, k := n.site, n.site.keys()
	err := n.activateKey(k.rotations + 1)
	if err == nil {
		k.rotations++
		s.count("key rotated")
		var lag time.Duration
		if s.troubled {
			lag = s.duration(0, time.Second)
		}
		s.world.At(lag, func() { k.known++ })
	}
	return err
}

// awaitRewrite starts a rewrite, and waits for its end or for a few seconds.
func (n *siteNode) awaitRewrite() error {
	started, err := n.edge.Ask(n.ctx, &messages.StartRewrite{})
	if err != nil {
		return err
	}
	job := started.(*messages.StartJobReply).Job.GetRow()
	for polls := 0; job.Active(); polls++ {
		if polls == 20 {
			return fmt.Errorf("the rewrite has not ended: %v", job)
		}
		n.Sleep(n.ctx, time.Second)
		list, err := n.edge.Ask(n.ctx, &messages.ListJobs{Id: job.Id})
		if err != nil {
			return err
		}
		job = list.(*messages.ListJobsReply).Jobs[0].Row
	}
	n.site.fired["record rewritten"] += int(job.DoneItems)
	if job.Walk.GetSkippedFiles() > 0 && !n.site.troubled {
		n.site.violate("a rewrite cannot read files: %v", job.Blockers)
	}
	if len(job.Blockers) > 0 {
		return fmt.Errorf("the rewrite has left work: %v", job)
	}
	return nil
}

// retireKeys tries to retire all replaced versions. The cluster must reject those that are in use.
func (n *siteNode) retireKeys(ctx context.Context) error {
	k := n.site.keys()
	for old := range k.rotations {
		err := n.edge.ChangeKey(ctx, &messages.ChangeKey{Retire: uint64(k.id(old))})
		if err != nil && model.CodeOf(err) != model.CodeConflict {
			return err
		}
	}
	return nil
}

// rewriteAll does what `tiercel keyring rewrite` does, and notes each version that may then leave the keyring.
func (n *siteNode) rewriteAll() error {
	s, k := n.site, n.site.keys()
	failed := n.awaitRewrite()
	if failed != nil {
		s.count("rewrite interrupted")
		failed = errors.Join(failed, n.retireKeys(n.ctx)) // prematurely
	}
	status, err := n.edge.Cluster(n.ctx)
	for _, u := range keys.AccountOf(status).Versions {
		if id := model.KeyID(u.Id); u.State == keys.StateRetired && !slices.Contains(k.obsolete, id) {
			k.obsolete = append(k.obsolete, id)
			s.count("key retired")
		}
	}
	s.checkRetired()
	return errors.Join(failed, err)
}

// checkRetired checks that no live record has a retired key.
func (s *site) checkRetired() {
	c := s.newestCatalog()
	if c == nil {
		return
	}
	for _, named := range allExtents(c) {
		if v := keys.Find(c.Cluster().GetKeys(), named.Extent.Encoding.Model().Key); v.GetRetiredAt() != 0 {
			s.violate("%s has a record with the retired key %v", named.Path, v)
		}
	}
}

// startRewrites rotates, rewrites and retires while the clients work. A fault may follow within milliseconds.
func (s *spaceSeed) startRewrites() {
	if !s.mix.rewrites {
		return
	}
	s.repeat(12*time.Second, func(then func(error)) {
		s.call(func(n *siteNode) error {
			if s.a.keys().rotations < maxRotations {
				if err := n.rotateKey(); err != nil {
					return err
				}
			}
			if s.on.faults && s.world.Rand().IntN(2) == 0 {
				s.world.At(s.a.duration(0, 50*time.Millisecond), s.crashSomething)
			}
			for range s.world.Rand().IntN(8) {
				s.world.At(s.a.duration(0, 30*time.Millisecond), s.race)
			}
			return n.rewriteAll()
		}, then)
	})
}

// crashSomething injects one of the faults that do not last.
func (s *spaceSeed) crashSomething() {
	if !s.stopped {
		s.a.troubled = true
		spaceFaults[s.world.Rand().IntN(instantFaults)].do(s)
	}
}

// race sends one more request, if the seed has a reference model of files.
func (s *spaceSeed) race() {
	if !s.stopped && s.model.files != nil {
		s.submitAny(func(error) {})
	}
}

// finishRewrites checks that all replaced versions can be retired once the faults have ended. That needs room.
func (s *spaceSeed) finishRewrites() {
	s.t.Helper()
	if s.mix.rewrites && s.disk == largeDisk {
		s.eventually(time.Minute, func() string { return problemOf(s.a.try((*siteNode).rewriteAll)) })
	}
}
