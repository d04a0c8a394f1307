package repository

import (
	"maps"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
	"tiercel/store/kv"
)

func newExport(t *testing.T, o CreateOptions, all rows) *export {
	x := &export{scratch: memoryScratch(t, vfs.NewMem()), scope: o.Scope, withTier3: o.Tier3}
	x.found = func(int64, int64) {}
	require.NoError(t, x.addRows(all.pairs(t)))
	return x
}

// saved returns the entries that a backup would have.
func (x *export) saved(t *testing.T) (all entries) {
	require.NoError(t, each(x.scratch, entryKeys, func(e *entry) error {
		if !x.leavesOut(e) {
			all = append(all, e)
		}
		return nil
	}))
	return all
}

// releaseRows returns the rows of the current release v1 of /m/, which has one file in each of some tiers.
func releaseRows(tiers ...uint32) rows {
	all := rows{
		releases.DirKey("t", "/m/"): &messages.ReleaseDirectoryRow{Current: "v1"},
		releases.RecordKey("t", release.NamePath("/m/", "v1")): &messages.ReleaseRow{
			Release: &messages.Release{Name: "v1", Key: "key"},
		},
	}
	for i, tier := range tiers {
		all[namespace.FileKey("t", release.FilesDir("/m/", "key")+"ab"[i:i+1])] = &messages.FileRow{Tier: tier}
	}
	return all
}

func TestExport_SavesWhatTheManualLists(t *testing.T) {
	file := func(tenant, path string, tier uint32) rows {
		return rows{namespace.FileKey(tenant, path): &messages.FileRow{Tier: tier}}
	}
	accessRow := func(row *messages.AccessRow) rows { return rows{table.Access.Prefix + "x": row} }
	tenant := func(row *messages.TenantRow) rows { return rows{table.PrefixTenant + "t": row} }
	authority := &messages.AccessRow{Kind: &messages.AccessRow_Authority{Authority: &messages.AuthorityRow{}}}
	joinToken := &messages.AccessRow{Kind: &messages.AccessRow_JoinToken{JoinToken: &messages.JoinTokenRow{}}}
	for name, c := range map[string]struct {
		rows  rows
		tier3 bool
		want  string
	}{
		"the settings":               {rows{table.KeyCluster: &messages.ClusterRow{}}, false, "settings"},
		"a file":                     {file("t", "/a", 2), false, "/a"},
		"a file of tier 3":           {file("t", "/a", 3), false, ""},
		"the same, on request":       {file("t", "/a", 3), true, "/a"},
		"a staged file":              {file("t", model.StagingAddress("/m/", 1)+"a", 2), false, ""},
		"a file of the system":       {file(model.SystemTenant, "/a", 2), false, ""},
		"a release":                  {releaseRows(2), false, "v1:/m/a, /m/@v1*"},
		"a release partly in tier 3": {releaseRows(3, 2), false, "v1:/m/a, v1:/m/b, /m/@v1*"},
		"a release in tier 3":        {releaseRows(3), false, ""},
		"that release, on request":   {releaseRows(3), true, "v1:/m/a, /m/@v1*"},
		"an unfinished release":      {file("t", release.FilesDir("/m/", "key")+"a", 2), true, ""},
		"a token":                    {accessRow(tokenRow("ci", "ann")), false, "access ci"},
		"the managed CA":             {accessRow(authority), false, ""},
		"a join token":               {accessRow(joinToken), false, ""},
		"a tenant without limits":    {tenant(&messages.TenantRow{Files: 1}), false, ""},
		"a limit on bytes":           {tenant(&messages.TenantRow{Limited: true}), false, "quota /"},
		"a limit on files":           {tenant(&messages.TenantRow{FileLimit: &messages.FileLimit{}}), false, "quota /"},
		"a tenant with versions": {
			tenant(&messages.TenantRow{VersionClock: &messages.VersionClock{}}), false, "history /",
		},
	} {
		assert.Equal(t, c.want, labels(newExport(t, CreateOptions{Tier3: c.tier3}, c.rows).saved(t)), name)
	}
}

