package hubimport

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/transfer"
	"tiercel/httpapi/api"
	"tiercel/internal/data/upstream"
)

// Options apply to all snapshots of an import.
type Options struct {
	Include, Exclude []string
	Jobs             int
	Progress         transfer.Progress
}

// Result describes an imported snapshot.
type Result struct {
	Release   api.Release `json:"release"`
	Existed   bool        `json:"existed"`
	SentBytes int64       `json:"sent_bytes"`
	// CommitFiles is the number of files that the commit has upstream; 0: unknown.
	CommitFiles int `json:"commit_files"`
}

// ErrEmpty means that a snapshot has no files, or none that the patterns select.
var ErrEmpty = errors.New("the snapshot has no matching files")

// importer is the state of one Import.
type importer struct {
	Snapshot
	Options
	c             *tiercel.Client
	dir, area     string
	releases      []api.Release // newest first
	same, current api.Release   // of the commit, and of main; zero: none
	sent          atomic.Int64
}

// Import publishes a snapshot. After a failure, the same call continues where it stopped.
func Import(ctx context.Context, c *tiercel.Client, s Snapshot, o Options) (Result, error) {
	s.files = selected(s.files, o.Include, o.Exclude)
	if s.err != nil || len(s.files) == 0 {
		return Result{}, cmp.Or(s.err, ErrEmpty)
	}
	slices.SortFunc(s.files, func(a, b upstream.File) int { return strings.Compare(a.Path, b.Path) })
	m := &importer{Snapshot: s, Options: o, c: c, dir: s.Repo.Directory()}
	anyFile := []string{m.dir + s.files[0].Path} // inspect may clear the list
	// A release from an earlier publish can be visible before the standby has it. confirm waits until it is as durable
	// as an acknowledged write. Any path in the release serves for that.
	confirm := func(r api.Release) error {
		_, err := c.InRelease(r.ID).ConfirmMany(ctx, anyFile)
		return err
	}
	if err := m.inspect(ctx); err != nil {
		return Result{}, err
	}
	// The hub shows the id of a local release as its commit, whereas an imported release has the commit as its name.
	if i := slices.IndexFunc(m.releases, func(r api.Release) bool { return r.ID == s.Commit }); i >= 0 {
		own := m.releases[i] // the snapshot came from this cluster
		return Result{Release: own, Existed: true, CommitFiles: s.total}, confirm(own)
	}
	res := Result{Release: m.same, Existed: m.same.ID != "", CommitFiles: s.total}
	var err error
	if !res.Existed {
		if err := m.stage(ctx); err != nil {
			return res, err
		}
		if res.Release, err = m.publish(ctx); err != nil {
			return res, err
		}
	}
	res.SentBytes = m.sent.Load()
	res.Release, err = m.setRefs(ctx, res.Release)
	if err == nil && res.Existed {
		err = confirm(res.Release)
	}
	return res, err
}

// readReleases reads the releases of the directory. It fails if there are plain files but no current release,
// unless the import only adds an inactive release to others. That saves the transfer; the cluster checks again.
func (m *importer) readReleases(ctx context.Context) error {
	list, err := m.c.Releases(ctx, m.dir)
	if err != nil {
		return err
	}
	m.releases = list.Releases
	m.current = api.Release{}
	for _, r := range m.releases {
		if r.Current {
			m.current = r
		}
	}
	// Holds reports whether the directory has any file. Without a current release, no release has a copy of those
	// files, so an activation would delete them permanently.
	if m.current.ID == "" && (len(m.releases) == 0 || m.becomesMain()) {
		if holds, err := m.c.Holds(ctx, strings.TrimSuffix(m.dir, "/")); err != nil {
			return err
		} else if holds {
			return fmt.Errorf("the import would replace the files in %s; delete them, "+
				"or keep them with 'tiercel release publish %[1]s NAME'", m.dir)
		}
	}
	return nil
}

