package releases

import (
	"context"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

const (
	// A commit waits for other changes of its directory with growing pauses, which add up to at most maxCommitWait.
	firstPause, maxPause, maxCommitWait = 20 * time.Millisecond, time.Second, 10 * time.Minute
	// maxInterruptions limits the attempts of a commit that end without a result, as in a failover.
	maxInterruptions = 8
)

// Commit is a request for a release that has the files of the current one, minus Delete, plus the files of From.
type Commit struct {
	Directory string
	From      string   // a staging area of Directory; empty: there are no new files
	Delete    []string // relative paths of files, and of folders with "/" at their end
	Parent    *string  // a ref of the release that must be current; empty: there must be none; nil: no condition
	// Message and Author are as in Publication.
	Message, Author string
	// Key optionally identifies the whole change, including the content of its files. A commit with the Key, Parent and
	// Author of an earlier one returns that release instead of failing its condition.
	Key string
}

// CommitID returns the upstream commit after which a release is named, or else its id.
func CommitID(r *messages.Release) string {
	if model.IsReleaseID(r.GetName()) {
		return r.Name
	}
	return r.GetId()
}

// Commit publishes a change of the current release under a generated name. It waits for concurrent changes of the
// directory, and continues after a failover. Success ends the staging area, so a repeat with the same From takes effect
// at most once. After a failure the area keeps its files.
//
// Errors: those of Publish, not_found (no_entry), conflict (path_conflict, unpublished_files, nested_releases,
// empty_release).
func (s Service) Commit(ctx context.Context, c Commit) (_ *messages.Release, err error) {
	if c.From == "" {
		if c.From, err = s.Stage(ctx, c.Directory); err != nil {
			return nil, err
		}
		defer func() {
			if err != nil {
				_ = s.Discard(ctx, c.From) // or else it expires
			}
		}()
	}
	c.Delete = slices.Compact(slices.Sorted(slices.Values(c.Delete)))
	unique := commitName(model.AsDirectory(c.From), c.Message, release.Hash(c.Delete...))
	if c.Key == "" || c.Parent == nil {
		return s.commitAs(ctx, c, unique)
	}
	keyed := commitName(c.Key, *c.Parent, c.Author)
	r, err := s.commitAs(ctx, c, keyed)
	if model.ReasonOf(err) != model.ReasonReleaseExists {
		return r, err
	}
	r, err = s.commitAs(ctx, c, unique) // after a rollback to the parent, it is not a repeat
	if model.ReasonOf(err) != model.ReasonIfCurrent {
		return r, err
	}
	if r, err = s.Get(ctx, c.Directory, keyed); err == nil {
		_ = s.Discard(ctx, c.From)
	}
	return r, err
}

func commitName(texts ...string) string { return "commit-" + release.Hash(texts...)[:12] }

// commitAs repeats a commit until it has a result. The catalog recognizes a repeat by its name and staging area.
func (s Service) commitAs(ctx context.Context, c Commit, name string) (*messages.Release, error) {
	interruptions, mayHaveApplied := 0, false
	for pause, waited := firstPause, time.Duration(0); ; pause, waited = min(2*pause, maxPause), waited+pause {
		res, err := s.change(ctx, messages.ChangeRelease_PUBLISH, c.Directory, &messages.ChangeRelease{
			Commit: true, Name: name, From: c.From, Delete: c.Delete, IfCurrent: c.Parent,
			Message: truncate(c.Message, model.MaxReleaseMessageBytes),
			Author:  truncate(c.Author, model.MaxReleaseAuthorBytes),
		})
		code, reason, retry := model.CodeOf(err), model.ReasonOf(err), true
		switch {
		case err == nil:
			return res.Release, nil
		case code == model.CodeOutcomeUnknown || reason == model.ReasonActivationEnded:
			interruptions, mayHaveApplied = interruptions+1, true
		case code == model.CodeUnavailable:
			interruptions++
		case code == model.CodeOverloaded:
		case reason == "" || reason == model.ReasonNoStaging: // these say nothing about an earlier attempt
			retry = false
		default:
			return nil, err
		}
		if retry && interruptions < maxInterruptions && waited < maxCommitWait && s.sleep(ctx, pause) == nil {
			continue
		}
		if mayHaveApplied {
			return nil, model.Errorf(model.CodeOutcomeUnknown, "commit",
				"the commit may take effect as the release %s; see 'tiercel release ls %s': %v", name, c.Directory, err)
		}
		return nil, err
	}
}

func (s Service) sleep(ctx context.Context, d time.Duration) error {
	if s.Sleep != nil {
		return s.Sleep(ctx, d)
	}
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
