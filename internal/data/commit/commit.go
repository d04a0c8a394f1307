package commit

import (
	"bytes"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

const (
	// Files that are in the body are stored in groups. A group stays in memory until then, so that it can be retried.
	groupFiles, groupBytes = 256, 2 << 20
	referenceBytes         = 1 << 10 // of memory for a reference and its source, without the path
	// maxSearched limits the files of releases among which a commit looks for its references.
	maxSearched = model.MaxReleaseFiles
)

var emptyOID = pending.OID(sha256.Sum256(nil))

// Request is one commit.
type Request struct {
	Repo
	Author string
	// Read passes the header and the operations to a draft. It returns a key that a repeat of the request also has.
	Read func(context.Context, *Draft) (key string, _ error)
	// Reserve takes memory until the request ends, or returns overloaded.
	Reserve func(bytes int64) error
}

// Draft is a commit in progress.
type Draft struct {
	Request
	timeout time.Duration // of a step
	commit  releases.Commit
	changed atomic.Bool // some file may differ from that of the current release

	group        map[string][]byte // by path
	groupBytes   int
	references   map[string]reference // by path
	deletedBytes int
}

// Apply reads a commit and returns its release, or the current one if it changes nothing. Deletions apply first, and of
// two files with one path the later one counts.
func Apply(ctx context.Context, req Request) (*messages.Release, error) {
	a := &Draft{
		Request: req, timeout: req.Releases.StepTimeout, group: map[string][]byte{}, references: map[string]reference{},
		commit: releases.Commit{Directory: req.Current.Directory, Branch: req.Branch, Author: req.Author},
	}
	if err := req.Reserve(groupBytes); err != nil {
		return nil, err
	}
	defer a.discard(ctx)
	if err := a.open(ctx); err != nil {
		return nil, err
	}
	var err error
	if a.commit.Key, err = req.Read(ctx, a); err != nil {
		return nil, err
	}
	if err := a.stageGroup(ctx); err != nil {
		return nil, err
	}
	references := slices.SortedFunc(maps.Values(a.references), func(x, y reference) int {
		return strings.Compare(x.path, y.path)
	})
	if err := a.stageReferences(ctx, references); err != nil {
		return nil, err
	}
	r, err := a.publish(ctx)
	if err == nil {
		a.free(env.ForCleanup(ctx), references)
	}
	return r, err
}

// Create makes the first release of a repository. fill calls Describe, and AddFile or AddRelease. Create fails with
// model.ReasonIfCurrent if there is a current release.
func Create(
	ctx context.Context, s releases.Service, objects pending.Objects, author string,
	fill func(context.Context, *Draft) error,
) error {
	// There is no current release. This placeholder only names the repository's directory, to which the staging area of
	// the pending objects belongs.
	none := &messages.Release{Directory: model.Destination(objects.Area)}
	a := &Draft{
		Request: Request{Repo: Repo{Releases: s, Pending: objects, Current: none}}, timeout: s.StepTimeout,
		group: map[string][]byte{}, commit: releases.Commit{Directory: none.Directory, Author: author},
	}
	// The first release is published even if it has no files.
	a.changed.Store(true)
	defer a.discard(ctx)
	if err := a.open(ctx); err != nil {
		return err
	}
	if err := fill(ctx, a); err != nil {
		return err
	}
	if err := a.stageGroup(ctx); err != nil {
		return err
	}
	// An empty parent means that there must be no current release.
	a.commit.Parent = new("")
	_, err := a.publish(ctx)
	return err
}

func (a *Draft) open(ctx context.Context) error {
	return Retry(ctx, a.Pending.Env, a.timeout, func(ctx context.Context) (err error) {
		a.commit.From, err = a.Releases.StagePrivately(ctx, a.commit.Directory)
		return err
	})
}

// discard removes the staged files of a commit that was not published, even if the client is gone.
func (a *Draft) discard(ctx context.Context) {
	if a.commit.From != "" {
		_ = a.Releases.Discard(env.ForCleanup(ctx), a.commit.From) // or else they expire
	}
}

// Describe sets the message, and the commit that must be the current one. parent may be nil.
func (a *Draft) Describe(message string, parent *string) {
	a.commit.Message = strings.Clone(message[:min(len(message), 2*model.MaxReleaseMessageBytes)]) // Commit truncates it
	a.commit.Parent = parent
}

// AddFile adds a file with its content, which the caller must not change afterwards.
func (a *Draft) AddFile(ctx context.Context, path string, content []byte) error {
	if err := a.CheckPath(path); err != nil {
		return err
	}
	// References are staged last, so an earlier one for this path would overwrite the file. For the same reason,
	// AddReference need not remove an earlier file.
	delete(a.references, path)
	a.group[path] = content
	a.groupBytes += len(content)
	if len(a.group) >= groupFiles || a.groupBytes >= groupBytes {
		return a.stageGroup(ctx)
	}
	return nil
}

// AddReference adds a file whose content is pending, or in a release. size may be nil.
func (a *Draft) AddReference(ctx context.Context, path string, id pending.OID, size *uint64) error {
	// Empty content is known from its hash, so it need not have been uploaded.
	if id == emptyOID {
		return a.AddFile(ctx, path, nil)
	}
	if err := a.CheckPath(path); err != nil {
		return err
	}
	a.references[path] = reference{path: path, id: id, size: size}
	return a.Reserve(int64(referenceBytes + 2*len(path)))
}

// AddRelease adds all files of a release, and holds its lease meanwhile. A copy shares the records and the charge of
// its source, unless its new path needs another tier or encryption. readable is the caller's right to copy them.
func (a *Draft) AddRelease(
	ctx context.Context, from *messages.Release, readable *permit.Tree, leases *releases.Leases,
) error {
	stage := func(ctx context.Context, f **messages.ListedFile) error {
		// A release that was mirrored from another hub has an extra file with the upstream's list of files. It is not
		// part of the repository.
		if from.Mirrored() && (*f).Path == from.Directory+model.MirrorListing { // the hub does not show it
			return nil
		}
		if err := leases.Hold(ctx, a.Releases, from); err != nil {
			return err
		}
		source := releases.StoredPath(from, (*f).Path)
		target := a.commit.From + (*f).Path[len(from.Directory):]
		p, err := readable.File(source)
		if err != nil {
			return err
		}
		return messages.PutError(p.CopyTo(ctx, a.Pending.Store, source, target, true))
	}
	for after, more := "", true; more; more = after != "" {
		var page *messages.ListReply
		err := Retry(ctx, a.Pending.Env, a.timeout, func(ctx context.Context) (err error) {
			page, err = a.Releases.ListFiles(ctx, from, &messages.List{After: after})
			return err
		})
		if err == nil {
			err = Each(ctx, a.Pending.Env, a.timeout, page.Files, stage)
		}
		if err != nil {
			return err
		}
		after = page.Next
	}
	return nil
}

// Delete deletes a file, or with the suffix "/" a folder.
func (a *Draft) Delete(path, suffix string) error {
	if err := model.CheckPath(a.commit.Directory + path); err != nil {
		return invalid("%.64q cannot be deleted: %s", path, messages.FromError(err).Message)
	}
	a.changed.Store(true)
	a.commit.Delete = append(a.commit.Delete, path+suffix)
	a.deletedBytes += len(path)
	if len(a.commit.Delete) > model.MaxCommitDeletions || a.deletedBytes > model.MaxCommitDeletionBytes {
		return model.Errorf(model.CodeTooLarge, "commit",
			"a commit deletes at most %d paths with %d bytes; delete folders, or use several commits",
			model.MaxCommitDeletions, model.MaxCommitDeletionBytes)
	}
	return nil
}

func (a *Draft) stageGroup(ctx context.Context) error {
	group := a.group
	a.group = map[string][]byte{}
	a.groupBytes = 0
	paths := slices.Sorted(maps.Keys(group))
	return Each(ctx, a.Pending.Env, a.timeout, paths, func(ctx context.Context, path *string) error {
		content := group[*path]
		id := pending.OID(sha256.Sum256(content))
		// Once one file differs there will be a new release, and the others need no comparison. An unchanged file is
		// staged anyway, because a later one may differ.
		if !a.changed.Load() {
			old, err := a.Stat(ctx, *path)
			if err != nil {
				return err
			}
			if !id.Describes(old.Row) {
				a.changed.Store(true)
			}
		}
		return messages.PutError(a.Pending.Store.Put(ctx, &model.PutRequest{
			Tenant: a.Pending.Tenant, Path: a.commit.From + *path, Size: int64(len(content)),
			Body: bytes.NewReader(content), Digests: model.Digests{SHA256: id[:]},
		}))
	})
}

func (a *Draft) publish(ctx context.Context) (*messages.Release, error) {
	// A commit without changes creates no release. If it names another parent than the current release, it still goes
	// to Commit, which recognizes a repeat by its key, and otherwise checks that condition.
	if parent := a.commit.Parent; !a.changed.Load() && (parent == nil || *parent == releases.CommitID(a.Current)) {
		return a.Current, nil
	}
	r, err := a.Releases.Commit(ctx, a.commit)
	if err == nil {
		// The staging area has been published, so discard has nothing to remove.
		a.commit.From = ""
	}
	return r, err
}
