package xet

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"

	"tiercel/cluster/model"
	"tiercel/internal/data/commit"
	"tiercel/internal/data/credit"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/xet/wire"
	"tiercel/messages"
)

const (
	// minListedBytes is the size below which a file costs less to send again than to look up.
	minListedBytes = 1 << 20
	// maxTwins limits the files with one first chunk that a response describes. They are chosen among
	// maxLocated entries, which include those of earlier pushes.
	maxTwins, maxLocated = 64, 256
	// NoteBytes is the memory that Index.Note needs.
	NoteBytes = 2 * wire.MaxChunkBytes

	// metaSHA256 names the base of a chunk list.
	metaSHA256 = model.MetaHidden + "base"
)

// Index finds the files that a principal need not send to a repository again, by their first chunk. It is a cache: a
// missing entry costs only a transfer. Clients state chunk hashes that nobody verifies, so principals share no entries.
type Index struct {
	objects pending.Objects // of the principal
	lists   pending.Objects // the chunk lists
	owner   string          // begins the names of the entries
}

// IndexOf returns the index of the principal and the repository to which objects belong.
func IndexOf(objects pending.Objects) Index {
	x := Index{objects: objects, lists: objects, owner: fmt.Sprintf("%.16x", sha256.Sum256([]byte(objects.Area)))}
	x.lists.Area = pending.IndexArea(objects.Area)
	return x
}

// prefixOf begins the names of the entries of all files with a first chunk, such as checkpoints with a long header.
func (x Index) prefixOf(firstChunk wire.Hash) string {
	return fmt.Sprintf("%s%.12x", x.owner, sha256.Sum256([]byte(firstChunk.String())))
}

// nameOf returns the name of an entry. key is the SHA-256 of its file.
func (x Index) nameOf(firstChunk wire.Hash, key string) string {
	return fmt.Sprintf("%s%.12x", x.prefixOf(firstChunk), sha256.Sum256([]byte(key)))
}

// entry describes a file, its base. It is a row of the catalog, which removes the chunk list together with it.
type entry struct {
	name   string
	listed bool        // it has the chunk list
	id     pending.OID // zero: the entry only marks a session
	path   string      // relative; where Note has found the base, or empty
}

func entryOf(x *messages.ListedXetEntry) *entry {
	e := &entry{name: x.Name, listed: x.HasList, path: x.Row.Path}
	copy(e.id[:], x.Row.Sha256)
	return e
}

// set stores the row of an entry, or deletes the entry if row is nil.
func (x Index) set(ctx context.Context, name string, row *messages.XetEntryRow) error {
	return x.objects.Store.SetXetEntry(ctx, &messages.SetXetEntry{Tenant: x.objects.Tenant, Name: name, Row: row})
}

// save stores an entry. It keeps an earlier chunk list.
func (x Index) save(ctx context.Context, e *entry) error {
	row := &messages.XetEntryRow{Path: e.path, ListArea: x.lists.Area}
	if id := e.id; id != (pending.OID{}) {
		row.Sha256 = id[:]
	}
	return x.set(ctx, e.name, row)
}

// saveWithList stores an entry and its chunk list. Only the row makes the list expire, so the row is stored first, and
// again afterwards in case another request has deleted it.
func (x Index) saveWithList(ctx context.Context, e *entry, list io.Reader) error {
	if err := x.save(ctx, e); err != nil {
		return err
	}
	req := &model.PutRequest{Size: -1, Body: list, Meta: map[string]string{metaSHA256: e.id.String()}}
	// No principal holds the shared area. The limit on its entries bounds its lists.
	// Without a principal in the context, the list does not count against the caller's room for pending uploads.
	if err := x.lists.PutFile(credit.WithPrincipal(ctx, ""), e.name, req); err != nil {
		return err
	}
	return x.save(ctx, e)
}

// find returns one page of the entries whose names begin with prefix.
func (x Index) find(ctx context.Context, prefix string) (found []*entry, _ error) {
	page, err := messages.Ask(ctx, x.objects.Store, x.objects.Tenant, &messages.XetEntriesQuery{NamePrefix: prefix})
	for _, listed := range page.GetEntries() {
		found = append(found, entryOf(listed))
	}
	return found, err
}

// Note adds the file that the current release has at a relative path, because the client is about to push a file there
// that begins with sample. It reads only the first chunk.
func (x Index) Note(ctx context.Context, path string, old commit.File, sample []byte) error {
	if old.Row.GetSizeBytes() < minListedBytes {
		return nil
	}
	stored, err := sourceOf(ctx, x.objects, old.Path, old.Row)
	if err != nil {
		return err
	}
	head, err := stored.readAt(ctx, 0, wire.MaxChunkBytes)
	// If the new file begins differently, it has another first chunk, and the client would not ask for this entry.
	if err != nil || !bytes.HasPrefix(head, sample) {
		return err
	}
	_, chunk, _ := wire.SplitChunks(head, false)
	e := &entry{path: path}
	copy(e.id[:], old.Row.SHA256())
	e.name = x.nameOf(wire.NewChunkHasher().Sum(chunk), e.id.String())
	// An existing entry stays as it is.
	if known, err := x.find(ctx, e.name); err != nil || len(known) > 0 {
		return err
	}
	return x.save(ctx, e)
}

// noted returns the base of an entry if it is still where Note has found it, and the caller may read it.
func noted(ctx context.Context, repo commit.Repo, e *entry) (commit.File, error) {
	if e.path == "" {
		return commit.File{}, nil
	}
	f, err := repo.Stat(ctx, e.path)
	if !e.id.Describes(f.Row) {
		return commit.File{}, err
	}
	return f, nil
}

// Base is an entry with its file.
type Base struct {
	*entry
	file commit.File
}

// locate returns up to maxTwins entries whose files are pending, or in the current release and readable. It deletes
// the entries of other files, or each checkpoint would add to the work of the next.
func (x Index) locate(ctx context.Context, repo commit.Repo, entries []*entry) ([]Base, error) {
	bases := make([]Base, min(len(entries), maxLocated))
	wanted := map[pending.OID]commit.File{}
	for i, e := range entries[:len(bases)] {
		// Try the noted path, and then the pending objects. The files that remain are searched in the current release
		// by their hashes, all in one pass.
		f, err := noted(ctx, repo, e)
		// An entry without an id only marks a session (see EndIfOverQuota), and has no file.
		if f.Row == nil && err == nil && e.id != (pending.OID{}) {
			var row *messages.FileRow
			row, err = x.objects.Find(ctx, e.id)
			if f = commit.Pushed(x.objects, e.id, row); row == nil {
				wanted[e.id] = commit.File{}
			}
		}
		if err != nil {
			return nil, err
		}
		bases[i] = Base{e, f}
	}
	if err := repo.SearchCurrent(ctx, wanted, 0); err != nil {
		return nil, err
	}
	for i, b := range bases {
		if b.file.Row == nil {
			bases[i].file = wanted[b.id]
		}
		if bases[i].file.Row == nil {
			_ = x.set(ctx, b.name, nil) // or else it expires
		}
	}
	bases = slices.DeleteFunc(bases, func(b Base) bool { return b.file.Row == nil })
	return bases[:min(len(bases), maxTwins)], nil
}
