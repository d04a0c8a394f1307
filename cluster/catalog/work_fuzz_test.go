package catalog_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
)

// overdraft is how many budgets one request may use. A rule checks the budget between its steps, and some rules check
// a change before they make it.
const overdraft = 4

// costlyFiles is the number of files in each of the costlyDirs.
const costlyFiles = 1000

// costlyDirs have files that are cheap for a client to make, and expensive for the catalog.
var costlyDirs = []string{"/m/metadata/", "/m/deep/", "/m/copies/"}

func costlyPath(dir string, n int) string {
	if dir == "/m/deep/" {
		return fmt.Sprintf("%s%04d/%sf", dir, n, strings.Repeat("d/", 400))
	}
	return fmt.Sprintf("%s%04d", dir, n)
}

// undoIndex can take back all writes since the last call of undo.
type undoIndex struct {
	kv.Index
	log []func()
}

func (x *undoIndex) save(key, value string, existed bool) (string, bool) {
	x.log = append(x.log, func() {
		if existed {
			x.Index.Set(key, value)
		} else {
			x.Index.Delete(key)
		}
	})
	return value, existed
}

func (x *undoIndex) Set(key, value string) (string, bool) {
	old, existed := x.Index.Set(key, value)
	return x.save(key, old, existed)
}

func (x *undoIndex) Delete(key string) (string, bool) {
	old, existed := x.Index.Delete(key)
	return x.save(key, old, existed)
}

func (x *undoIndex) undo() {
	for _, step := range slices.Backward(x.log) {
		step()
	}
	x.log = nil
}

// meter sends requests, and fails the test if one does too much work.
type meter struct {
	t testing.TB
	c *catalog.Catalog
}

func (m meter) check(what any) {
	if w := m.c.Work(); w.Rows > overdraft*table.BudgetRows || w.Bytes > overdraft*table.BudgetBytes {
		m.t.Fatalf("%d rows and %d MiB for %.150s", w.Rows, w.Bytes>>20, fmt.Sprint(what))
	}
}

func (m meter) apply(cmd *messages.Command) *messages.CommandResult {
	cmd.RunningMs = m.c.Applied() * 1000
	res, err := m.c.Apply(m.c.Applied()+1, cmd)
	require.NoError(m.t, err)
	m.check(cmd)
	return res
}

func (m meter) must(cmd *messages.Command) *messages.CommandResult {
	res := m.apply(cmd)
	require.Empty(m.t, res.Message)
	return res
}

func (m meter) readLink(q *messages.LinkQuery) *messages.LinkPage {
	page, _ := m.c.ReadLink(linkRef, q, 1)
	m.check(q)
	return page
}

func (m meter) expire() {
	for range 4 {
		m.must(&messages.Command{Kind: &messages.Command_Expire{Expire: &messages.Expire{}}})
	}
}

func (m meter) setRule(rule *messages.LifecycleRule) {
	m.must(&messages.Command{Kind: &messages.Command_SetLifecycle{SetLifecycle: &messages.SetLifecycle{
		Tenant: "default", Prefix: rule.Prefix, Rules: []*messages.LifecycleRule{rule},
	}}})
	m.expire()
}

func (m meter) link() {
	m.apply(createLink(&messages.LinkScope{
		Name: "dr", Id: 7, Tenant: "default", Prefixes: []string{"/m/"}, TwoWay: true, Founder: "c-1",
	}, "peer"))
}

func (m meter) fill() {
	const extents = 10_000
	boot := bootstrap()
	boot.GetBootstrap().Tiers[2].Prefixes = []string{"/m/"}
	m.must(boot)
	m.must(createVolume(model.TierRebuildable, "n-1"))
	large := &messages.PutFile{File: file("/large", extents)}
	for n := range uint64(extents) {
		large.Extents = append(large.Extents,
			&messages.Extent{Volume: 1, Generation: 1, Offset: 4096 + n*64, RecordBytes: 64, BodyBytes: 1})
	}
	large.File.Tier = 3
	version := m.must(putFile(large)).Version
	for _, dir := range costlyDirs {
		for n := range costlyFiles {
			put := &messages.PutFile{File: file(costlyPath(dir, n), 0)}
			put.File.Tier = 3
			switch dir {
			case "/m/metadata/":
				put.File.Meta = map[string]string{"k": strings.Repeat("v", model.MaxMetaBytes-1)}
			case "/m/copies/":
				put.File.SizeBytes, put.Shares = extents, &messages.SharedContent{Path: "/large", VersionId: version}
				put.File.Digests = large.File.Digests
			}
			m.must(putFile(put))
		}
	}
}

