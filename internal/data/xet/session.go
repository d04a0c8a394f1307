package xet

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"tiercel/cluster/model"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/xet/wire"
	"tiercel/messages"
)

// The directories of a session.
const (
	xorbsDir  = "xorbs/"  // decoded content
	chunksDir = "chunks/" // the chunk list of each xorb, which presents it as a base with one run
	shardsDir = "shards/" // as received
	doneDir   = "done/"   // an empty file for each shard whose files are stored
	basesDir  = "bases/"  // copies of earlier files, which share their records
	listsDir  = "lists/"  // the chunk list of each base
	usedDir   = "used/"   // an empty file for each xorb or base that a later session has made redundant
)

// Session is one push of one principal to one repository. All its state is in the cluster.
type Session struct {
	objects pending.Objects // where the files go
	Repo    commit.Repo     // whose files StoreFiles skips; the zero value has none
	Turns   *credit.Pool    // as in Budget, for files that were not sent in full; nil: no limit
	index   Index
	scratch pending.Objects
}

// NewSession returns the session with this id, which stores its files in objects. It writes nothing: the session's
// private area exists from its first write. The address of that area follows from the id, the repository and the
// principal, so any node can serve any request of the session.
func NewSession(objects pending.Objects, id string) *Session {
	sum := sha256.Sum256([]byte(objects.Area + id))
	s := &Session{objects: objects, index: IndexOf(objects), scratch: objects}
	s.scratch.Area = model.ObjectStaging(model.Destination(objects.Area), binary.BigEndian.Uint64(sum[:]),
		model.WritersOf(objects.Area))
	return s
}

func (s *Session) path(name string) string { return s.scratch.Area + name }

// uniqueName returns a name that no other request uses.
func (s *Session) uniqueName() string {
	return fmt.Sprintf("%016x%016x", s.objects.Env.Random(), s.objects.Env.Random())
}

func (s *Session) put(ctx context.Context, name string, size int64, content io.Reader) error {
	return s.scratch.PutFile(ctx, name, &model.PutRequest{Size: size, Body: content})
}

// PutXorb stores the decoded content of a xorb, and then its chunk list. Only a xorb with a list is complete.
func (s *Session) PutXorb(ctx context.Context, hash wire.Hash, body io.Reader) error {
	xorb := wire.NewXorbReader(body)
	if err := s.put(ctx, xorbsDir+hash.String(), -1, xorb); err != nil {
		return err
	}
	if len(xorb.Chunks()) == 0 {
		return invalid("the xorb %s has no chunks", hash)
	}
	// The list presents the xorb as a base with one run, so that a later push can reuse it (resume.go). The run begins
	// at offset 0, and its chunks follow the first entry of the list.
	chunks := wire.AppendXorb(nil, runName(hash, 0, wire.EntryBytes), xorb.Chunks())
	return s.put(ctx, chunksDir+hash.String(), int64(len(chunks)), bytes.NewReader(chunks))
}

// list returns one page of files. It waits for a master, and never returns a listing that no quorum has confirmed.
func list(ctx context.Context, store pending.Objects, prefix, after string) (*messages.ListReply, error) {
	return store.Store.List(ctx, &messages.List{
		Header: &messages.Header{CheckedOnly: true}, Tenant: store.Tenant, Prefix: prefix, After: after,
		Limit: model.MaxListLimit,
	})
}

// each calls visit with the name of each file in a directory of the session, until it returns an error.
func (s *Session) each(ctx context.Context, dir string, visit func(name string) error) error {
	return s.eachRow(ctx, dir, func(name string, _ *messages.FileRow) error { return visit(name) })
}

func (s *Session) eachRow(ctx context.Context, dir string, visit func(string, *messages.FileRow) error) error {
	for after := ""; ; {
		page, err := list(ctx, s.scratch, s.path(dir), after)
		for _, f := range page.GetFiles() {
			if err := visit(strings.TrimPrefix(f.Path, s.path(dir)), f.Row); err != nil {
				return err
			}
		}
		if after = page.GetNext(); err != nil || after == "" {
			return err
		}
	}
}

