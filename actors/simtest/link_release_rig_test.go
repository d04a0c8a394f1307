package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// modelDir is linked, and changes only by releases.
const modelDir = "/models/llm/"

func (n *siteNode) releases() releases.Service {
	return releases.Service{Store: n.edge, Tenant: clientTenant, Env: n.coroutines}
}

// contentOf describes files in the order of their paths, which are taken relative to dir.
func contentOf(dir string, files []*messages.ListedFile) (content string) {
	for _, f := range files {
		content += fmt.Sprintf("%s=%08x ", strings.TrimPrefix(f.Path, dir), f.Row.Crc32C)
	}
	return content
}

// publish stages and publishes a release. One of its files never changes, and one has a unique name.
func (n *siteNode) publish(name string, shardBytes int) error {
	w := n.site.both
	w.stagings++
	staging := fmt.Sprint("/staged/", w.stagings, "/")
	var puts []*messages.Put
	var files []*messages.ListedFile
	for i, path := range []string{"config", "index", fmt.Sprint("only-", w.stagings), "shard"} {
		body := make([]byte, [...]int{largeBytes, smallBytes, smallBytes, shardBytes}[i])
		if i > 0 {
			randomReader{n.site.random}.Read(body)
			w.encoding.mark(body)
		}
		puts = append(puts, &messages.Put{Body: body, File: &messages.FileAttributes{
			Tenant: clientTenant, Path: staging + path, TierAsked: 1, SizeBytes: uint64(len(body)), Crc32C: crcOf(body),
		}})
		files = append(files, &messages.ListedFile{Path: path, Row: &messages.FileRow{Crc32C: crcOf(body)}})
	}
	replies, err := n.edge.PutGroup(n.ctx, puts[1:])
	if err != nil || slices.ContainsFunc(replies, func(r *messages.PutReply) bool { return r.Error != nil }) {
		return cmp.Or(err, errors.New("a file was not staged"))
	}
	if _, err := n.edge.Stat(n.ctx, clientTenant, modelDir+"config", false); err == nil {
		puts[0].Body, puts[0].Shares = nil, &messages.SharedContent{Path: modelDir + "config"}
		puts[0].File.Tier = 1
	}
	if puts[0].Shares == nil && w.encoding.on { // only the edge encodes
		_, err = n.edge.PutGroup(n.ctx, puts[:1])
	} else {
		puts[0].Header = &messages.Header{BudgetMs: 5000}
		_, err = n.Ask(n.ctx, n.Local(gatewayPath), puts[0])
	}
	if err != nil {
		return err
	}
	w.published[contentOf("", files)] = name
	count := uint64(len(files))
	service := n.releases()
	service.IsAdmin = func() bool { return model.IsReleaseID(name) } // with a link, an import needs one
	_, err = service.Publish(n.ctx,
		releases.Publication{Directory: modelDir, Name: name, From: staging, ExpectFiles: &count})
	if err == nil {
		n.site.count("release published")
	}
	return err
}

func (s *site) publish(name string, shardBytes int) {
	s.both.t.Helper()
	s.must(func(n *siteNode) error { return n.publish(name, shardBytes) })
}

// keepPublishing publishes, activates, marks and deletes releases until the faults end. Names repeat. It deletes no
// release that is current here.
func (s *site) keepPublishing() {
	if s.faultsEnded {
		return
	}
	s.world.At(s.duration(0, 1500*time.Millisecond), s.keepPublishing)
	random := s.world.Rand()
	name := fmt.Sprint("r", random.IntN(8))
	s.start(func(n *siteNode) {
		switch r, err := n.releases().Get(n.ctx, modelDir, name); {
		case err != nil:
			_ = n.publish(name, [...]int{smallBytes, largeBytes, hugeBytes}[random.IntN(3)])
		case r.Order%2 == 0 && random.IntN(2) == 0:
			_, _ = n.releases().Activate(n.ctx, modelDir, name, nil)
		case random.IntN(4) == 0:
			_, _ = n.releases().SetKeep(n.ctx, modelDir, name, !r.Keep)
			_, _ = n.releases().Tag(n.ctx, modelDir, name, "best", true)
		case r.Order%2 == 1 && !r.Current: // never activated again
			_ = n.releases().Delete(n.ctx, modelDir, name)
		}
	})
}

