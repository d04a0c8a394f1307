package releases

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/download"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Store is the cluster. *edge.Client implements it, and describes the methods.
type Store interface {
	download.Gateway
	Stat(ctx context.Context, tenant, path string, withVolumes bool) (*messages.StatReply, error)
	List(ctx context.Context, req *messages.List) (*messages.ListReply, error)
	ChangeRelease(ctx context.Context, change *messages.ChangeRelease) (*messages.CommandResult, error)
	MoveDirectory(ctx context.Context, move *messages.MoveDirectory) (*messages.CommandResult, error)
}

// Service acts on the releases of one tenant. It is safe for concurrent use.
type Service struct {
	Store  Store
	Tenant string
	// Turns limits a node's reads that hold more than a page of files in memory. nil: no limit.
	Turns Pool
	// HashTurns limits the requests for which a node hashes files at a time. nil: no limit.
	HashTurns Pool
	// Hashes has the node's unfinished hashes. nil: each publish has its own.
	Hashes *download.Hashes
	// MayDelete reports whether the caller may delete the releases of a directory. nil: those of any.
	MayDelete func(dir string) bool
	// AllowListed reports whether the node may mirror a directory. nil: none.
	AllowListed func(dir string) bool
	// IsMirror is set if the mirror is the caller.
	IsMirror bool
	// IsAdmin reports whether the caller is an admin of the tenant. nil: no.
	IsAdmin func() bool
	// StepTimeout limits each command of a change, so the context of a large one needs no deadline. 0: no limit.
	StepTimeout time.Duration
	// Env provides the clock and randomness. nil: the real ones.
	Env env.Env
}

func (s Service) env() env.Env { return env.OrLive(s.Env) }

// Publication is a request to publish a release.
type Publication struct {
	Directory, Name string
	From            string  // the staging directory; empty: the directory's present content gets the name
	ExpectFiles     *uint64 // nil: any number
	ExpectDigest    string  // a result of model.AddToDigest; empty: any
	Branch          string  // the release is inactive, and becomes the head of this branch, which need not exist
	IfCurrent       *string // a ref of the current release, or of the head of Branch; empty: none; nil: no condition
	Keep            bool
	Message, Author string // truncated to model.MaxReleaseMessageBytes and model.MaxReleaseAuthorBytes
	Inactive        bool   // the current release and the plain files stay as they are

	Tags []string // a repeat does not set them
	Move bool     // the tags may be taken from other releases

	// Only for the mirror:
	UpstreamFiles uint64 // of the whole commit
	Replaces      string // id of the release that has the name. The new one inherits its files, tags and Keep
}

func (s Service) change(
	ctx context.Context, action messages.ChangeRelease_Action, dir string, m *messages.ChangeRelease,
) (*messages.CommandResult, error) {
	m.Tenant = s.Tenant
	m.Action = action
	m.Directory = model.AsDirectory(dir)
	m.From = model.AsDirectory(m.From)
	// The catalog does not know the caller's rights or the node's settings, so the command carries them.
	switch action {
	case messages.ChangeRelease_PUBLISH, messages.ChangeRelease_ACTIVATE, messages.ChangeRelease_STAGE,
		messages.ChangeRelease_TAG, messages.ChangeRelease_UNTAG, messages.ChangeRelease_SET_KEEP:
		m.Undeletable = s.undeletable(m.Directory)
		m.ByAdmin = s.IsAdmin != nil && s.IsAdmin()
		m.ByMirror = s.IsMirror
		m.AllowListed = s.AllowListed != nil && s.AllowListed(m.Directory)
	}
	res, err := s.step(ctx, m)
	// A change that is too large for one log entry returns a token, with which the next step continues it.
	for err == nil && res.GetUnfinished() != "" {
		res, err = s.step(ctx, release.Continued(m, res.Unfinished))
		// An error with a reason is the catalog's verdict on the change. Any other error, or a busy directory, concerns
		// only this step, and does not stop the change.
		if err != nil && (model.ReasonOf(err) == "" || model.CodeOf(err) == model.CodeOverloaded) {
			return nil, model.Errorf(model.CodeOutcomeUnknown, "release",
				"the change has begun, and the cluster continues it; repeat the request to wait for it: %v", err)
		}
	}
	return res, err
}

// undeletable returns the deepest directory at or above dir whose releases the caller may not delete, or "".
func (s Service) undeletable(dir string) string {
	if s.MayDelete == nil || model.CheckReleaseDirectory(dir) != nil {
		return ""
	}
	return release.DeepestDenied(dir, func(dir string) bool { return !s.MayDelete(dir) })
}

// step logs one command.
func (s Service) step(ctx context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	ctx, cancel := s.stepContext(ctx)
	defer cancel()
	return s.Store.ChangeRelease(ctx, m)
}

func (s Service) stepContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.StepTimeout == 0 {
		return ctx, func() {}
	}
	return s.env().Timeout(ctx, s.StepTimeout)
}

