package simtest

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// The directories of the world of edits.
const (
	editedDir    = "/models/docs/"
	versionedDir = editedDir + "versioned/" // its files can be locked
	publishedDir = editedDir + "site/"
)

// editWorld has clients that make the changes which no other world has, such as those of attributes. They keep no
// reference model, so many of their requests are refused, and the cluster may lose its history.
type editWorld struct {
	*spaceSeed
	names int // of the newest release or restore
}

func newEditWorld(t *testing.T, p spaceParams) *editWorld {
	p.disk = largeDisk
	p.dirs = []*directory{{prefix: versionedDir, versioned: true, keep: 6 * time.Second}}
	w := &editWorld{spaceSeed: &spaceSeed{spaceWorld: newSpaceWorld(t, p), on: combination{powerLoss: true}}}
	w.model.files = nil
	w.run(5 * time.Second) // all nodes join the log
	return w
}

func (w *editWorld) anyDir() string {
	return oneOf(w.a, editedDir, editedDir+"a/", editedDir+"b/", versionedDir, versionedDir, publishedDir)
}

func (w *editWorld) anyPath() string { return w.anyDir() + oneOf(w.a, "1", "2") }

func (w *editWorld) write(n *siteNode, path string) error {
	_, err := n.putBytes(model.PutRequest{Path: path}, w.newPayload(100+w.world.Rand().IntN(4<<10)).body)
	return err
}

// editFile makes a random change of a file.
func (w *editWorld) editFile(n *siteNode) (err error) {
	path := w.anyPath()
	switch w.world.Rand().IntN(14) {
	case 0:
		_, err = n.edge.Delete(n.ctx, clientTenant, path, nil)
	case 1:
		_, err = n.edge.Move(n.ctx, clientTenant, path, oneOf(w.a, w.anyPath(), "/models/out"), oneOf(w.a, true, false))
	case 2:
		_, err = n.edge.Copy(n.ctx, clientTenant, path, w.anyPath(), oneOf(w.a, true, false))
	case 3:
		if _, err = n.releases().MoveDirectory(n.ctx, editedDir+"a/", editedDir+"b/", true); err == nil {
			w.a.count("directory renamed")
		}
	case 4:
		_, err = n.edge.Retier(n.ctx, &model.RetierRequest{
			Tenant: clientTenant, Path: path, Tier: oneOf(w.a, model.TierCritical, model.TierImportant),
		})
	case 5:
		err = w.restoreFile(n, path)
	case 6, 7, 8, 9:
		err = w.editVersion(n)
	default:
		err = w.write(n, path)
	}
	return err
}

// editVersion changes, restores or deletes a version, which may be an old one or a delete marker.
func (w *editWorld) editVersion(n *siteNode) error {
	list := allVersions()
	list.Prefix = oneOf(w.a, editedDir, versionedDir)
	page, err := n.edge.List(n.ctx, list)
	if len(page.GetFiles()) == 0 {
		return err
	}
	f := oneOf(w.a, page.Files...)
	m := &messages.ChangeVersion{Tenant: clientTenant, Path: f.Path, VersionId: oneOf(w.a, 0, f.Row.VersionID())}
	switch w.world.Rand().IntN(6) {
	case 0:
		m.Action = messages.ChangeVersion_SET_META
		m.MetaName = model.MetaTags
		m.MetaValue = oneOf(w.a, "a=1", "a=2")
	case 1:
		m.Action = messages.ChangeVersion_SET_ACL
		m.Public = !f.Row.Public
	case 2:
		m.Action = messages.ChangeVersion_SET_LOCK
		m.Lock = &messages.ObjectLock{LegalHold: new(!f.Row.Lock.GetLegalHold())}
	case 3:
		m.Action = messages.ChangeVersion_DELETE
		m.VersionId = f.Row.VersionID()
	case 4:
		m.Action = messages.ChangeVersion_RESTORE
		m.VersionId = f.Row.VersionID()
	default:
		m = &messages.ChangeVersion{
			Tenant: clientTenant, Action: messages.ChangeVersion_ROLL_BACK, Steps: []*messages.ChangeVersion_Step{
				{Path: f.Path, VersionId: f.Row.VersionID()}, {Path: versionedDir + "2"},
			},
		}
	}
	_, err = n.edge.ChangeVersion(n.ctx, m)
	return err
}

// restoreFile installs an empty file, as the restore of a backup does.
func (w *editWorld) restoreFile(n *siteNode, path string) error {
	w.names++
	name := fmt.Sprint("restore-", w.names)
	row := &messages.FileRow{Version: uint64(w.names), Tier: 1, ModifiedUnixMs: int64(w.names)}
	entry := &messages.BackupEntry{Tenant: clientTenant, Path: path, Kind: &messages.BackupEntry_File{
		File: &messages.BackupFile{Attributes: row.Saved()},
	}}
	for _, step := range []*messages.Restore{
		{Action: messages.Restore_BEGIN, NewestVersion: row.Version},
		{Action: messages.Restore_INSTALL, Overwrite: true, Entries: []*messages.BackupEntry{entry}},
		{Action: messages.Restore_END},
	} {
		step.Name = name
		step.Prefix = "/"
		if _, err := n.edge.Restore(n.ctx, step); err != nil {
			return err
		}
	}
	return nil
}

