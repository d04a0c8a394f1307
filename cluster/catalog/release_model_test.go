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

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// releaseModel knows what each release must contain. Every write has another size, which stands for its content.
type releaseModel struct {
	*rig
	rng      *rand.Rand
	size     uint64
	from     string                       // a managed staging directory
	files    map[string]map[string]uint64 // by id and relative path
	releases []*messages.Release          // that have a name
	outcomes map[string]int
}

var modelDirs = []string{llm, "/m/", "/plain/", "/locked/", "/tmp/c/"}

func pickOne[T any](m *releaseModel, from ...T) T { return from[m.rng.IntN(len(from))] }

func (m *releaseModel) anyDir() string {
	return pickOne(m, pickOne(m, modelDirs...), m.from, "/s/", "/m/s/")
}

func (m *releaseModel) anyPath() string { return m.anyDir() + pickOne(m, "a", "b", "d/c") }

// sizes returns the files of a page that belong to the content of a directory.
func sizes(dir string, page *messages.ListReply) map[string]uint64 {
	found := map[string]uint64{}
	for _, f := range page.Files {
		found[strings.TrimPrefix(f.Path, dir)] = f.Row.SizeBytes
	}
	return found
}

func (m *releaseModel) plain(dir string) map[string]uint64 {
	return sizes(dir, m.c.Page(&messages.List{Tenant: "default", Prefix: dir}))
}

func (m *releaseModel) fileCommand() *messages.Command {
	path := m.anyPath()
	row, _ := m.c.Stat("default", path)
	switch m.rng.IntN(16) {
	case 0:
		return deleteFile(path, nil)
	case 1:
		return moveFile(path, m.anyPath(), true)
	case 2, 3:
		return m.copyOf(path, m.anyPath())
	case 4: // a change of tier
		cmd := m.putInto(pickOne[uint64](m, 1, 2), path, row.GetSizeBytes())
		cmd.GetPutFile().File.Conditions = &messages.Conditions{SameContent: true, MustExist: true}
		return cmd
	case 5:
		return moveDirectory(m.anyDir(), m.anyDir(), true)
	case 6:
		return setMeta(path, 0, model.MetaTags, pickOne(m, "", "a=b"))
	case 7:
		all := m.c.Page(&messages.List{Tenant: "default", Prefix: "/m/", Of: messages.List_VERSIONS}).Files
		f := pickOne(m, append(all, &messages.ListedFile{Path: path})...)
		return changeVersion(pickOne(m, messages.ChangeVersion_DELETE, messages.ChangeVersion_RESTORE), f.Path,
			f.Row.VersionID())
	case 8:
		return pickOne(m, evict(1000), versioning("/m/", enabled),
			versioning("/m/", messages.VersioningState_VERSIONING_SUSPENDED))
	}
	m.size++
	if strings.HasPrefix(path, "/tmp/") {
		return m.putInto(3, path, m.size)
	}
	return m.put(path, pickOne(m, []uint64{m.size}, []uint64{m.size - 5, 1, 1, 1, 1, 1})...)
}

func (m *releaseModel) step() {
	dir, name := pickOne(m, modelDirs...), pickOne(m, "x", "y", "z")
	var cmd *messages.Command
	switch m.rng.IntN(20) {
	case 0, 1, 2, 3:
		cmd = publishFrom(pickOne(m, "", "/s/", "/m/s/", m.from), dir, name)
	case 4, 5:
		cmd = changeRelease(messages.ChangeRelease_ACTIVATE, dir, name)
	case 6:
		action := pickOne(m, messages.ChangeRelease_DELETE, messages.ChangeRelease_LEASE)
		cmd = changeRelease(action, dir, name, leaseOf(0, 20))
	case 7:
		_, files := m.used()
		cmd = pickOne(m, setQuota("default", m.usedBytes()), limitFiles(files+3), removeQuota("default"),
			removeQuota("default"), limitFiles(1e6), limitFiles(1e6),
			m.expire(15*time.Second), m.expire(15*time.Second))
	default:
		cmd = m.fileCommand()
	}
	change := cmd.GetChangeRelease()
	source := m.plain(change.GetFrom())
	if change.GetFrom() == "" {
		source = m.plain(dir)
	}
	before, _ := m.c.Tenant("default")
	res := m.do(cmd)
	m.outcomes[fmt.Sprint(change.GetAction(), " ", res.Details["reason"])]++
	if after, _ := m.c.Tenant("default"); after.GetUsedBytes() > before.GetUsedBytes() {
		require.Nil(m.t, change, "no change of a release needs bytes")
		require.False(m.t, after.Limited && after.UsedBytes > after.LimitBytes, "%v exceeds the quota", cmd)
	} else if limit := after.GetFileLimit(); change != nil && limit != nil && after.Files > before.Files {
		require.LessOrEqual(m.t, after.Files, limit.Files, "%v", cmd)
	}
	switch r := res.Release; {
	case r == nil:
	case res.Created:
		m.files[r.Id], m.releases = source, append(m.releases, r)
		require.Equal(m.t, source, m.plain(dir))
		if change.From != "" {
			require.Empty(m.t, m.plain(change.From))
		}
	case change.Action == messages.ChangeRelease_ACTIVATE:
		require.Equal(m.t, m.files[r.Id], m.plain(dir))
	case change.Action == messages.ChangeRelease_DELETE:
		m.releases = slices.DeleteFunc(m.releases, func(x *messages.Release) bool { return x.Key == r.Key })
	}
	if len(m.stagings()) == 0 {
		m.mustDo(limitFiles(1e6))
		m.from = m.staging(llm)
	}
}

func (m *releaseModel) check() {
	for _, r := range m.releases {
		require.Equal(m.t, m.files[r.Id], sizes(r.Directory, m.releaseFiles(r.Directory, r.Name)), "%v", r)
	}
}

func TestReleases_StayWhatWasPublishedWhateverHappensToTheirFiles(t *testing.T) {
	outcomes := map[string]int{}
	for seed := range uint64(8) {
		m := &releaseModel{
			rig: newRig(t), rng: rand.New(rand.NewPCG(seed, 29)), size: 10, outcomes: outcomes,
			files: map[string]map[string]uint64{},
		}
		m.mustDo(versioning("/m/", enabled))
		m.mustDo(lockRule("/locked/", model.Compliance, 1000))
		m.mustDo(setRule(&messages.LifecycleRule{
			Prefix: "/", ExpireAfterSeconds: 25, Evict: true, KeepVersionsSeconds: new(uint64(10)),
		}))
		m.from = m.staging(llm)
		for step := range 250 {
			m.step()
			m.check()
			if step%50 == 49 { // as from a snapshot or a backup
				m.c = catalog.New(m.ix)
				require.Empty(t, m.c.Miscounted())
			}
		}
		m.mustDo(recoverTo(m.c.Cluster().Generation + 1))
		m.check()
		for _, r := range m.releases {
			m.mustDo(changeRelease(messages.ChangeRelease_DELETE, r.Directory, r.Name))
		}
		m.pass(21 * time.Second)
		for _, prefix := range []string{pathKey("default", model.ReleasesDir), "R/", "L/", "N/"} {
			require.Zero(t, m.ix.count(prefix))
		}
	}
	require.Subset(t, slices.Collect(maps.Keys(outcomes)), []string{
		"PUBLISH ", "ACTIVATE ", "DELETE ", "LEASE ", "PUBLISH file_limit", "ACTION_UNSPECIFIED quota",
	})
}
