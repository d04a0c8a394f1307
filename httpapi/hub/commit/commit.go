package commit

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/httpapi/hub/pending"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

const (
	maxOperations = 200_000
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
	Body   io.Reader
	// Reserve takes memory until the request ends, or returns overloaded.
	Reserve func(bytes int64) error
}

// applying is a commit in progress.
type applying struct {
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
	a := &applying{
		Request: req, timeout: req.Releases.StepTimeout, group: map[string][]byte{}, references: map[string]reference{},
		commit: releases.Commit{Directory: req.Current.Directory, Author: req.Author},
	}
	if err := req.Reserve(groupBytes); err != nil {
		return nil, err
	}
	defer a.discard(ctx)
	if err := a.open(ctx); err != nil {
		return nil, err
	}
	if err := a.read(ctx); err != nil {
		return nil, err
	}
	references := slices.Collect(maps.Values(a.references))
	if err := a.stageReferences(ctx, references); err != nil {
		return nil, err
	}
	r, err := a.publish(ctx)
	if err == nil {
		a.free(context.WithoutCancel(ctx), references)
	}
	return r, err
}

// initialFile makes a new repository exist, because a release cannot be empty. The public hub creates it, too.
const initialFile, initialContent = ".gitattributes", "*.safetensors filter=lfs diff=lfs merge=lfs -text\n"

// Create makes the first release of a repository. It fails with model.ReasonIfCurrent if there is a current one.
func Create(ctx context.Context, s releases.Service, objects pending.Objects, author string) error {
	a := &applying{
		Request: Request{Repo: Repo{Releases: s, Pending: objects}}, timeout: s.StepTimeout,
		group: map[string][]byte{initialFile: []byte(initialContent)},
		commit: releases.Commit{
			Directory: model.Destination(objects.Area), Parent: new(""), Message: "initial commit", Author: author,
		},
	}
	a.changed.Store(true)
	defer a.discard(ctx)
	if err := a.open(ctx); err != nil {
		return err
	}
	if err := a.stageGroup(ctx); err != nil {
		return err
	}
	_, err := a.publish(ctx)
	return err
}

func (a *applying) open(ctx context.Context) error {
	return Retry(ctx, a.timeout, func(ctx context.Context) (err error) {
		a.commit.From, err = a.Releases.StagePrivately(ctx, a.commit.Directory)
		return err
	})
}

// discard removes the staged files of a commit that was not published, even if the client is gone.
func (a *applying) discard(ctx context.Context) {
	if a.commit.From != "" {
		_ = a.Releases.Discard(context.WithoutCancel(ctx), a.commit.From) // or else they expire
	}
}

func (a *applying) read(ctx context.Context) error {
	sum := sha256.New()
	body := lines{body: bufio.NewReaderSize(io.TeeReader(a.Body, sum), 64<<10), reserve: a.Reserve}
	header, err := body.next()
	if err != nil && err != io.EOF {
		return err
	}
	if header.Key != "header" {
		return invalid(`the first line of a commit must have the key "header"`)
	}
	message := strings.TrimSpace(header.Value.Summary + "\n\n" + header.Value.Description)
	a.commit.Message = strings.Clone(message[:min(len(message), 2*model.MaxReleaseMessageBytes)]) // Commit truncates it
	if parent := header.Value.ParentCommit; parent != nil {
		a.commit.Parent = new(strings.ToLower(*parent))
		if model.CheckReleaseRef(*a.commit.Parent) != nil {
			return invalid("parent_commit must be the id of a commit")
		}
	}
	for range maxOperations + 1 {
		l, err := body.next()
		if err == io.EOF {
			a.commit.Key = hex.EncodeToString(sum.Sum(nil))
			return a.stageGroup(ctx)
		}
		if err == nil {
			err = a.add(l)
		}
		if err == nil && (len(a.group) >= groupFiles || a.groupBytes >= groupBytes) {
			err = a.stageGroup(ctx)
		}
		if err != nil {
			return err
		}
	}
	return tooLarge("a commit has at most %d operations; use upload_large_folder", maxOperations)
}

// add notes one operation.
func (a *applying) add(l line) (err error) {
	v := l.Value
	switch l.Key {
	case "deletedFile":
		return a.addDeletion(v.Path, "")
	case "deletedFolder":
		return a.addDeletion(strings.TrimSuffix(v.Path, "/"), "/")
	case "file", "lfsFile":
	default:
		return invalid("a commit cannot have the operation %q", parse.Clip(l.Key))
	}
	if err := a.CheckPath(v.Path); err != nil {
		return err
	}
	var content []byte
	if l.Key == "lfsFile" {
		id, err := pending.ParseOID(v.OID)
		if err != nil {
			return err
		}
		if id != emptyOID {
			a.references[v.Path] = reference{path: v.Path, id: id, size: v.Size}
			return a.Reserve(int64(referenceBytes + 2*len(v.Path)))
		}
	} else if content, err = base64.StdEncoding.DecodeString(v.Content); err != nil || v.Encoding != "base64" {
		return invalid("the content of %q must have the encoding base64", v.Path)
	}
	delete(a.references, v.Path)
	a.group[v.Path], a.groupBytes = content, a.groupBytes+len(content)
	return nil
}

func (a *applying) addDeletion(path, suffix string) error {
	if err := model.CheckPath(a.commit.Directory + path); err != nil {
		return invalid("%q cannot be deleted: %s", parse.Clip(path), parse.MessageOf(err))
	}
	a.changed.Store(true)
	a.commit.Delete, a.deletedBytes = append(a.commit.Delete, path+suffix), a.deletedBytes+len(path)
	if len(a.commit.Delete) > model.MaxCommitDeletions || a.deletedBytes > model.MaxCommitDeletionBytes {
		return tooLarge("a commit deletes at most %d paths with %d bytes; delete folders, or use several commits",
			model.MaxCommitDeletions, model.MaxCommitDeletionBytes)
	}
	return nil
}

func (a *applying) stageGroup(ctx context.Context) error {
	group := a.group
	a.group, a.groupBytes = map[string][]byte{}, 0
	return Each(ctx, a.timeout, slices.Collect(maps.Keys(group)), func(ctx context.Context, path *string) error {
		content := group[*path]
		id := pending.OID(sha256.Sum256(content))
		if !a.changed.Load() {
			if old, _ := a.Stat(ctx, *path); !id.Describes(old.Row) { // also after an error
				a.changed.Store(true)
			}
		}
		return files.PutError(a.Pending.Gateway.Put(ctx, &model.PutRequest{
			Tenant: a.Pending.Tenant, Path: a.commit.From + *path, Size: int64(len(content)),
			Body: bytes.NewReader(content), Digests: model.Digests{SHA256: id[:]},
		}))
	})
}

func (a *applying) publish(ctx context.Context) (*messages.Release, error) {
	if parent := a.commit.Parent; !a.changed.Load() && (parent == nil || *parent == releases.CommitID(a.Current)) {
		return a.Current, nil
	}
	r, err := a.Releases.Commit(ctx, a.commit)
	if err == nil {
		a.commit.From = ""
	}
	return r, err
}
