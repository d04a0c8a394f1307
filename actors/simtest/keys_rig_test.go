package simtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiercel/actors/task"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/internal/trust/keyring"
	"tiercel/messages"
)

// maxRotations limits how often a seed rewrites all its content.
const maxRotations = 2

// siteKeys is the keyring file of all nodes of a site.
type siteKeys struct {
	rotations int
	obsolete  []model.KeyID // the status has said that they may leave the keyring
	pruned    bool          // they have left it, which would break older downloads
}

// readKeyring returns the content of the file. A fingerprint has the site in its low byte, and above it the number of
// earlier versions.
func (s *site) readKeyring() (ring keyring.Ring, err error) {
	for i := range s.keyring.rotations + 1 {
		key := model.Key{ID: model.KeyID(i<<8 | int(s.name[0])), Secret: &[32]byte{s.name[0], byte(i)}}
		if !s.keyring.pruned || !slices.Contains(s.keyring.obsolete, key.ID) {
			ring = append(ring, keyring.Version{Name: model.DefaultKeyName, Number: uint32(i + 1), Key: key})
		}
	}
	return ring, nil
}

// openKeyring gives a process the real keyring. Its Cluster must be set before the node starts.
func (n *siteNode) openKeyring(h *host) *keyring.Live {
	n.keys, _ = keyring.Open(n.coroutines, n.site.readKeyring) // that never fails
	h.heldKeys = n.keys.Held
	if n.site.both.encoding.on {
		h.tasks = append(h.tasks, task.Task{Name: "key-versions", Run: n.keys.Run, After: n.whenReady(h)})
	}
	return n.keys
}

func (s *site) reloadKeyrings() {
	for _, n := range s.nodes {
		_, _ = n.keys.Reload() // it never fails
	}
}

// pruneKeyring removes the obsolete versions from all nodes.
func (s *site) pruneKeyring() {
	s.keyring.pruned = true
	s.reloadKeyrings()
}

// activateKey activates the first version, as a write does.
func (n *siteNode) activateKey() error {
	_, err := n.keys.Active(n.ctx, clientTenant, "")
	return err
}

// rotateKey adds a version, unless there are enough, and activates the newest. After a fault it does not wait for the
// other nodes, so writers may learn of the version only after the retirement of the previous one.
func (n *siteNode) rotateKey() error {
	s := n.site
	if s.keyring.rotations < maxRotations {
		s.keyring.rotations++
		s.reloadKeyrings()
		s.count("key rotated")
	}
	if !s.troubled {
		return n.keys.ActivateAll(n.ctx)
	}
	ctx, cancel := n.Timeout(n.ctx, 100*time.Millisecond)
	defer cancel()
	_ = n.keys.ActivateAll(ctx) // otherwise the master's task activates it
	return nil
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
	if job.Walk.GetSkippedFiles() > 0 && !n.site.troubled && !n.missedOnlyANewerFile(job) {
		n.site.violate("a rewrite cannot read files: %v", job.Blockers)
	}
	if len(job.Blockers) > 0 {
		return fmt.Errorf("the rewrite has left work: %v", job)
	}
	return nil
}

// missedOnlyANewerFile reports whether the only file that a rewrite has left was committed after the job began. An
// upload with the previous key can end behind the cursor of the last pass, and the job then asks to be repeated.
func (n *siteNode) missedOnlyANewerFile(job *messages.JobRow) bool {
	path, missed := strings.CutSuffix(job.Blockers[0],
		" of tenant "+clientTenant+": it was written, renamed or copied during the rewrite; rewrite again")
	if !missed || job.Walk.SkippedFiles != 1 {
		return false
	}
	found, err := n.edge.Stat(n.ctx, clientTenant, path, false)
	if model.CodeOf(err) == model.CodeNotFound {
		return true // a client has deleted or renamed it since, so its age is unknown
	}
	return err == nil && found.Row.LogIndex() > job.Id // a job's id is the log index of its creation
}

// retireKeys tries to retire all replaced versions. The cluster must reject those that are in use.
func (n *siteNode) retireKeys(ctx context.Context) error {
	status, err := n.edge.Cluster(ctx)
	if err != nil {
		return err
	}
	for _, u := range keys.AccountOf(status).Versions {
		if u.State == keys.StateActive {
			continue
		}
		err := n.edge.ChangeKey(ctx, &messages.ChangeKey{Retire: u.Id})
		if err != nil && model.CodeOf(err) != model.CodeConflict {
			return err
		}
	}
	return nil
}

// rewriteAll does what `tiercel security keyring rewrite` does, and notes each version that may then leave the keyring.
func (n *siteNode) rewriteAll() error {
	s, k := n.site, &n.site.keyring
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
			if err := n.rotateKey(); err != nil {
				return err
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
		rewrite := func(n *siteNode) error { return errors.Join(n.keys.ActivateAll(n.ctx), n.rewriteAll()) }
		s.eventually(time.Minute, func() string { return problemOf(s.a.try(rewrite)) })
	}
}