// costlyRequests act on all files of a directory.
var costlyRequests = []func(m meter, dir string){
	func(m meter, dir string) {
		m.must(&messages.Command{Kind: &messages.Command_SetVersioning{
			SetVersioning: &messages.SetVersioning{Tenant: "default", Prefix: dir, State: enabled},
		}})
	},
	func(m meter, _ string) { m.link() },
	meter.sendRelease,
	meter.receiveRelease,
	func(m meter, dir string) {
		for _, q := range allQueries("default", dir, &messages.SetLifecycle{Prefix: dir}) {
			m.c.Query(q)
			m.check(q)
		}
		for of := range messages.List_Of_name {
			for _, marker := range []string{"", "z"} {
				list := &messages.List{
					Tenant: "default", Of: messages.List_Of(of), Prefix: dir, DirectoryFile: marker,
					AtUnixUs: math.MaxInt64, Release: model.LatestRelease,
				}
				m.c.Page(list)
				m.check(list)
			}
		}
	},
	func(m meter, dir string) { m.setRule(&messages.LifecycleRule{Prefix: dir, ExpireAfterSeconds: 1}) },
	func(m meter, dir string) {
		m.setRule(&messages.LifecycleRule{Prefix: dir, Evict: true})
		m.must(&messages.Command{Kind: &messages.Command_Evict{
			Evict: &messages.Evict{Needs: []*messages.Evict_Need{{Disk: "n-1", Bytes: 1 << 40}}},
		}})
	},
	func(m meter, dir string) {
		change := &messages.ChangeVersion{Tenant: "default", Action: messages.ChangeVersion_ROLL_BACK}
		for n := range model.MaxRollbackSteps {
			change.Steps = append(change.Steps, &messages.ChangeVersion_Step{Path: costlyPath(dir, n)})
		}
		m.apply(&messages.Command{Kind: &messages.Command_ChangeVersion{ChangeVersion: change}})
	},
	func(m meter, dir string) { // a walk of a link, whose findings are then sent
		found := &messages.LinkEntries{}
		for _, in := range m.readLink(&messages.LinkQuery{Of: messages.LinkQuery_FILES, After: dir}).GetEntries() {
			found.Entries = append(found.Entries, &messages.LinkEntry{Path: in.Path})
		}
		m.apply(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Enqueue{Enqueue: found}}))
		m.readLink(&messages.LinkQuery{Of: messages.LinkQuery_QUEUE, Queue: messages.LinkQueue_LINK_COPY})
	},
	func(m meter, dir string) { // the other cluster has deleted the files
		var entries []*messages.LinkEntry
		for n := range min(costlyFiles, link.MaxPageBytes/len(costlyPath(dir, 0))) {
			entries = append(entries, &messages.LinkEntry{
				Path: costlyPath(dir, n), Stamp: &messages.LinkStamp{Link: 7, Epoch: 1, TimeUs: 1 << 40, Origin: 9},
			})
		}
		res := m.apply(offer(entries...))
		require.True(m.t, res.Code != "" || len(res.Verdicts)+int(res.Id) == len(entries), "entries are skipped")
	},
	func(m meter, dir string) {
		for _, cmd := range []*messages.Command{
			publishFrom(dir, llm, "a"), changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"),
			commitFrom(m.apply(changeRelease(messages.ChangeRelease_STAGE, llm, "")).Details["path"], "b"),
			changeRelease(messages.ChangeRelease_DELETE, llm, "a"),
		} {
			for step := 0; step < 200 && m.apply(cmd).Unfinished != ""; {
				step++
			}
		}
	},
	func(m meter, dir string) {
		m.apply(moveDirectory(dir, "/m/moved/", true))
		m.apply(moveDirectory("/m/moved/", dir, false))
	},
	func(m meter, dir string) { m.apply(moveDirectory(dir, costlyDirs[0], true)) },
	func(m meter, dir string) {
		m.must(restoreCommand(&messages.Restore{Action: messages.Restore_BEGIN, NewestVersion: 1}))
		install := &messages.Restore{Action: messages.Restore_INSTALL, Overwrite: true}
		for n := range costlyFiles {
			install.Entries = append(install.Entries, savedFile(costlyPath(dir, n), 1, 0))
		}
		require.NotEmpty(m.t, m.must(restoreCommand(install)).Verdicts)
	},
}

// costlyUpload is the upload of fillUpload.
var costlyUpload = partOf(strings.Repeat("u", core.MaxNameBytes), "")

