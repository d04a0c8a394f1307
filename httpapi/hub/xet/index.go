package xet

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/hub/commit"
	"tiercel/httpapi/hub/pending"
	"tiercel/httpapi/hub/xet/wire"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

const (
	// minListedBytes is the size below which a file costs less to send again than to look up.
	minListedBytes = 1 << 20
	entryLifetime  = 7 * 24 * time.Hour
	// maxTwins limits the files with one first chunk that a response describes. They are chosen among
	// maxLocated entries, which include those of earlier pushes.
	maxTwins, maxLocated = 64, 256
	// NoteBytes is the memory that Index.Note needs.
	NoteBytes = 2 * wire.MaxChunkBytes

	metaSHA256  = model.MetaHidden + "base"
	metaPath    = model.MetaHidden + "path"
	metaContent = model.MetaHidden + "content"
	metaUnknown = model.MetaHidden + "unhashed-bytes"
)

// Index finds the files that a principal need not send to a repository again, by their first chunk. It is a cache: a
// missing entry costs only a transfer. Clients state chunk hashes that nobody verifies, so principals share no entries.
type Index struct {
	objects pending.Objects // of the principal
	area    pending.Objects // all repositories of a kind share one, because areas are limited
	owner   string          // begins the names of the entries
}

// IndexOf returns the index of the principal and the repository to which objects belong.
func IndexOf(objects pending.Objects) Index {
	x := Index{objects: objects, area: objects, owner: fmt.Sprintf("%.16x", sha256.Sum256([]byte(objects.Area)))}
	kind, _, _ := strings.Cut(objects.Area[1:], "/")
	x.area.Area = model.PrivateStaging("/"+kind+"/", 0)
	return x
}

// prefixOf begins the names of the entries of all files with a first chunk, such as checkpoints with a long header.
func (x Index) prefixOf(firstChunk wire.Hash) string {
	return fmt.Sprintf("%s%.12x", x.owner, sha256.Sum256([]byte(firstChunk.String())))
}

// nameOf returns the name of an entry. key is the SHA-256 of its file, or else the content id.
func (x Index) nameOf(firstChunk wire.Hash, key string) string {
	return fmt.Sprintf("%s%.12x", x.prefixOf(firstChunk), sha256.Sum256([]byte(key)))
}

// entry describes a file, its base. It is stored as a file whose content is the chunk list, or empty.
type entry struct {
	name   string
	listed bool        // it has the chunk list
	id     pending.OID // zero: unknown
	// Where Note has found the base: its relative path, and its releases.ContentID. If they are set, only the server
	// has computed the other fields.
	path, content string
	unhashedBytes int64 // the size of a base whose row has no SHA-256; otherwise 0
}

func (x Index) parse(f *messages.ListedFile) *entry {
	meta := f.Row.Meta
	e := &entry{
		name: strings.TrimPrefix(f.Path, x.area.Area), listed: f.Row.SizeBytes > 0,
		path: meta[metaPath], content: meta[metaContent],
	}
	// Both stay zero if they are missing.
	e.id, _ = pending.ParseOID(meta[metaSHA256])
	e.unhashedBytes, _ = strconv.ParseInt(meta[metaUnknown], 10, 64)
	return e
}

// save stores an entry with a chunk list, which may be empty.
func (x Index) save(ctx context.Context, e *entry, list io.Reader) error {
	meta := map[string]string{metaSHA256: e.id.String()}
	if e.path != "" {
		meta[metaPath], meta[metaContent], meta[metaUnknown] = e.path, e.content, strconv.FormatInt(e.unhashedBytes, 10)
	}
	return x.area.PutFile(ctx, e.name, &model.PutRequest{Size: -1, Body: list, Meta: meta})
}

// find returns one page of the entries whose names begin with prefix.
func (x Index) find(ctx context.Context, prefix string) (found []*entry, _ error) {
	page, err := list(ctx, x.area, x.area.Area+prefix, "")
	for _, f := range page.GetFiles() {
		found = append(found, x.parse(f))
	}
	return found, err
}