// copyTo copies a file to a path in an area. The copy shares the records if the rules allow it. If the path has an
// earlier copy, copyTo keeps it and succeeds, because the client may rely on it.
func copyTo(ctx context.Context, area pending.Objects, from, to string) error {
	if err := area.Open(ctx); err != nil {
		return err
	}
	reply, err := area.Store.Copy(ctx, area.Tenant, from, to, false)
	if err == nil {
		err = reply.GetResult().Err("copy")
	}
	if model.CodeOf(err) == model.CodeConflict { // an earlier copy is only one of its causes
		// earlier is nil if the earlier copy exists. If there is none, the conflict is returned below.
		if _, earlier := openSource(ctx, area, to); model.CodeOf(earlier) != model.CodeNotFound {
			return earlier
		}
	}
	return err
}

// shareBase is copyTo for a base. It fails unless the copy shares the records.
func shareBase(ctx context.Context, area pending.Objects, name string, from Base) error {
	if err := from.file.Permit.Check(from.file.Path); err != nil {
		return err
	}
	original, err := openSource(ctx, area, from.file.Path)
	if err != nil {
		return err
	}
	row := original.row
	// The file was replaced after FindBases found it. It is not offered, so the client sends its content.
	if row.VersionID() != from.file.Row.VersionID() {
		return retryIfGone(ErrUnknownChunk)
	}
	req := &model.PutRequest{
		MustNotExist: true, CopyOf: &model.Source{Path: original.path, VersionID: row.VersionID()},
		Size: original.size(), Checksum: &row.Crc32C, Body: unshared{}, Inherited: row.Encryption.Request(),
		Digests: model.Digests{SHA256: from.id[:]},
	}
	// The write reads its body only if it cannot share the records, and then fails. precondition_failed means that the
	// session has this base already.
	if err := area.PutFile(ctx, name, req); model.CodeOf(err) != model.CodePreconditionFailed {
		return err
	}
	return nil
}

// unshared is the body of a copy that must not be written.
type unshared struct{}

// Read always fails, with the reasons for which records cannot be shared.
func (unshared) Read([]byte) (int, error) {
	return 0, model.Errorf(model.CodeUnavailable, "copy",
		"the stored file has another tier or encryption than new files, or a replica of it is unavailable")
}

// end removes all files of the session.
func (s *Session) end(ctx context.Context) error {
	_, err := s.objects.Store.ChangeRelease(ctx, &messages.ChangeRelease{
		Tenant: s.objects.Tenant, Action: messages.ChangeRelease_DISCARD, From: s.scratch.Area,
	})
	return err
}

// EndIfOverQuota ends the session if a write, whose result is err, or an earlier one has exceeded the quota. Concurrent
// writes would otherwise begin it again, and keep the quota full. It remembers the failure in an entry of the index,
// which outlives the session. The errors of save and end are ignored, because the entry and the area both expire.
func (s *Session) EndIfOverQuota(ctx context.Context, err error) error {
	// The mark is an entry without a file. The hash of the session's area stands in for a first chunk, so that each
	// session has its own.
	mark := &entry{name: s.index.nameOf(sha256.Sum256([]byte(s.path(""))), "")}
	message := "the push has exceeded the quota; see 'tiercel storage quota'"
	if model.CodeOf(err) == model.CodeQuotaExceeded {
		message = messages.FromError(err).Message
		_ = s.index.save(ctx, mark) // it expires like the other entries
	} else if found, _ := s.index.find(ctx, mark.name); len(found) == 0 {
		return err
	}
	_ = s.end(ctx)
	return model.Errorf(model.CodeTooLarge, "push", "%s", message) // a client would retry 507 for many minutes
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "push", format, args...)
}
