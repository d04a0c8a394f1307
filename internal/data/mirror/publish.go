package mirror

import (
	"context"
	"maps"
	"slices"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// publish creates the release. The same command makes the revision that began the fetch mean it.
func (f *Fetch) publish(ctx context.Context) error {
	commitOnly := releases.Publication{
		Directory: f.req.Repo.Directory(), Name: f.Commit, From: f.record.area(), Inactive: true,
		ExpectFiles: new(uint64(len(f.Files))), Author: mirroring.Author,
		Message: "Mirror of " + f.m.settings.Upstream.URL.String() + "/" + f.req.Repo.String(),
	}
	p := commitOnly
	switch revision := f.record.revision(); {
	case mirroring.IsTag(revision, f.Commit):
		p.Tags = []string{revision}
	case revision == mirroring.Main:
		current, err := f.m.release(ctx, f.req, mirroring.Main)
		if err != nil {
			return err
		}
		if mirroring.Follows(current, f.Commit) && !f.overtakenBy(current) {
			p.Inactive, p.IfCurrent, p.Tags, p.Move = false, new(current.GetId()), []string{mirroring.MainTag}, true
		}
	}
	service := f.m.releases(f.req.Tenant)
	r, err := service.Publish(ctx, p)
	if p.Tags != nil && (model.CodeOf(err) == model.CodeConflict || model.ReasonOf(err) == model.ReasonIfCurrent) {
		r, err = service.Publish(ctx, commitOnly) // the revision is taken, but clients are already reading the commit
	}
	f.m.record(f.req, f.Commit, "publish", err)
	if r.GetCurrent() {
		f.m.record(f.req, f.Commit, "activate", nil)
	}
	return err
}

// setRevisions applies the revisions of this node's clients, which may have joined the fetch of another revision. After
// an error, a later request resolves its revision again.
func (f *Fetch) setRevisions() {
	if current, err := f.m.release(f.m.ctx, f.req, mirroring.Main); err != nil || f.overtakenBy(current) {
		delete(f.revisions, mirroring.Main)
	}
	for _, revision := range slices.Sorted(maps.Keys(f.revisions)) {
		req := f.revisions[revision]
		f.m.report(req, f.m.setRevision(f.m.ctx, req, f.Commit))
	}
}

// overtakenBy reports whether another fetch has published the current release, which may be nil, since this one began.
func (f *Fetch) overtakenBy(current *messages.Release) bool {
	beganMs := f.beganMs
	if row := f.record.Row; row != nil {
		beganMs = min(beganMs, row.File.ModifiedUnixMs)
	}
	return current.GetName() != f.Commit && current.GetCreatedUnixMs() > beganMs
}