// Note adds the file that the current release has at a relative path, because the client is about to push a file there
// that begins with sample. It reads only the first chunk, and reports whether it has stored an entry.
func (x Index) Note(ctx context.Context, path string, old commit.File, sample []byte) (bool, error) {
	if old.Row.GetSizeBytes() < minListedBytes {
		return false, nil
	}
	stored, err := sourceOf(ctx, x.objects, old.Path, old.Row)
	if err != nil {
		return false, err
	}
	head, err := stored.readAt(ctx, 0, wire.MaxChunkBytes)
	if err != nil || !bytes.HasPrefix(head, sample) {
		return false, err
	}
	_, chunk, _ := wire.SplitChunks(head, false)
	e := &entry{path: path, content: releases.ContentID(old.Row)}
	key := e.content
	if copy(e.id[:], old.Row.Digests.GetSha256()) > 0 {
		key = e.id.String()
	} else {
		e.unhashedBytes = stored.size()
	}
	e.name = x.nameOf(wire.NewChunkHasher().Sum(chunk), key)
	if known, err := x.find(ctx, e.name); err != nil || len(known) > 0 {
		return false, err
	}
	return true, x.save(ctx, e, bytes.NewReader(nil))
}

// noted returns the base of an entry if it is still where Note has found it, and the caller may read it.
func noted(ctx context.Context, repo commit.Repo, e *entry) (commit.File, error) {
	if e.path == "" {
		return commit.File{}, nil
	}
	f, err := repo.Stat(ctx, e.path)
	if f.Row == nil || releases.ContentID(f.Row) != e.content {
		return commit.File{}, err
	}
	return f, nil
}

// base is an entry with its file.
type base struct {
	*entry
	file commit.File
}

// locate returns up to maxTwins entries whose files are pending, or in the current release and readable. It deletes
// the entries of other files, or each checkpoint would add to the work of the next.
func (x Index) locate(ctx context.Context, repo commit.Repo, entries []*entry) ([]base, error) {
	bases, wanted := make([]base, min(len(entries), maxLocated)), map[pending.OID]commit.File{}
	for i := range bases {
		e := entries[i]
		f, err := noted(ctx, repo, e)
		if f.Row == nil && err == nil && e.id != (pending.OID{}) {
			f.Path = x.objects.Path(e.id)
			if f.Row, err = x.objects.Find(ctx, e.id); f.Row == nil {
				wanted[e.id] = commit.File{}
			}
		}
		if err != nil {
			return nil, err
		}
		bases[i] = base{e, f}
	}
	if err := repo.SearchCurrent(ctx, wanted, 0); err != nil {
		return nil, err
	}
	for i, b := range bases {
		if b.file.Row == nil {
			bases[i].file = wanted[b.id]
		}
		if bases[i].file.Row == nil {
			_, _ = x.area.Gateway.Delete(ctx, x.area.Tenant, x.area.Area+b.name, nil) // or else it is pruned
		}
	}
	bases = slices.DeleteFunc(bases, func(b base) bool { return b.file.Row == nil })
	// A file that has got its SHA-256 from a push has two entries. One with a list saves a scan.
	listed := map[pending.OID]bool{}
	for _, b := range bases {
		listed[b.id] = listed[b.id] || b.listed
	}
	bases = slices.DeleteFunc(bases, func(b base) bool { return !b.listed && listed[b.id] })
	return bases[:min(len(bases), maxTwins)], nil
}

// Prune deletes old entries, more than a request has added. It looks at one page of the principal's entries, and at one
// of all entries, because other principals may never push again.
func (x Index) Prune(ctx context.Context, added int) error {
	return cmp.Or(x.prune(ctx, x.area.Area+x.owner, 2*added), x.prune(ctx, x.area.Area, 16+added))
}

func (x Index) prune(ctx context.Context, prefix string, left int) error {
	page, err := list(ctx, x.area, prefix, "")
	if page.GetNext() != "" {
		page, err = list(ctx, x.area, prefix, fmt.Sprintf("%s%x", prefix, sha256.Sum256([]byte(rand.Text()))))
	}
	for _, f := range page.GetFiles() {
		if err == nil && left > 0 && time.Since(time.UnixMilli(f.Row.ModifiedUnixMs)) > entryLifetime {
			_, err = x.area.Gateway.Delete(ctx, x.area.Tenant, f.Path, nil)
			left--
		}
	}
	return err
}
