package catalog_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func removeLink() *messages.Command {
	return changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Remove{Remove: true}})
}

// twoSites runs clients and a link's driver against two catalogs. Each content has its own size.
type twoSites struct {
	t      *testing.T
	rnd    *rand.Rand
	sites  [2]*rig
	scope  *messages.LinkScope
	now    int64
	skew   int64 // of the second site
	size   uint64
	owed   map[uint64]bool // contents that no client has replaced or deleted
	nested int             // commands between whose steps other events are running
	calm   bool
	paused map[string]bool // kinds and passes in which an activation has paused
}

func (w *twoSites) running(r *rig) *messages.ActivationRow {
	if a := catalog.ActivationOf(r.c, "default", llm+"n/"); a != nil {
		return a
	}
	return catalog.ActivationOf(r.c, "default", llm)
}

// apply applies a command, usually with a budget for a file or two.
func (w *twoSites) apply(r *rig, cmd *messages.Command) *messages.CommandResult {
	spent := table.BudgetBytes / 40
	if w.running(r) == nil && cmd.GetPutFile() == nil && w.rnd.IntN(4) > 0 {
		spent = table.BudgetBytes
	}
	catalog.Spend(r.c, spent-w.rnd.IntN(4000))
	w.now++
	if cmd.ProposedUnixMs = w.now; r == w.sites[1] {
		cmd.ProposedUnixMs += w.skew
	}
	r.index++
	res, err := r.c.Apply(r.index, proto.CloneOf(cmd))
	require.NoError(w.t, err)
	if a := w.running(r); a != nil {
		w.paused[fmt.Sprint(a.Kind, a.Pass)] = true
	}
	return res
}

// meanwhile lets other things happen between two commands.
func (w *twoSites) meanwhile() {
	if !w.calm && w.nested < 2 && w.rnd.IntN(3+6*w.nested) == 0 {
		w.nested++
		w.event()
		w.nested--
	}
}

// complete repeats a command while it is unfinished.
func (w *twoSites) complete(r *rig, cmd *messages.Command) *messages.CommandResult {
	for {
		res := w.apply(r, cmd)
		if res.Unfinished == "" {
			return res
		}
		if m := cmd.GetChangeRelease(); m != nil {
			m.Continues = res.Unfinished
		}
		w.meanwhile()
	}
}

func (w *twoSites) files(r *rig, dir string) map[string]uint64 {
	sizes := map[string]uint64{}
	files, _, _ := r.c.List("default", dir, "", "", model.MaxListLimit)
	for _, f := range files {
		sizes[f.Path[len(dir):]] = f.Row.SizeBytes
	}
	return sizes
}

func (w *twoSites) forgive(sizes map[string]uint64) {
	for _, size := range sizes {
		delete(w.owed, size)
	}
}

func (w *twoSites) event() {
	dir := llm + []string{"", "n/"}[w.rnd.IntN(2)]
	i := w.rnd.IntN(2)
	r, path, name := w.sites[i], fmt.Sprint(dir, w.rnd.IntN(6)), fmt.Sprint("r", w.rnd.IntN(3))
	switch old, n := r.sizeOf(path), w.rnd.IntN(29); {
	case n >= 27:
		w.commit(r, dir, name)
	case n >= 25:
		w.apply(r, tagRelease(dir, name, []string{"t", "t", "r0"}[w.rnd.IntN(3)], true))
	case n == 24:
		w.apply(r, untag(dir, "t"))
	case n < 6:
		w.size++
		if w.apply(r, r.put(path, w.size)).Code == "" {
			delete(w.owed, old)
			w.owed[w.size] = true
		}
	case n < 8:
		if w.apply(r, deleteFile(path, nil)).Code == "" {
			delete(w.owed, old)
		}
	case n < 9:
		cmd := changeVersion(messages.ChangeVersion_SET_META, path, 0)
		cmd.GetChangeVersion().MetaName, cmd.GetChangeVersion().MetaValue = model.MetaTags, fmt.Sprint("k=", w.now)
		w.apply(r, cmd)
	case n < 13:
		w.activate(r, dir, name)
	case n < 14:
		for _, f := range r.releaseFiles(dir, name).Files {
			delete(w.owed, f.Row.SizeBytes)
		}
		w.apply(r, changeRelease(messages.ChangeRelease_DELETE, dir, name))
	case n < 15:
		w.apply(r, r.expire(10*time.Second))
	case n < 16:
		r.c = catalog.New(r.ix)
		w.apply(r, masterStarted("n-1", uint64(w.now)))
		require.Empty(w.t, r.c.Verify())
	case w.scope == nil:
	case n < 17 && !w.scope.TwoWay:
		w.promote(i)
	case n < 18 && w.running(r).GetKind() == messages.ActivationRow_LINKED:
		require.Equal(w.t, "directory_busy", w.apply(r, removeLink()).Details["reason"])
	case n < 19:
		w.walk()
	default:
		w.send(r, w.sites[1-i])
	}
}