func TestExport_DoesNotDecodeTheRowsOfOtherTables(t *testing.T) {
	x := newExport(t, CreateOptions{}, nil)
	assert.NoError(t, x.addRows([]kv.Pair{{Key: "?", Value: "\xff"}, {Key: table.PrefixEvent + "1", Value: "\xff"}}))
	assert.Error(t, x.addRows([]kv.Pair{{Key: table.PrefixTenant + "t", Value: "\xff"}}))
}

func TestExport_OfAPrefixHasTheRulesAboveIt(t *testing.T) {
	all := rows{
		table.KeyCluster:                   &messages.ClusterRow{},
		table.PrefixTenant + "t":           &messages.TenantRow{VersionClock: &messages.VersionClock{}, Limited: true},
		table.PrefixBucket + "t\x00m":      &messages.BucketRow{},
		table.PrefixLifecycle + "t\x00/m/": &messages.LifecycleRule{},
		table.PrefixLifecycle + "t\x00/n/": &messages.LifecycleRule{},
		namespace.FileKey("t", "/m/d/a"):   &messages.FileRow{},
		namespace.FileKey("t", "/m/e/a"):   &messages.FileRow{},
		namespace.FileKey("u", "/m/d/b"):   &messages.FileRow{},
	}
	maps.Copy(all, releaseRows(2))
	x := newExport(t, CreateOptions{Scope: Scope{"t", "/m/d"}}, all)
	assert.Equal(t, "history /, bucket /m/, lifecycle /m/, /m/d/a", labels(x.saved(t)))
}

func activationRows(dir string, pass messages.ActivationRow_Pass, inactive bool) rows {
	return rows{table.Activations.Prefix + "t\x00" + dir: &messages.ActivationRow{
		Pass: pass, Request: &messages.ChangeRelease{Inactive: inactive},
	}}
}

func TestExport_NoticesAPublishThatIsChangingThePlainFilesOfItsScope(t *testing.T) {
	for name, c := range map[string]struct {
		rows rows
		want []string
	}{
		"it writes plain files":      {activationRows("/m/", messages.ActivationRow_WRITE, false), []string{"t:/m/"}},
		"it is not committed":        {activationRows("/m/", messages.ActivationRow_COPY, false), nil},
		"it activates nothing":       {activationRows("/m/", messages.ActivationRow_CLEAR, true), nil},
		"it is in another directory": {activationRows("/n/", messages.ActivationRow_WRITE, false), nil},
	} {
		assert.Equal(t, c.want, newExport(t, CreateOptions{Scope: Scope{"t", "/m/d"}}, c.rows).publishing, name)
	}
}

func TestExport_NeedsTheSealingFileForAnyKeyThatNoKeyringWraps(t *testing.T) {
	for name, c := range map[string]struct {
		first, second *messages.AccessRow
		want          bool
	}{
		"no sealing key":         {principalRow("ann"), tokenRow("ci", "ann"), false},
		"wrapped keys":           {sealingRow(7), sealingRow(8), false},
		"the first is unwrapped": {sealingRow(0), sealingRow(7), true},
	} {
		all := rows{table.Access.Prefix + "1": c.first, table.Access.Prefix + "2": c.second}
		assert.Equal(t, c.want, newExport(t, CreateOptions{}, all).needsFile, name)
	}
}

func TestExport_FindsAllExtentsOfALargeFileOrFails(t *testing.T) {
	x := newExport(t, CreateOptions{}, rows{
		namespace.ManifestKey(7, 0): &messages.ManifestRow{Extents: []*messages.Extent{{}, {}}},
		namespace.ManifestKey(7, 1): &messages.ManifestRow{Extents: []*messages.Extent{{}}},
	})
	extents, err := x.extentsOf(&messages.FileRow{Manifest: 7, ManifestExtents: 3})
	require.NoError(t, err)
	assert.Len(t, extents, 3)
	_, err = x.extentsOf(&messages.FileRow{Manifest: 7, ManifestExtents: 4})
	assert.ErrorContains(t, err, "lacks a part")
}