// Publish creates a release, makes the directory equal to it, makes it current, and removes the staged files. A repeat
// returns the existing release, and does not change which one is current. It first computes missing SHA-256s.
//
// Errors: conflict (release_exists, name_taken_above, staged_tier, releases_full, file_unreadable, directory_changed),
// overloaded (directory_busy), precondition_failed (expect_files, expect_digest, if_current),
// not_found (empty_directory, no_staging), too_large (too_many_files), quota_exceeded, and those of Tag.
func (s Service) Publish(ctx context.Context, p Publication) (*messages.Release, error) {
	res, err := s.publish(ctx, p.Directory, &messages.ChangeRelease{
		Name: p.Name, From: p.From, ExpectFiles: p.ExpectFiles, IfCurrent: p.IfCurrent, Keep: p.Keep,
		Message: model.Truncate(p.Message, model.MaxReleaseMessageBytes), Inactive: p.Inactive || p.Branch != "",
		Branch: p.Branch, ExpectDigest: p.ExpectDigest, UpstreamFiles: p.UpstreamFiles,
		Author: model.Truncate(p.Author, model.MaxReleaseAuthorBytes), Tags: p.Tags, Move: p.Move, Replaces: p.Replaces,
	})
	return res.GetRelease(), err
}

// Activate makes a release current, and the directory equal to it. ifCurrent is as in Publication; it also holds if the
// release is current already, so a retry is safe. The tags move to the release in the entry that makes it current.
func (s Service) Activate(
	ctx context.Context, dir, ref string, ifCurrent *string, tags ...string,
) (*messages.Release, error) {
	res, err := s.changeHashing(ctx, messages.ChangeRelease_ACTIVATE, dir,
		&messages.ChangeRelease{Name: ref, Tags: tags, Move: true, IfCurrent: ifCurrent})
	return res.GetRelease(), err
}

// Delete removes a release, and leaves the directory's plain files. Leases keep it readable by its id. ref cannot be a
// tag or a short id.
func (s Service) Delete(ctx context.Context, dir, ref string) error {
	_, err := s.change(ctx, messages.ChangeRelease_DELETE, dir, &messages.ChangeRelease{Name: ref})
	return err
}

// SetKeep sets whether a release is exempt from keep_releases.
func (s Service) SetKeep(ctx context.Context, dir, ref string, keep bool) (*messages.Release, error) {
	res, err := s.change(ctx, messages.ChangeRelease_SET_KEEP, dir, &messages.ChangeRelease{Name: ref, Keep: keep})
	return res.GetRelease(), err
}

// Tag gives a release a further name, which exempts it from keep_releases. It succeeds if the release has the tag. With
// move, it takes the tag from another release.
//
// Errors: conflict (tag_exists, tags_full, name_taken_above, name_used), overloaded (directory_busy).
func (s Service) Tag(ctx context.Context, dir, ref, tag string, move bool) (*messages.Release, error) {
	res, err := s.change(ctx, messages.ChangeRelease_TAG, dir, &messages.ChangeRelease{Name: ref, Tag: tag, Move: move})
	return res.GetRelease(), err
}

// MoveTag is Tag with move, if the release `from` has the tag; with an empty one, if none has. Otherwise the error has
// model.ReasonIfCurrent.
func (s Service) MoveTag(ctx context.Context, dir, ref, tag, from string) (*messages.Release, error) {
	res, err := s.change(ctx, messages.ChangeRelease_TAG, dir,
		&messages.ChangeRelease{Name: ref, Tag: tag, Move: true, IfCurrent: &from})
	return res.GetRelease(), err
}

// SetBranch makes a release the head of a branch, if the release `from` is its head. An empty one creates the branch.
// It succeeds if the release is the head already.
//
// Errors: precondition_failed (if_current), and those of Tag.
func (s Service) SetBranch(ctx context.Context, dir, ref, branch, from string) (*messages.Release, error) {
	res, err := s.change(ctx, messages.ChangeRelease_TAG, dir,
		&messages.ChangeRelease{Name: ref, Branch: branch, IfCurrent: &from})
	return res.GetRelease(), err
}

// DeleteBranch removes a branch, and leaves its releases. If there is none, the error has model.ReasonNoRelease.
func (s Service) DeleteBranch(ctx context.Context, dir, branch string) error {
	_, err := s.change(ctx, messages.ChangeRelease_UNTAG, dir, &messages.ChangeRelease{Branch: branch})
	return err
}

// Warning returns what the publisher of a release must know about the limit of its directory, or "".
func Warning(r *messages.Release) string {
	// Siblings is the number of releases in the directory.
	if r.GetSiblings() < model.ManyReleases {
		return ""
	}
	return fmt.Sprintf("%s has %d of at most %d releases; delete old ones with: tiercel storage lifecycle set %[1]s "+
		"--keep-releases 100", r.Directory, r.Siblings, model.MaxReleases)
}

// Untag removes a tag. If no release has it, the error has model.ReasonNoRelease.
func (s Service) Untag(ctx context.Context, dir, tag string) error {
	_, err := s.change(ctx, messages.ChangeRelease_UNTAG, dir, &messages.ChangeRelease{Tag: tag})
	return err
}

// Lease keeps a release readable by its id for some seconds, even if it is deleted.
type Lease struct {
	ID      string
	Seconds uint32
	Release *messages.Release
}

