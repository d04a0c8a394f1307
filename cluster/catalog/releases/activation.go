package releases

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// An activation carries out a PUBLISH or an ACTIVATE as a series of passes over directories (passes.go). If they exceed
// the budget of the first log entry, its row is stored. The same command then continues it, or else Expire does.

const (
	// abandonedAfterMs is the time without a command after which Expire continues an activation.
	abandonedAfterMs = 5_000
	// stepsPerBudget makes the entries of a long series short, because each of them delays all other commands.
	stepsPerBudget = 40
)

type activation = messages.ActivationRow

func rowName(tenant, dir string) string { return tenant + "\x00" + dir }

// StepDone reports whether an entry has done its share of a long series.
func (c *State) StepDone() bool { return c.stepDoneBeyond(0) }

// stepDoneBeyond is StepDone for an entry that had to read some bytes before it could make progress.
func (c *State) stepDoneBeyond(bytes int) bool {
	w := c.Work()
	return w.Rows >= table.BudgetRows/stepsPerBudget || w.Bytes-bytes >= table.BudgetBytes/stepsPerBudget
}

// Activation returns the unfinished activation of a directory, or nil.
func (c *State) Activation(tenant, dir string) *messages.ActivationRow {
	return table.Activations.Get(c, rowName(tenant, dir))
}

// ActivationOver returns the unfinished activation whose directory contains a path, or nil.
func (c *State) ActivationOver(tenant, path string) *messages.ActivationRow {
	for _, a := range c.activationsOf(tenant) {
		if strings.HasPrefix(path, a.Request.Directory) {
			return a
		}
	}
	return nil
}

// StoreActivation stores the row of an unfinished activation.
func (c *State) StoreActivation(a *activation) {
	table.Activations.Put(c, rowName(a.Request.Tenant, a.Request.Directory), a)
}

// Committed reports whether an activation, which may be nil, has begun its visible changes. It can no longer fail.
func Committed(a *activation) bool { return a.GetPass() >= messages.ActivationRow_CLEAR }

func (c *State) activationsOf(tenant string) (all []*activation) {
	table.Activations.Scan(c, rowName(tenant, ""), "", func(_ string, a *activation) bool {
		all = append(all, a)
		return true
	})
	return all
}

// CheckIdle rejects directories that overlap the source or the target of an unfinished activation.
func (c *State) CheckIdle(tenant string, dirs ...string) *messages.CommandResult {
	for _, a := range c.activationsOf(tenant) {
		if slices.ContainsFunc(dirs, func(dir string) bool {
			return release.Overlap(dir, a.Request.Directory) || release.Overlap(dir, sourceOf(a))
		}) {
			return busy(a)
		}
	}
	return nil
}

func busy(a *activation) *messages.CommandResult {
	return refusal.New("directory_busy", "directory", a.Request.Directory, "release", a.Release.Name)
}

// sourceOf returns the directory that has the files of an activation when it begins.
func sourceOf(a *activation) string {
	if a.Request.Action != messages.ChangeRelease_PUBLISH {
		return storeOf(a)
	}
	return cmp.Or(a.Request.From, a.Request.Directory)
}

func storeOf(a *activation) string { return release.FilesDir(a.Release.Directory, a.Release.Key) }

// activate begins or continues a PUBLISH or an ACTIVATE.
func (c *State) activate(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	// Continued keeps only the fields that all steps of one request share, so a further step equals the stored request.
	request := release.Continued(m, "")
	publishes := m.Action == messages.ChangeRelease_PUBLISH
	if a := c.Activation(m.Tenant, m.Directory); proto.Equal(a.GetRequest(), request) {
		return c.ContinueActivation(e, a)
	}
	known := c.NamedRelease(m.Tenant, m.Directory, m.Name)
	var unknown *messages.CommandResult
	if !publishes {
		known, unknown = c.lookUp(m.Tenant, m.Directory, m.Name)
	}
	switch {
	// Continues has the release key of an activation that an earlier command left unfinished, and whose row is gone
	// now. If that did not succeed, a publish begins again, unless it is a commit.
	case m.Continues == "":
	case m.Continues == known.GetKey() && (publishes || known.Current): // another entry has finished it
		return &messages.CommandResult{Version: e.Index, Release: known}
	case !publishes || m.Commit: // beginning again could undo a newer release, or would lack the deletions
		return refusal.New(model.ReasonActivationEnded, "release", m.Name)
	}
	a := &activation{Request: request, Release: known}
	// AdmitActivation also sets the kind. Its refusal, in the read-only target of a link, precedes an unknown ref.
	if refused := cmp.Or(c.Linker.AdmitActivation(a), unknown); refused != nil {
		return refused
	}
	if res := c.begin(e, a, m.Delete); res != nil {
		return res
	}
	return c.StartActivation(e, a)
}

// StartActivation runs a new activation as far as the budget allows.
func (c *State) StartActivation(e core.Entry, a *activation) *messages.CommandResult {
	if refused := c.checkCanStart(a); refused != nil {
		return refused
	}
	a.Began = c.VersionAt(e.Index)
	a.DueMs = c.Clock.RunningMs + abandonedAfterMs
	a.Author = e.Author
	return c.save(e, a, c.run(e, a, c.deletionsOf(a), c.Exhausted))
}

// checkCanStart rejects an activation that must wait for another one.
func (c *State) checkCanStart(a *activation) *messages.CommandResult {
	m := a.Request
	if refused := c.CheckIdle(m.Tenant, m.Directory, sourceOf(a)); refused != nil {
		return refused
	}
	if all := c.activationsOf(m.Tenant); len(all) >= core.MaxActivations {
		return busy(all[0])
	}
	return c.CheckHolding(m.Tenant, table.Activations.Prefix, 1)
}