func (w *twoSites) promote(i int) {
	terms := &messages.LinkTerms{Role: &messages.LinkRole{Epoch: uint64(w.now), Source: "ab"[i : i+1], Promoted: true}}
	for _, r := range w.sites {
		w.apply(r, changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Merge{Merge: terms}}))
	}
}

// activate publishes or activates a release. It replaces the files that the directory has when it begins.
func (w *twoSites) activate(r *rig, dir, name string) {
	cmd := publishFrom("", dir, name)
	old := r.find(dir, name)
	if old.GetName() == name && w.rnd.IntN(3) > 0 {
		cmd = changeRelease(messages.ChangeRelease_ACTIVATE, dir, name)
	} else if w.rnd.IntN(3) > 0 {
		cmd = publishFrom(fmt.Sprint("/s/", w.now, "/"), dir, name)
		for range 4 {
			w.size++
			w.apply(r, r.put(fmt.Sprint(cmd.GetChangeRelease().From, w.rnd.IntN(6)), w.size))
		}
	}
	m := cmd.GetChangeRelease()
	m.Inactive = m.Action == messages.ChangeRelease_PUBLISH && w.rnd.IntN(4) == 0
	if w.rnd.IntN(3) == 0 {
		m.Tags, m.Move = []string{"moving"}, true
	}
	if m.Action == messages.ChangeRelease_PUBLISH && old.GetName() == name {
		m.Replaces = old.Id
		for _, f := range r.releaseFiles(dir, name).Files {
			delete(w.owed, f.Row.SizeBytes)
		}
	}
	if w.running(r) == nil && !m.Inactive {
		w.forgive(w.files(r, dir))
	}
	if res := w.complete(r, cmd); res.Created && cmd.GetChangeRelease().From != "" {
		for _, f := range r.releaseFiles(dir, name).Files {
			w.owed[f.Row.SizeBytes] = true
		}
	}
}

// commit replaces one file. All other contents remain owed.
func (w *twoSites) commit(r *rig, dir, name string) {
	from, file := w.apply(r, changeRelease(messages.ChangeRelease_STAGE, dir, "")).Details["path"], w.rnd.IntN(6)
	if from == "" {
		return
	}
	w.size++
	size := w.size
	w.apply(r, r.put(fmt.Sprint(from, file), size))
	delete(w.owed, r.sizeOf(fmt.Sprint(dir, file)))
	if w.complete(r, commitFrom(from, name)).Created {
		w.owed[size] = true
	}
}

func (w *twoSites) read(r *rig, of messages.LinkQuery_Of, paths ...string) []*messages.LinkEntry {
	page, err := r.c.ReadLink(linkRef, &messages.LinkQuery{Of: of, Paths: paths}, w.now)
	require.NoError(w.t, err)
	return page.Entries
}

// deliver offers an entry, sends what the receiver lacks, and reports whether it has arrived.
func (w *twoSites) deliver(in *messages.LinkEntry, from, to *rig) bool {
	verdict := func() messages.LinkVerdict { return messages.LinkVerdict(w.complete(to, offer(in)).Verdicts[0]) }
	switch v := verdict(); v {
	case messages.LinkVerdict_LINK_SEND:
		w.meanwhile()
		put := &messages.PutFile{File: link.Attributes("default", in), Extents: to.extents(1, in.Row.SizeBytes)}
		return w.apply(to, putFile(put)).Code == ""
	case messages.LinkVerdict_LINK_INCOMPLETE:
		for _, f := range w.read(from, messages.LinkQuery_RELEASE, in.Path) {
			w.deliver(f, from, to)
		}
		return verdict() == messages.LinkVerdict_LINK_DONE
	default:
		return v == messages.LinkVerdict_LINK_DONE
	}
}