// Lease takes a lease, or renews the lease `renew`. To renew, ref should be the release's id. 0 seconds mean
// model.DefaultLeaseSeconds. A lease that has expired is taken again, unless the release is gone.
func (s Service) Lease(ctx context.Context, dir, ref, renew string, seconds uint32) (Lease, error) {
	m := &messages.ChangeRelease{Name: ref, LeaseSeconds: cmp.Or(seconds, model.DefaultLeaseSeconds)}
	if renew != "" {
		var err error
		if m.Lease, err = parseLease(renew); err != nil {
			return Lease{}, err
		}
	}
	res, err := s.change(ctx, messages.ChangeRelease_LEASE, dir, m)
	if err != nil {
		return Lease{}, err
	}
	return Lease{ID: fmt.Sprintf("%016x", res.Id), Seconds: m.LeaseSeconds, Release: res.Release}, nil
}

// EndLease ends a lease of the release with an id. It succeeds if the lease or the release is gone.
func (s Service) EndLease(ctx context.Context, dir, id, lease string) error {
	n, err := parseLease(lease)
	if err == nil {
		_, err = s.change(ctx, messages.ChangeRelease_END_LEASE, dir, &messages.ChangeRelease{Name: id, Lease: n})
	}
	return err
}

func parseLease(lease string) (uint64, error) {
	n, err := strconv.ParseUint(lease, 16, 64)
	if err != nil || n == 0 {
		return 0, model.Errorf(model.CodeInvalidArgument, "lease", "the lease must be one that the server has returned")
	}
	return n, nil
}

// Stage creates a managed staging directory for releases of dir, and returns its path, which ends with "/". It ends
// when it is published, discarded, or idle for as long as an idle upload. No client can write to it.
func (s Service) Stage(ctx context.Context, dir string) (string, error) {
	return s.StageFor(ctx, Publication{Directory: dir}, "", "")
}

// StageFor is Stage, but fails as Publish would now for a new release with the name, branch and condition of p. It does
// not reserve the name. An empty name checks nothing. With a key, it returns an existing area of the same writers.
func (s Service) StageFor(
	ctx context.Context, p Publication, writers model.StagingWriters, key string,
) (string, error) {
	res, err := s.change(ctx, messages.ChangeRelease_STAGE, p.Directory, &messages.ChangeRelease{
		Name: p.Name, Branch: p.Branch, IfCurrent: p.IfCurrent, Writers: string(writers), StagingKey: key,
	})
	return res.GetDetails()["path"], err
}

// StagePrivately is Stage for files that clients may not read either.
func (s Service) StagePrivately(ctx context.Context, dir string) (string, error) {
	res, err := s.change(ctx, messages.ChangeRelease_STAGE, dir,
		&messages.ChangeRelease{From: model.PrivateStaging(model.AsDirectory(dir), s.env().Random())})
	return res.GetDetails()["path"], err
}

// StageAt creates the private staging area with an address, unless it exists.
func (s Service) StageAt(ctx context.Context, area string) error {
	_, err := s.change(ctx, messages.ChangeRelease_STAGE, model.Destination(area), &messages.ChangeRelease{From: area})
	return err
}

// DiscardIfEmpty ends a staging area, unless it has files or uploads.
func (s Service) DiscardIfEmpty(ctx context.Context, area string) error {
	// ExpectFiles points to 0, which makes the discard conditional on an empty area.
	m := &messages.ChangeRelease{From: area, ExpectFiles: new(uint64)}
	_, err := s.change(ctx, messages.ChangeRelease_DISCARD, "", m)
	return err
}

// Stagings returns the paths of the tenant's staging areas, in byte order.
func (s Service) Stagings(ctx context.Context) ([]string, error) {
	all, err := messages.AskAll(ctx, s.Store, s.Tenant, &messages.StagingsQuery{})
	return all.GetAreas(), err
}

// discardSteps limits the commands for which Discard waits.
const discardSteps = 10

// Discard ends a staging area. It succeeds if there is none. Most files of a large area are removed after it returns.
func (s Service) Discard(ctx context.Context, staging string) error {
	ctx = env.WithoutClient(ctx) // it is also the cleanup after a client has left
	for range discardSteps {
		res, err := s.change(ctx, messages.ChangeRelease_DISCARD, "", &messages.ChangeRelease{From: staging})
		// Id is 1 while the area still exists.
		if err != nil || res.Id == 0 {
			return err
		}
	}
	return nil
}

// MoveDirectory renames a directory in one log entry, and returns the number of its files. With overwrite, `to` may
// have files, and those of the same names are replaced.
//
// Errors: not_found (empty_directory), conflict (directory_exists, has_releases), too_large (rename_too_large),
// quota_exceeded.
func (s Service) MoveDirectory(ctx context.Context, from, to string, overwrite bool) (int, error) {
	res, err := s.Store.MoveDirectory(ctx, &messages.MoveDirectory{
		Tenant: s.Tenant, From: model.AsDirectory(from), To: model.AsDirectory(to), Overwrite: overwrite,
	})
	// This command returns its number of files in Id.
	return int(res.GetId()), err
}