// ContinueActivation makes one step for the command that waits for the result.
func (c *State) ContinueActivation(e core.Entry, a *activation) *messages.CommandResult {
	a.DueMs = c.Clock.RunningMs + abandonedAfterMs
	return c.step(e, a)
}

// step continues a stored activation. The tenant's dropped files go first, so failed activations cannot pile up rows.
func (c *State) step(e core.Entry, a *activation) *messages.CommandResult {
	defer func(sender string) { c.Principal = sender }(c.Principal) // Expire acts for the principal that has begun it
	c.Principal = c.Holder(table.Activations.Prefix + rowName(a.Request.Tenant, a.Request.Directory))
	e.Author = a.Author
	c.continueDrop(e, rowName(a.Request.Tenant, ""))
	if c.NoRoom && a.Pass == messages.ActivationRow_COPY { // later passes are visible, and must finish
		return c.save(e, a, refusal.New("no_room"))
	}
	// Every step reads the deletions of a commit again. They do not count toward its share, or a long list would end
	// each step before it has visited a file.
	before := c.Work().Bytes
	deleted := c.deletionsOf(a)
	read := c.Work().Bytes - before
	return c.save(e, a, c.run(e, a, deleted, func() bool { return c.stepDoneBeyond(read) }))
}

// run advances an activation until it has a result, or until pause reports true. In that case it returns nil.
func (c *State) run(e core.Entry, a *activation, deleted release.Deletions, pause func() bool) *messages.CommandResult {
	defer func(cause messages.ChangeRow_Cause) { c.Cause = cause }(c.Cause) // this may be a step of an Expire
	c.Cause = feed.CauseOfActivation(a)
	for !pause() && c.Halted == nil {
		p := c.passOf(e, a, deleted, pause)
		files, next := c.pageOf(a, p, deleted)
		for _, f := range files {
			// The directory markers of S3 are no files of a release. They are only removed with the source.
			if release.IsMarker(p.Dir+f.Path) && a.Pass != messages.ActivationRow_CLEAR {
				continue
			}
			if refused := p.Visit(f); refused != nil {
				return refused
			}
			// The visit has paused within the file's extents, so the cursor stays on this file.
			if a.Chunk > 0 {
				a.Cursor = f.Path
				return nil
			}
			if a.Cursor = f.Path + "\x00"; pause() {
				return nil
			}
		}
		if a.Cursor = next; next != "" {
			continue
		}
		if res := c.endPass(e, a); res != nil {
			return res
		}
	}
	return nil
}

// save stores an activation that has no result yet, or removes one that has. It returns the result of the command.
func (c *State) save(e core.Entry, a *activation, res *messages.CommandResult) *messages.CommandResult {
	tenant := a.Request.Tenant
	if res == nil {
		// Other commands run before the next step, and must not change the staged files.
		if !grows(a) {
			c.SealStaging(tenant, a.Request.From)
		}
		c.StoreActivation(a)
		return &messages.CommandResult{Version: e.Index, Unfinished: a.Release.Key}
	}
	c.removeActivation(a)
	// A failed COPY leaves file rows behind. The activation is removed first, because DropReleaseFiles spares the files
	// of one that exists.
	if res.Code != "" && a.Pass == messages.ActivationRow_COPY {
		c.DropReleaseFiles(tenant, a.Release)
	}
	return res
}

func (c *State) removeActivation(a *activation) {
	if a.Request.Commit {
		table.CommitDeletions.Delete(c, rowName(a.Request.Tenant, a.Request.Directory))
	}
	if tenant, dir := a.Request.Tenant, a.Request.Directory; table.Activations.Delete(c, rowName(tenant, dir)) {
		c.ReopenStaging(tenant, a.Request.From) // unless it has ended
		c.Planner.Schedule(DirKey(tenant, dir)) // keep_releases has waited
	}
}

// CancelActivations ends the activations that match and have not committed.
func (c *State) CancelActivations(matches func(*messages.ActivationRow) bool) {
	var all []*activation
	table.Activations.Scan(c, "", "", func(_ string, a *activation) bool {
		if !Committed(a) && matches(a) {
			all = append(all, a)
		}
		return true
	})
	for _, a := range all {
		c.removeActivation(a)
		if a.Pass == messages.ActivationRow_COPY {
			c.DropReleaseFiles(a.Request.Tenant, a.Release)
		}
	}
}

// NextActivation returns the activation that Expire continues next, or nil. It may not be due yet.
func (c *State) NextActivation() (next *messages.ActivationRow) {
	table.Activations.Scan(c, "", "", func(_ string, a *activation) bool {
		if next == nil || a.DueMs < next.DueMs {
			next = a
		}
		return true
	})
	return next
}

// ReleasesBusy reports whether ContinueReleases has work to do now.
func (c *State) ReleasesBusy() bool {
	return c.Has(table.DroppedReleases.Prefix) || c.Due(c.NextActivation().GetDueMs())
}

// ContinueReleases makes one step of an abandoned activation, or removes some files of a dropped release.
func (c *State) ContinueReleases(e core.Entry) {
	if a := c.NextActivation(); c.Due(a.GetDueMs()) {
		a.DueMs = c.Clock.RunningMs // they take turns
		c.step(e, a)
	}
	c.continueDrop(e, "")
}