// send delivers some of the queued entries, in any order.
func (w *twoSites) send(from, to *rig) {
	var entries []*messages.LinkEntry
	for queue := range len(messages.LinkQueue_name) {
		entries = append(entries, from.queued(messages.LinkQueue(queue), w.now).Entries...)
	}
	for _, i := range w.rnd.Perm(len(entries))[:min(len(entries), 3)] {
		if in := entries[i]; w.deliver(in, from, to) && w.rnd.IntN(8) > 0 {
			acks := []*messages.LinkAck{{Path: in.Path, Change: in.Pending.Change, Sent: true}}
			w.complete(from,
				changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Ack{Ack: &messages.LinkAcks{Acks: acks}}}))
		}
	}
}

func (w *twoSites) walk() {
	for _, in := range append(w.read(w.sites[0], messages.LinkQuery_FILES),
		w.read(w.sites[1], messages.LinkQuery_FILES)...) {
		for i, r := range w.sites {
			own := w.read(r, messages.LinkQuery_PATHS, in.Path)[0]
			other := w.read(w.sites[1-i], messages.LinkQuery_PATHS, in.Path)[0]
			if !link.Equal(own, other) && link.Sends(r.fresh(0).Link, "ab"[i:i+1], own, other) {
				w.complete(r, enqueue(in.Path))
			}
		}
	}
}

// drain empties the queues. It walks only for a first copy and on request, because a walk hides lost changes.
func (w *twoSites) drain(firstCopy bool) {
	a, b := w.sites[0], w.sites[1]
	w.calm = true
	for round, walked := 0, uint64(0); ; round++ {
		require.Less(w.t, round, 200, "the queues do not drain")
		for i, r := range w.sites {
			catalog.Spend(r.c, 0)
			r.finishInBackground()
			w.send(r, w.sites[1-i])
		}
		switch asked := a.fresh(0).Link.Terms.Settings.Compares + b.fresh(0).Link.Terms.Settings.Compares; {
		case link.Backlog(a.fresh(0).Site, b.fresh(0).Site).Files > 0:
		case firstCopy || asked > walked:
			firstCopy, walked = false, asked
			w.walk()
		default:
			return
		}
	}
}

// state returns the plain files, the releases and their files. It forgives all contents that the site has.
func (w *twoSites) state(r *rig) map[string]any {
	state := map[string]any{"": w.files(r, llm)}
	w.forgive(w.files(r, "/"))
	for _, x := range append(r.c.Releases("default", llm), r.c.Releases("default", llm+"n/")...) {
		dir := x.Directory
		files := w.files(r, release.FilesDir(dir, x.Key))
		state[dir+x.Name] = fmt.Sprint(x.Id, x.Current, files, r.find(dir, x.Name).Tags)
		w.forgive(files)
	}
	return state
}

func (w *twoSites) run() {
	for i := range w.sites {
		r, boot := emptyRig(w.t), bootstrap()
		boot.GetBootstrap().ClusterId, w.sites[i] = "ab"[i:i+1], r
		r.mustDo(boot)
		r.mustDo(createVolume(model.TierCritical, "n-1"))
	}
	firstCopy, second := w.rnd.IntN(3) == 0, w.sites[1]
	if firstCopy {
		w.sites[1] = w.sites[0]
		for range 15 {
			w.event()
		}
	}
	w.sites[1], w.skew = second, []int64{0, 30, -1e6, 1e6}[w.rnd.IntN(4)]
	w.scope = &messages.LinkScope{
		Name: "dr", Id: 7, Tenant: "default", Prefixes: []string{"/m/"}, TwoWay: w.rnd.IntN(3) > 0, Founder: "a",
	}
	for i, r := range w.sites {
		require.Empty(w.t, w.apply(r, createLink(w.scope, "ba"[i:i+1])).Code)
	}
	for range 5 + w.rnd.IntN(20) {
		w.event()
	}
	w.drain(firstCopy)
	require.Equal(w.t, w.state(w.sites[0]), w.state(w.sites[1]), "the sites differ")
	require.Empty(w.t, w.owed, "contents are lost")
}

func TestLinkRelease_SitesConvergeAndLoseNothingWhateverHappensBetweenSteps(t *testing.T) {
	paused := map[string]bool{}
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			(&twoSites{t: t, rnd: rand.New(rand.NewPCG(seed, 0)), now: 1e9, owed: map[uint64]bool{},
				paused: paused}).run()
		})
	}
	require.Subset(t, slices.Collect(maps.Keys(paused)), strings.Split("LINKED CHECK,LINKED COPY,LINKED WRITE,"+
		"LINKED PRUNE,RECEIVED CHECK,RECEIVED WRITE,RECEIVED PRUNE,RECEIVED RESCUE,FOUND WRITE,FOUND PRUNE", ","))
}