// checkReleases checks that each named release is complete, and that the plain directory is the current release. It
// reads a host's catalog, so it sees the state between two log entries.
func (s *site) checkReleases(h *host) {
	if h.catalog == nil || !s.both.params.releases {
		return
	}
	list := func(dir string) []*messages.ListedFile {
		files, _, _ := h.catalog.List(clientTenant, dir, "", "", model.MaxListLimit)
		return files
	}
	current := h.latest()
	plain := contentOf(modelDir, list(modelDir))
	if plain != "" && s.both.published[plain] == "" && !s.both.mayMix() {
		s.violate("a mix of releases: the directory in %s has %s", s.name, plain)
	}
	if plain != "" && current == "" && !s.both.mayMix() {
		s.violate("no release is current in %s", s.name)
	}
	for _, r := range h.catalog.Releases(clientTenant, modelDir) {
		dir := release.FilesDir(modelDir, r.Key)
		switch content := contentOf(dir, list(dir)); {
		case s.both.published[content] != r.Name:
			s.violate("an incomplete release: %s in %s has %s", r.Name, s.name, content)
		case r.Name == current && content != plain && !s.both.sendsPlainFiles():
			s.violate("the directory in %s has %s, and its current release %s", s.name, plain, content)
		}
	}
}

// mayMix reports whether a current release may have been deleted, which makes its files plain ones. Clients delete none
// knowingly, but two sites that both take writes may disagree about which one is current.
func (w *twoSites) mayMix() bool {
	return w.params.faulty && (w.params.twoWay || w.restoredAt != 0 || w.a.fired["promotion during a cut"] > 0)
}

// sendsPlainFiles reports whether a site has lost its current release, which is the only reason for a requested walk
// here. The files of that release may then reach the other site before the news of its deletion.
func (w *twoSites) sendsPlainFiles() bool {
	return w.mayMix() && slices.ContainsFunc(slices.Concat(w.a.holders(), w.b.holders()), func(h *host) bool {
		page, _ := h.catalog.ReadLink(&messages.LinkRef{Name: linkName}, nil, 0)
		return page.GetLink().GetTerms().GetSettings().GetCompares() > 0
	})
}

// releaseState describes the site's releases and its plain directory. It reads all their bytes, and requires that no
// files are left of other releases.
func (s *site) releaseState() (state []string) {
	s.both.t.Helper()
	s.must(func(n *siteNode) error {
		all, err := n.releases().List(n.ctx, modelDir)
		if err != nil {
			return err
		}
		if kept, _ := n.list(conflictsOf(modelDir)); len(kept) > 0 && !s.both.mayMix() {
			s.violate("%s keeps %s as a conflict", s.name, kept[0].Path)
		}
		plain, err := n.list(modelDir)
		state = []string{contentOf(modelDir, plain)}
		for _, r := range all {
			state = append(state, fmt.Sprint(r.Name, " ", r.Id, " current:", r.Current, " keep:", r.Keep, r.Tags))
			page, _ := n.releases().ListFiles(n.ctx, r, &messages.List{})
			for _, f := range page.GetFiles() {
				n.checkBytes(releases.StoredPath(r, f.Path))
			}
		}
		for _, f := range plain {
			n.checkBytes(f.Path)
		}
		return err
	})
	s.both.until("the leases have ended, and only the files of releases are left in "+s.name, func() bool {
		return s.master() != nil && len(s.releaseFiles()) == 4*(len(state)-1)
	})
	slices.Sort(state[1:])
	return state
}

func (s *site) releaseFiles() []*messages.ListedFile {
	files, _, _ := s.master().catalog.List(clientTenant, release.Store(modelDir)+release.KindFile+"/", "", "",
		model.MaxListLimit)
	return files
}

func (n *siteNode) checkBytes(path string) {
	t := n.site.both.t
	found, err := n.edge.Stat(n.ctx, clientTenant, path, true)
	require.NoError(t, err)
	body := make([]byte, found.Row.SizeBytes)
	content, err := n.edge.Content(n.ctx, clientTenant, path, found.Row, 0, found.Row.SizeBytes)
	require.NoError(t, err)
	defer content.Close()
	if _, err := io.ReadFull(content, body); err != nil || crcOf(body) != found.Row.Crc32C {
		n.site.violate("%s in %s has other bytes: %v", path, n.site.name, err)
	}
}

// latest returns the name of the site's current release, or "".
func (s *site) latest() string { return s.master().latest() }

func (h *host) latest() string {
	for _, r := range h.catalog.Releases(clientTenant, modelDir) {
		if r.Current {
			return r.Name
		}
	}
	return ""
}