// inspect finds the commit's release, and fails if that lacks a file. A commit keeps the files of its first import.
func (m *importer) inspect(ctx context.Context) error {
	if err := m.readReleases(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(m.releases, func(r api.Release) bool { return r.Name == m.Commit })
	if i < 0 {
		return nil
	}
	m.same = m.releases[i]
	has := map[string]bool{}
	for e, err := range m.c.InRelease(m.same.ID).List(ctx, m.dir, "") {
		if err != nil {
			return err
		}
		has[e.File.Path] = true
	}
	// Only the files that the existing release lacks remain.
	m.files = slices.DeleteFunc(m.files, func(f upstream.File) bool { return has[m.dir+f.Path] })
	if len(m.files) > 0 {
		return fmt.Errorf("the commit was imported without %d of these files, such as %s, and cannot change; "+
			"import another commit, or into another tenant", len(m.files), m.files[0].Path)
	}
	return nil
}

// publish creates the release, if the staged files are exactly those that this process has verified.
func (m *importer) publish(ctx context.Context) (api.Release, error) {
	digest := ""
	wanted := map[string]bool{}
	for _, f := range m.files {
		sum, _ := hex.DecodeString(f.Sum) // stageFile has set it to the SHA-256
		digest = model.AddToDigest(digest, f.Path, uint64(f.Size), sum)
		wanted[m.area+f.Path] = true
	}
	for e, err := range m.c.List(ctx, m.area, "") {
		if err == nil && !wanted[e.File.Path] { // an earlier attempt has had other patterns
			err = m.c.DeleteIf(ctx, e.File.Path, e.File.ETag)
		}
		if err != nil {
			return api.Release{}, err
		}
	}
	if err := m.readReleases(ctx); err != nil { // the transfer may have taken hours
		return api.Release{}, err
	}
	tags := m.missingTags(m.same)
	req := api.PublishRequest{
		Directory: m.dir, Name: m.Commit, From: m.area, ExpectDigest: digest,
		Tags: tags, Move: m.moves(tags...),
		// The commit can be current already if a concurrent import has published it during the transfer.
		Inactive: m.current.Name != m.Commit && !m.becomesMain(), Message: "Imported from " + m.origin,
	}
	// The publish fails if another release has become current since readReleases. An empty id requires that none is.
	if !req.Inactive {
		req.IfCurrent = &m.current.ID
	}
	if len(m.files) < m.total {
		req.Message += fmt.Sprintf(" (%d of %d files)", len(m.files), m.total)
	}
	return m.c.Publish(ctx, req)
}

// becomesMain reports whether the import activates its release. The snapshot must be that of main. It replaces a
// current release only if that was imported, too, and the commit is new here. So it never displaces a local release,
// and a repeated import does not undo a rollback.
func (m *importer) becomesMain() bool {
	return slices.Contains(m.refs, mirroring.Main) &&
		(m.current.ID == "" || (m.same.ID == "" && model.IsReleaseID(m.current.Name)))
}

// missingTags returns the snapshot's revisions that become tags, and that a release lacks.
func (m *importer) missingTags(r api.Release) (tags []string) {
	for _, ref := range m.refs {
		ref = strings.TrimPrefix(ref, "refs/tags/")
		if mirroring.IsTag(ref, m.Commit) && !slices.Contains(r.Tags, ref) {
			tags = append(tags, ref)
		}
	}
	return tags
}

// moves reports whether the import takes tags from other commits. It never takes one from a local release.
func (m *importer) moves(tags ...string) (move bool) {
	for _, r := range m.releases {
		if slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(r.Tags, tag) }) {
			// An imported release has its commit as its name, so this one is local.
			if !model.IsReleaseID(r.Name) {
				return false
			}
			move = true
		}
	}
	return move
}

// setRefs makes the snapshot's revisions mean a release that another import has published, and returns the updated
// release. It does nothing to one that this import has created.
func (m *importer) setRefs(ctx context.Context, r api.Release) (_ api.Release, err error) {
	for _, tag := range m.missingTags(r) {
		if err == nil {
			r, err = m.c.TagRelease(ctx, api.TagRequest{Directory: m.dir, Name: r.ID, Tag: tag, Move: m.moves(tag)})
		}
	}
	if err == nil && !r.Current && m.becomesMain() {
		return m.c.Activate(ctx, api.ActivateRequest{Directory: m.dir, Name: r.ID, IfCurrent: &m.current.ID})
	}
	return r, err
}
