package images

import (
	"context"
	"slices"
	"time"

	"tiercel/cluster/image"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Values of model.DetailReason.
const (
	ReasonBuilding   = "image_building"       // overloaded or unavailable: the digests are not computed yet
	ReasonImpossible = "not_an_image"         // conflict: the release cannot be an image
	ReasonNoDigest   = "no_digest"            // not_found: no image of the directory has the digest
	ReasonAmbiguous  = "ambiguous_repository" // conflict: several directories differ only in capitals
)

// A request that waits for the job asks the catalog again after a pause that doubles.
const firstPause, maxPause = 50 * time.Millisecond, time.Second

// Service acts on the images of one tenant. It is safe for concurrent use. Before the upgrade to 0.2 is finalized, all
// methods but Tags return conflict.
type Service struct{ releases.Service }

// Spellings returns the directories that have ever had a release, and that equal dir except for capitals. That may
// include dir. All of them have the same name as images.
func (s Service) Spellings(ctx context.Context, dir string) ([]string, error) {
	found, err := messages.AskAll(ctx, s.Store, s.Tenant, &messages.RepositoryQuery{Directory: dir})
	return found.GetDirectories(), err
}

// Directory returns the directory of a repository, or "" if there is none. Only the directories that visible accepts
// count, so that a caller neither learns of others nor is blocked by them. If several do, it returns conflict.
func (s Service) Directory(ctx context.Context, repository string, visible func(dir string) bool) (string, error) {
	dirs, err := s.Spellings(ctx, "/"+repository+"/")
	dirs = slices.DeleteFunc(dirs, func(dir string) bool { return !visible(dir) })
	switch {
	case len(dirs) == 0:
		return "", err
	case len(dirs) > 1:
		return "", model.Errorf(model.CodeConflict, "find repository",
			"the names of images have no capitals, so %s can mean %s or %s; use a token that may read only one of "+
				"them, or publish under another name", repository, dirs[0], dirs[1]).
			With(model.DetailReason, ReasonAmbiguous)
	}
	return dirs[0], nil
}

// Tags returns the refs of a directory that are valid tags of images, in byte order.
func (s Service) Tags(ctx context.Context, dir string) ([]string, error) {
	all, err := s.List(ctx, dir)
	var tags []string
	for _, r := range all {
		if r.Partial() {
			continue
		}
		tags = append(append(tags, r.Id), release.Refs(r)...)
		if !release.IsGeneratedName(r.Name) { // people know a pushed commit only by its id
			tags = append(tags, r.Name)
		}
		if r.Current {
			tags = append(tags, model.LatestRelease)
		}
	}
	slices.Sort(tags)
	return slices.DeleteFunc(slices.Compact(tags), func(tag string) bool { return !image.IsTag(tag) }), err
}

// Of returns the state of a release's image, and starts no work. If the release is gone, the error has
// model.ReasonNoRelease.
func (s Service) Of(ctx context.Context, r *messages.Release) (*messages.FoundImage, error) {
	found, err := messages.Ask(ctx, s.Store, s.Tenant,
		&messages.ImageQuery{Directory: r.Directory, Key: r.Key, Principal: credit.PrincipalOf(ctx)})
	if err == nil && found.Release == nil {
		return nil, model.Errorf(model.CodeNotFound, "find image", "the release %s of %s has been deleted",
			releases.Label(r), r.Directory).With(model.DetailReason, model.ReasonNoRelease)
	}
	return found, err
}

// Request is Of, but queues the image for the job if that is needed. It returns overloaded if the caller or its tenant
// has too many images in the queue, and conflict for a release that is only partly mirrored.
func (s Service) Request(ctx context.Context, r *messages.Release) (*messages.FoundImage, error) {
	if err := releases.CheckComplete(r); err != nil {
		return nil, err
	}
	// Only the first of many concurrent pulls needs a log entry.
	found, err := s.Of(ctx, r)
	if err != nil || found.Pending || found.Row.Finished() {
		return found, err
	}
	if err := s.queue(ctx, r.Directory, r.Key, found.Refusal); err != nil {
		return nil, err
	}
	return s.Of(ctx, r)
}

// queue requests an image, unless the preceding query has shown that the catalog would reject that.
func (s Service) queue(ctx context.Context, dir, key string, refusal *messages.Error) error {
	if refusal != nil {
		return refusal.Err("request image")
	}
	_, err := s.Store.ChangeRelease(ctx, &messages.ChangeRelease{
		Tenant: s.Tenant, Directory: dir, Action: messages.ChangeRelease_REQUEST_IMAGE, ReleaseKey: key,
	})
	return err
}

// Await requests the image of a release, and waits until it has its digests. After the time patience it returns
// ReasonBuilding, and the job continues. Other errors are ReasonImpossible, and those of Request.
func (s Service) Await(
	ctx context.Context, r *messages.Release, patience time.Duration,
) (found *messages.FoundImage, err error) {
	finished := s.poll(ctx, patience, func() bool {
		found, err = s.Request(ctx, r)
		return err != nil || found.Row.Finished()
	})
	switch hashed, total := found.GetRow().LayerBytes(); {
	case err != nil:
		return nil, err
	case found.Failure != "":
		return nil, model.Errorf(model.CodeUnavailable, "find image", "the digests of %s cannot be computed now: %s",
			r.Directory, found.Failure).With(model.DetailReason, ReasonBuilding)
	case !finished:
		return nil, model.Errorf(model.CodeOverloaded, "find image",
			"the digests of %s of %s are being computed, which happens once (%d of %d MiB are done); pull again",
			releases.Label(r), r.Directory, hashed>>20, max(total, r.SizeBytes)>>20).
			With(model.DetailReason, ReasonBuilding)
	case found.Row.Problem != "":
		return nil, model.Errorf(model.CodeConflict, "find image", "the release %s of %s cannot be an image: %s",
			releases.Label(r), r.Directory, found.Row.Problem).With(model.DetailReason, ReasonImpossible)
	}
	return found, nil
}

// WithDigest returns a release of a directory whose image has a document or a layer with a digest, or ReasonNoDigest.
//
// A release can arrive without its digests, as by a restore or a link, but a client's pinned reference must stay valid.
// With a positive patience, the cluster therefore builds the images of the directory, newest first, until one has the
// digest. That takes as long as clients keep asking: after the time patience, the error has ReasonBuilding.
func (s Service) WithDigest(
	ctx context.Context, dir, digest string, patience time.Duration,
) (found *messages.FoundImage, err error) {
	decided := s.poll(ctx, patience, func() bool {
		found, err = messages.Ask(ctx, s.Store, s.Tenant, &messages.ImageQuery{
			Directory: dir, Name: digest, Search: patience > 0, Principal: credit.PrincipalOf(ctx),
		})
		if found.GetCandidate() != "" {
			if err = s.queue(ctx, dir, found.Candidate, found.Refusal); releases.IsGone(err) {
				err = nil // the next query names another one
			}
		}
		return err != nil || !found.Undecided
	})
	switch {
	case err != nil:
		return nil, err
	case !decided && found.Failure != "":
		return nil, model.Errorf(model.CodeUnavailable, "find image", "no image of %s has %s so far, and some cannot "+
			"be computed now: %s", dir, digest, found.Failure).With(model.DetailReason, ReasonBuilding)
	case !decided:
		return nil, model.Errorf(model.CodeOverloaded, "find image",
			"this cluster is computing the digests of the releases of %s, to find the one with %s; pull again",
			dir, digest).With(model.DetailReason, ReasonBuilding)
	case found.Release == nil:
		return nil, model.Errorf(model.CodeNotFound, "find image", "no release of %s has the digest %s", dir, digest).
			With(model.DetailReason, ReasonNoDigest)
	}
	return found, nil
}

// Hold leases r, the one of found.Sources from which a blob is read, as releases.Leases.Hold does. The client may be
// pulling any of the releases that share the blob, so Hold also renews their leases.
func (s Service) Hold(ctx context.Context, l *releases.Leases, found *messages.FoundImage, r *messages.Release) error {
	for _, other := range append([]*messages.Release{found.Release}, found.Leased...) {
		if other != r {
			_ = l.Hold(ctx, s.Service, other) // this request does not depend on it
		}
	}
	return l.Hold(ctx, s.Service, r)
}

// poll calls done at least once, and reports whether it has returned true within the time patience.
func (s Service) poll(ctx context.Context, patience time.Duration, done func() bool) bool {
	e := env.OrLive(s.Env)
	until := e.Now().Add(patience)
	for pause := firstPause; !done(); pause = min(2*pause, maxPause) {
		if e.Now().Add(pause).After(until) || !e.Sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// Plan returns the layers of a release without their digests, or why it cannot be an image.
func (s Service) Plan(ctx context.Context, r *messages.Release) (*messages.ImageRow, error) {
	// This bounds the memory of the list.
	if problem := image.CountProblem(r.Files); problem != "" {
		return &messages.ImageRow{Problem: problem}, nil
	}
	var files []image.File
	for after, more := "", true; more; more = after != "" {
		page, err := s.ListFiles(ctx, r, &messages.List{After: after})
		if err != nil {
			return nil, err
		}
		for _, f := range page.Files {
			files = append(files,
				image.File{Path: f.Path[len(r.Directory):], SizeBytes: f.Row.SizeBytes, SHA256: f.Row.SHA256()})
		}
		after = page.Next
	}
	return image.Plan(files), nil
}

// KnownDigest returns the digest that another release of the directory has for the content of a layer, or "".
func (s Service) KnownDigest(ctx context.Context, dir string, layer *messages.ImageLayer) (string, error) {
	found, err := messages.Ask(ctx, s.Store, s.Tenant, &messages.ImageQuery{Directory: dir, Name: layer.Content})
	for _, other := range found.GetRow().GetLayers() {
		if other.Content == layer.Content {
			return other.Digest, nil
		}
	}
	return "", err
}

// Record stores the progress of a pending image. When all layers have digests, it adds those of the documents to row,
// which finishes the image.
func (s Service) Record(ctx context.Context, r *messages.Release, row *messages.ImageRow) error {
	if hashed, total := row.LayerBytes(); total > 0 && hashed == total {
		for _, d := range image.Documents(row.Layers) {
			row.Documents = append(row.Documents, d.Digest)
		}
	}
	_, err := s.Store.ChangeRelease(ctx, &messages.ChangeRelease{
		Tenant: s.Tenant, Directory: r.Directory, Action: messages.ChangeRelease_RECORD_IMAGE,
		ReleaseKey: r.Key, Image: row,
	})
	return err
}

// RecordFailure stores why the job cannot work on a pending image. An empty text says that it can again.
func (s Service) RecordFailure(ctx context.Context, r *messages.Release, failure string) error {
	_, err := s.Store.ChangeRelease(ctx, &messages.ChangeRelease{
		Tenant: s.Tenant, Directory: r.Directory, Action: messages.ChangeRelease_RECORD_IMAGE, ReleaseKey: r.Key,
		ImageFailure: model.Truncate(failure, messages.MaxImageFailureBytes),
	})
	return err
}
