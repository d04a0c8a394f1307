package simtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// steppedFiles have so much metadata that publishing or activating them takes many log entries.
const steppedFiles = 300

// steppedContent returns the names and content types of the files of a release. "a" and "b" share half of their names.
func steppedContent(name string) (files []string) {
	for i := range steppedFiles {
		files = append(files, fmt.Sprintf("%04d %s", i+int(name[0]-'a')*steppedFiles/2, name))
	}
	return files
}

// listStepped lists a release, or the plain directory if r is nil, in the form of steppedContent.
func (c releaseClient) listStepped(r *messages.Release) (files []string, err error) {
	for after, more := "", true; more && err == nil; more = after != "" {
		var page *messages.ListReply
		req := &messages.List{Header: &messages.Header{CheckedOnly: true}, Tenant: clientTenant, Prefix: c.dir,
			After: after}
		if r == nil {
			page, err = c.n.edge.List(c.n.ctx, req)
		} else {
			page, err = c.service.ListFiles(c.n.ctx, r, req)
		}
		for _, f := range page.GetFiles() {
			files = append(files, strings.TrimPrefix(f.Path, c.dir)+" "+f.Row.ContentType)
		}
		after = page.GetNext()
	}
	return files, err
}

// checkStepped compares the current release, or else the plain directory, with what was published.
func (c releaseClient) checkStepped(plain bool) error {
	r, err := c.service.Get(c.n.ctx, c.dir, model.LatestRelease)
	if err != nil {
		return err
	}
	name := r.Name
	if plain {
		r = nil
	}
	files, err := c.listStepped(r)
	if err == nil && !slices.Equal(files, steppedContent(name)) {
		c.a.violate("release %s is current, but has other files (%d; plain directory: %v)", name, len(files), plain)
	}
	return err
}

// newSteppedSeed returns three voters without clients.
func newSteppedSeed(t *testing.T, seed uint64) *releaseSeed {
	w := &releaseSeed{dir: "/models/llm/", spaceSeed: &spaceSeed{spaceWorld: newSpaceWorld(t, spaceParams{
		seed: seed, nodes: 3, disk: largeDisk, dirs: []*directory{{prefix: "/models/"}}, backupKeep: time.Minute,
		storedIndex: usesStoredIndex(seed),
	})}}
	w.model.files, w.a.troubled = nil, true
	w.run(5 * time.Second) // all nodes become voters
	return w
}

func playSteppedReleases(t *testing.T, seed uint64) map[string]int {
	w := newSteppedSeed(t, seed)
	w.playSteps()
	return w.a.fired
}

// playSteps publishes and activates large releases, and crashes nodes between the steps.
func (w *releaseSeed) playSteps() {
	meta := map[string]string{"k": strings.Repeat("v", 4000)}
	for _, file := range slices.Concat(steppedContent("a"), steppedContent("b")) {
		path, name, _ := strings.Cut(file, " ")
		w.insist(func(c releaseClient) error {
			_, err := c.n.putBytes(model.PutRequest{Path: "/models/" + name + "/" + path, ContentType: name,
				Meta: meta}, nil)
			return err
		})
	}
	w.repeat(time.Second, func(then func(error)) {
		w.call(w.as(func(c releaseClient) error { return c.checkStepped(false) }), then)
	})
	for i, name := range []string{"a", "b", "a"} {
		m := &messages.ChangeRelease{
			Tenant: clientTenant, Action: messages.ChangeRelease_ACTIVATE, Directory: w.dir, Name: name,
		}
		if i < 2 {
			m.Action, m.From = messages.ChangeRelease_PUBLISH, "/models/"+name+"/"
		}
		w.interrupt(m)
		repeats := w.world.Rand().IntN(2) == 0 // or else the master finishes it
		w.insist(func(c releaseClient) (err error) {
			if repeats && m.From != "" {
				_, err = c.service.Publish(c.n.ctx, releases.Publication{Directory: w.dir, Name: name, From: m.From})
			} else if repeats {
				_, err = c.service.Activate(c.n.ctx, w.dir, name, nil)
			}
			if r, getErr := c.service.Get(c.n.ctx, w.dir, model.LatestRelease); r.GetName() != name {
				return cmp.Or(err, getErr, fmt.Errorf("%s is not current", name))
			}
			return cmp.Or(err, c.checkStepped(true))
		})
	}
	w.stopped = true
	w.until("all requests have ended", func() bool { return len(w.calls) == 0 && w.a.serving() })
	assert.Empty(w.t, w.a.newestCatalog().Verify())
	w.a.checkAgreement()
	w.run(time.Second) // reports the violations of the last check
}

// interrupt makes some steps of a change. Then the master, or every node, loses power.
func (w *releaseSeed) interrupt(m *messages.ChangeRelease) {
	for step := range 1 + w.world.Rand().IntN(150) {
		w.insist(func(c releaseClient) error {
			res, err := c.n.edge.ChangeRelease(c.n.ctx, release.Continued(m, m.Continues))
			if err == nil {
				m.Continues = res.Unfinished
			}
			return err
		})
		if m.Continues == "" {
			require.NotZero(w.t, step, "the change took one entry")
			return
		}
	}
	w.a.count("interrupted")
	if w.world.Rand().IntN(2) == 0 {
		w.a.crashAll(true)
	} else {
		w.a.crash(w.a.masterOrAny(), true)
	}
}

func TestSteppedReleaseSeeds(t *testing.T) {
	if sum := playSeeds(t, playSteppedReleases); sum.wholeList {
		assert.NotZero(t, sum.fired["interrupted"])
	}
}
