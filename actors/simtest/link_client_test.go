package simtest

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// edit is a client's change of one path. The checkers order edits by what their clients knew, not by stamps.
type edit struct {
	site     *site
	path     string
	label    string // the content type of its file, by which it is recognized
	body     []byte // nil: a deletion
	replaced *edit  // the file on which it was conditional, or nil
	knew     map[*edit]bool
	ackedAt  time.Duration       // 0: not acknowledged, or forgotten in a restore
	refused  bool                // it has certainly not happened
	stamp    *messages.LinkStamp // with which its file was first seen
}

func (e *edit) String() string {
	if e == nil {
		return "no file"
	}
	what := "write"
	if e.body == nil {
		what = "deletion"
	}
	return fmt.Sprintf("the %s of %s in %s (%s, %d bytes, acknowledged at %v)", what, e.path, e.site.name, e.label,
		len(e.body), e.ackedAt)
}

// newEdit records an edit. It knows the file that it replaces, and what its site has acknowledged for the path.
func (s *site) newEdit(path string, body []byte, replaced *edit) *edit {
	w := s.both
	e := &edit{
		site: s, path: path, label: fmt.Sprint("edit/", len(w.edits)), body: body, replaced: replaced,
		knew: map[*edit]bool{},
	}
	for _, old := range w.edits {
		if old == replaced || (old.path == path && old.site == s && old.ackedAt != 0) {
			e.knew[old] = true
			maps.Copy(e.knew, old.knew)
		}
	}
	w.edits = append(w.edits, e)
	return e
}

// editOf returns the edit that made a file, or nil if row is nil.
func (w *twoSites) editOf(path string, row *messages.FileRow) *edit {
	if row == nil {
		return nil
	}
	for _, e := range w.edits {
		if e.path == path && e.label == row.ContentType && crcOf(e.body) == row.Crc32C && !e.refused {
			return e
		}
	}
	w.a.violate("no client has written this file at %s: %v", path, row)
	return nil
}

// linkClientTimeout bounds a write in a site with no local faults, whatever happens to the line or the other site.
const linkClientTimeout = time.Second

// editor changes a path whose file is old, or nil. It returns its edits and their outcome.
type editor func(n *siteNode, path string, old *edit, row *messages.FileRow) ([]*edit, error)

// change reads a path, edits it and records the outcome.
func (n *siteNode) change(path string, do editor) error {
	s, began := n.site, n.site.world.Elapsed()
	found, err := n.edge.Stat(n.ctx, clientTenant, path, false)
	if err != nil && model.CodeOf(err) != model.CodeNotFound {
		return err
	}
	edits, err := do(n, path, s.both.editOf(path, found.GetRow()), found.GetRow())
	refused := messages.FromError(err).GetDetails()[model.DetailReason] == "link_switching"
	switch model.CodeOf(err) {
	case model.CodeConflict, model.CodePreconditionFailed, model.CodeNotFound, model.CodeQuotaExceeded:
		refused = true
	}
	for _, e := range edits {
		if e.refused = refused; err == nil {
			e.ackedAt, s.due[e] = s.world.Elapsed(), "it acknowledged that"
			s.count("edit acknowledged")
		}
	}
	if took := s.world.Elapsed() - began; !s.troubled && !refused && (err != nil || took > linkClientTimeout) {
		s.violate("a client of the healthy site %s waited %v for %s: %v", s.name, took, path, err)
	}
	return err
}

func unchanged(row *messages.FileRow) *messages.Conditions {
	if row == nil {
		return &messages.Conditions{MustNotExist: true}
	}
	return &messages.Conditions{Versions: []uint64{row.Version}}
}

func (n *siteNode) store(e *edit, tier uint32, cond *messages.Conditions) ([]*edit, error) {
	replies, err := n.edge.PutGroup(n.ctx, []*messages.Put{{Body: slices.Clone(e.body), File: &messages.FileAttributes{
		Tenant: clientTenant, Path: e.path, ContentType: e.label, TierAsked: tier,
		SizeBytes: uint64(len(e.body)), Crc32C: crcOf(e.body), Conditions: cond,
	}}})
	if err == nil && replies[0].Error != nil {
		err = replies[0].Error.Err("put")
	}
	return []*edit{e}, err
}

func writing(size int) editor {
	return func(n *siteNode, path string, old *edit, row *messages.FileRow) ([]*edit, error) {
		body := make([]byte, size)
		randomReader{n.site.random}.Read(body)
		n.site.both.encoding.mark(body)
		return n.store(n.site.newEdit(path, selfChecked(body), old), 1, unchanged(row))
	}
}

// retiering moves a file between tiers 1 and 2 with the write that edge.Retier makes. That itself reads the real clock.
func retiering(n *siteNode, path string, old *edit, row *messages.FileRow) ([]*edit, error) {
	if old == nil {
		return nil, nil
	}
	cond := unchanged(row)
	cond.SameContent = true
	return n.store(n.site.newEdit(path, old.body, old), 3-row.Tier, cond)
}

func deleting(n *siteNode, path string, old *edit, row *messages.FileRow) ([]*edit, error) {
	if old == nil {
		return nil, nil
	}
	e := n.site.newEdit(path, nil, old)
	_, err := n.edge.Delete(n.ctx, clientTenant, path, unchanged(row))
	return []*edit{e}, err
}

// moving renames a file to an unused path. A move has no condition, so nobody may replace the file meanwhile.
func moving(to string) editor {
	return func(n *siteNode, path string, old *edit, _ *messages.FileRow) ([]*edit, error) {
		if old == nil {
			return nil, nil
		}
		edits := []*edit{n.site.newEdit(linkedDir+to, old.body, nil), n.site.newEdit(path, nil, old)}
		edits[0].label = old.label
		_, err := n.edge.Move(n.ctx, clientTenant, path, linkedDir+to, false)
		return edits, err
	}
}

// change edits a file of the linked directory, which must succeed, and returns the last edit.
func (s *site) change(name string, do editor) *edit {
	s.both.t.Helper()
	s.must(func(n *siteNode) error { return n.change(linkedDir+name, do) })
	return s.both.edits[len(s.both.edits)-1]
}

// changeAny makes a random edit: of a few paths that all clients write, or of files that are written once.
func (n *siteNode) changeAny() error {
	w, random := n.site.both, n.site.world.Rand()
	fresh := func() string {
		w.paths = append(w.paths, fmt.Sprint("once/", len(w.paths)))
		return w.paths[len(w.paths)-1]
	}
	recent := func() string { return w.paths[max(0, len(w.paths)-1-random.IntN(6))] }
	sizes := [...]int{
		0, smallBytes, smallBytes, smallBytes, smallBytes, smallBytes, pieceBytes, largeBytes, largeBytes, hugeBytes,
	}
	name, do := fmt.Sprint("shared/", random.IntN(5)), writing(sizes[random.IntN(len(sizes))])
	switch draw := random.IntN(12); {
	case draw < 2 || len(w.paths) == 0:
		name = fresh()
	case draw < 4:
		name, do = recent(), moving(fresh())
	case draw == 4:
		name, do = recent(), deleting
	case draw == 5:
		do = deleting
	case draw == 6:
		do = retiering
	}
	return n.change(linkedDir+name, do)
}

// selfChecked ends a body with the CRC of its other bytes, as Zarr does. All such bodies have the same CRC.
func selfChecked(body []byte) []byte {
	if end := len(body) - 4; end > 4 {
		binary.LittleEndian.PutUint32(body[end:], crcOf(body[:end]))
	}
	return body
}