// editRelease publishes a release, or changes what the refs of an existing one mean.
func (w *editWorld) editRelease(n *siteNode) error {
	service := n.releases()
	all, err := service.List(n.ctx, publishedDir)
	if err != nil {
		return err
	}
	if len(all) < 2 || w.world.Rand().IntN(4) == 0 {
		w.names++
		p := releases.Publication{Directory: publishedDir, Name: fmt.Sprint("r", w.names)}
		if p.From, err = service.Stage(n.ctx, publishedDir); err != nil {
			return err
		}
		if err = w.write(n, p.From+oneOf(w.a, "1", "2")); err != nil {
			return err
		}
		_, err = service.Publish(n.ctx, p)
		return err
	}
	name := oneOf(w.a, all...).Name
	switch w.world.Rand().IntN(7) {
	case 0:
		err = service.Delete(n.ctx, publishedDir, name)
	case 1:
		_, err = service.Activate(n.ctx, publishedDir, name, nil)
	case 2:
		err = service.Untag(n.ctx, publishedDir, "best")
	case 3:
		err = service.DeleteBranch(n.ctx, publishedDir, "dev")
	case 4:
		head, _ := service.Get(n.ctx, publishedDir, "dev") // without one, the branch is created
		_, err = service.SetBranch(n.ctx, publishedDir, name, "dev", head.GetId())
	default:
		_, err = service.Tag(n.ctx, publishedDir, name, "best", true)
	}
	return err
}

// editInBurst makes a few edits without a pause. The later ones race with the consumers that the first one wakes. The
// silence after a burst exposes a lost wake-up, which any further change would repair.
func (w *editWorld) editInBurst(n *siteNode) {
	for range 1 + w.world.Rand().IntN(6) {
		switch err := oneOf(w.a, w.editFile, w.editFile, w.editFile, w.editRelease)(n); model.CodeOf(err) {
		case model.CodeNotFound, model.CodeConflict, model.CodePreconditionFailed, model.CodeInvalidArgument:
			w.a.count("edit refused")
		default:
			if err != nil && !w.a.transient(err) {
				w.a.violate("an edit fails: %v", err)
			}
		}
	}
}

// disturbHints injects a fault that loses or delays the master's hints to the nodes with waiting consumers.
func (w *editWorld) disturbHints(then func(error)) {
	s := w.a
	s.troubled = true
	switch master := s.masterOrAny(); w.world.Rand().IntN(4) {
	case 0:
		s.crash(master, true)
	case 1:
		s.cutOneWay()
	case 2:
		master.node.Stall(messages.CatalogPath, s.duration(time.Second, 5*time.Second))
	default:
		if master.node.Up() {
			master.node.Fail(messages.CatalogPath)
		}
	}
	then(nil)
}

// takeOver destroys the master of two nodes, and makes its standby the master.
func (w *editWorld) takeOver() {
	s := w.a
	standby := s.standby()
	require.NotNil(w.t, standby)
	for _, h := range s.hosts {
		h.turnOff(false)
	}
	s.troubled = true
	s.watch = newWatched()
	s.recoveries++
	_, err := actors.TakeOver(standby.node.FS(), standby.openOffline, randomReader{s.random}, actors.TakeoverApply)
	require.NoError(w.t, err)
	standby.turnOn()
	s.count("takeover")
}

// recoverLog destroys all logs, and recovers the catalog from its archive, which lacks the newest changes.
func (w *editWorld) recoverLog() {
	s := w.a
	s.troubled = true
	s.recoveries++
	s.loseTheLog(w.t, false)
	_, err := recovery.Recover(s.recoverOptions(s.hosts[0], true))
	require.NoError(w.t, err)
	for _, h := range s.hosts {
		h.turnOn()
	}
}

// editPlot is what happens to a cluster during the edits.
type editPlot int

const (
	withoutFaults editPlot = iota
	withFaults
	withTakeover
	withRecovery
	withRestoredDisks
)

func (plot editPlot) feedsOfEdits(t *testing.T, seed uint64) *site {
	nodes := [...]int{1, 3, 3, 4}[rand.NewPCG(seed, 0x66656564).Uint64()%4]
	if plot == withTakeover {
		nodes = 2
	}
	w := newEditWorld(t, spaceParams{seed: seed, nodes: nodes, knobs: seedKnobs(), storedIndex: usesStoredIndex(seed)})
	w.a.must(func(n *siteNode) error {
		return n.edge.SetVersioning(n.ctx, &messages.SetVersioning{
			Tenant: clientTenant, Prefix: versionedDir, State: messages.VersioningState_VERSIONING_ENABLED,
			Lock: &messages.LockRule{},
		})
	})
	watch := w.a.watchFeeds(editedDir, oneOf(w.a, publishedDir, editedDir+"b"), publishedDir)
	for range 2 {
		w.repeat(2*time.Second, func(then func(error)) {
			w.a.start(w.editInBurst) // unlike call, this works while all nodes are turned off
			then(nil)
		})
	}
	w.run(w.a.duration(5*time.Second, spaceHorizon))
	switch plot {
	case withoutFaults:
	case withFaults:
		w.startFaults()
		w.repeat(8*time.Second, w.disturbHints)
	case withTakeover:
		w.takeOver()
	case withRecovery:
		w.a.backUp() // waits until the archive is usable
		w.a.must(func(n *siteNode) error { return w.write(n, editedDir+"unarchived") })
		w.recoverLog()
	case withRestoredDisks:
		backup := w.a.backUp()
		w.run(w.a.duration(0, 3*time.Second))
		w.a.restore(backup, false)
	}
	w.run(spaceHorizon)
	w.stopped = true
	w.a.heal()
	watch.finish()
	w.a.countDropped()
	return w.a
}