// fillUpload stores the most parts, each with the most extents that its row can have.
func (m meter) fillUpload() {
	m.must(beginUpload(costlyUpload, "/m/upload"))
	for n := range uint64(model.MaxComposeParts) {
		put := &messages.PutFile{File: file("/label", core.MaxInlineExtents)}
		put.File.Tier, put.File.Part = 3, partOf(costlyUpload.Name, fmt.Sprintf("%05d", n))
		for i := range uint64(core.MaxInlineExtents) {
			put.Extents = append(put.Extents, &messages.Extent{
				Volume: 1, Generation: 1, Offset: 1<<20 + (n*core.MaxInlineExtents+i)*64, RecordBytes: 64, BodyBytes: 1,
			})
		}
		m.must(putFile(put))
	}
}

// composeParts lists the parts of costlyUpload, and joins the first ones into a file, or into a part if that is not
// nil.
func (m meter) composeParts(path string, part *messages.MultipartRef, most int) {
	target := file(path, 0)
	target.Tier, target.Part = 3, part
	var parts []*messages.ComposePart
	list := &messages.PartsQuery{Upload: costlyUpload}
	for more := true; more; more = list.After != "" {
		page := m.c.Query(messages.NewQuery("default", list)).Parts
		m.check(list)
		for _, p := range page.GetParts()[:min(len(page.GetParts()), most-len(parts))] {
			parts = append(parts, &messages.ComposePart{Name: p.Path, Version: p.Row.Version})
			target.SizeBytes += p.Row.SizeBytes
		}
		list.After = page.GetNext()
	}
	if len(parts) == 0 {
		return // an earlier request has ended the upload
	}
	for more := true; more; {
		more = m.must(changeUpload(&messages.ChangeMultipart{
			Action: messages.ChangeMultipart_ASSEMBLE, Upload: costlyUpload, File: target, Parts: parts,
		})).Id != 0
	}
	cmd := compose(target, parts...)
	cmd.GetComposeFile().Upload = costlyUpload
	m.must(cmd)
	m.expire()
}

// uploadRequests act on costlyUpload.
var uploadRequests = []func(m meter, dir string){
	func(m meter, dir string) { m.composeParts(costlyPath(dir, 0), nil, model.MaxComposeParts) },
	func(m meter, _ string) {
		m.composeParts("/label", partOf(costlyUpload.Name, "0"), model.MaxRemovedParts)
	},
	func(m meter, _ string) {
		m.apply(changeUpload(&messages.ChangeMultipart{Action: messages.ChangeMultipart_ABORT, Upload: costlyUpload}))
		m.expire()
	},
}

// FuzzWork searches for a sequence of requests of which one is expensive, by the catalog's own counter.
func FuzzWork(f *testing.F) {
	const versioned, linked = 0, 1
	for dir := range byte(len(costlyDirs)) {
		for request := byte(linked + 1); int(request) < len(costlyRequests); request++ {
			f.Add(dir, []byte{request})
			f.Add(dir, []byte{versioned, linked, request})
		}
	}
	all := slices.Concat(costlyRequests, uploadRequests)
	for request := len(costlyRequests); request < len(all); request++ {
		f.Add(byte(1), []byte{versioned, linked, byte(request)})
	}
	ix := &undoIndex{Index: kv.NewIndex()}
	full := meter{f, catalog.New(ix)}
	full.fill()
	full.fillUpload()
	ix.log = nil
	f.Fuzz(func(t *testing.T, dir byte, requests []byte) {
		defer ix.undo()
		m := meter{t, catalog.Reopen(ix, upgrade.Newest, full.c.Summary())}
		for _, request := range requests[:min(len(requests), 8)] {
			all[int(request)%len(all)](m, costlyDirs[int(dir)%len(costlyDirs)])
		}
	})
}

func TestPage_ThatExhaustsItsBudgetContinuesAtItsCursor(t *testing.T) {
	m := meter{t, catalog.New(kv.NewIndex())}
	m.fill()
	list, paths, pages := &messages.List{Tenant: "default", Of: messages.List_VERSIONS, Prefix: costlyDirs[0]}, 0, 0
	for ; pages == 0 || list.After != ""; pages++ {
		page := m.c.Page(list)
		for _, f := range page.Files {
			require.Equal(t, costlyPath(list.Prefix, paths), f.Path)
			paths++
		}
		list.After, list.AfterVersion = page.Next, page.NextVersion
	}
	require.Equal(t, costlyFiles, paths)
	require.Greater(t, pages, 2)
}
