package disks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDecide_ADirectoryWithoutALabelIsFormattedUnlessItsMountIsGone(t *testing.T) {
	own, bare := Place{"/mnt/a", "/"}, Place{"/", "/mnt/a"}
	for name, tc := range map[string]struct {
		before, now Place
		want        Action
	}{
		"a new mount point":               {Place{}, own, Format},
		"a new plain directory":           {Place{}, bare, Format},
		"a replacement":                   {own, own, Format},
		"an emptied plain directory":      {bare, bare, Format},
		"a mount on a plain directory":    {bare, own, Format},
		"a link to another mount":         {Place{"/mnt/ab", "/"}, own, Format},
		"another volume of a container":   {Place{"/d", "/pv/9"}, Place{"/d", "/pv/10"}, Format},
		"not mounted":                     {own, bare, Refuse},
		"not mounted, without /proc":      {Place{"/mnt/a", ""}, Place{"/mnt", ""}, Refuse},
		"a mount above it is gone":        {Place{"/mnt", "/a"}, bare, Refuse},
		"a bind mount is gone":            {Place{"/mnt/a", "/x/y/z"}, bare, Refuse},
		"not mounted outside a container": {Place{"/d", "/"}, Place{"/d", "/mnt/a"}, Refuse},
	} {
		got, err := Decide(Found{Place: tc.now}, Known{Place: tc.before})
		assert.Equal(t, tc.want, got, name)
		assert.Equal(t, tc.want == Refuse, err != nil, name)
	}
	_, err := Decide(Found{Foreign: []string{"photos"}}, Known{})
	assert.ErrorContains(t, err, "photos")
}

func TestDecide_OnlyTheOriginalOfANodesOwnDiskIsAttached(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(*Known)
		refusal string
	}{
		"unknown":             {func(*Known) {}, ""},
		"with old content":    {func(k *Known) { k.Path, k.Incarnation, k.StillThere = "/a", 9, true }, ""},
		"moved":               {func(k *Known) { k.Path, k.Incarnation = "/b", 5 }, ""},
		"next to an original": {func(k *Known) { k.Path, k.StillThere = "/b", true }, "clone"},
		"after an original":   {func(k *Known) { k.Path, k.Incarnation = "/b", 6 }, "outdated clone"},
		"another cluster":     {func(k *Known) { k.Cluster = "d" }, "another cluster"},
		"another node":        {func(k *Known) { k.Node = "m" }, "another node"},
		"removed":             {func(k *Known) { k.Removed = true }, "removed"},
	} {
		known := Known{Cluster: "c", Node: "n"}
		tc.change(&known)
		got, err := Decide(Found{Path: "/a", Label: Label{"c", "n", "n.1", 5}}, known)
		if tc.refusal == "" {
			assert.Equal(t, Attach, got, name)
			continue
		}
		assert.Equal(t, Refuse, got, name)
		assert.ErrorContains(t, err, tc.refusal, name)
	}
}

func TestCheckPath_RejectsOverlapsAndEnforcesTheLimits(t *testing.T) {
	assert.NoError(t, CheckPath("/mnt/ab", "/data", []string{"/mnt/a"}))
	assert.Error(t, CheckPath("/b", "/data", make([]string, MaxPerNode)))
	for _, p := range []string{"b", "/", "/data", "/data/x", "/mnt", "/mnt/a/x", "/x\n", strings.Repeat("/x", 128)} {
		assert.Error(t, CheckPath(p, "/data", []string{"/mnt/a"}), p)
	}
}

func TestDecide_OldContentBelowAMountIsRefused(t *testing.T) {
	found := Found{Path: "/a", Place: Place{"/", "/a"}, Label: Label{Disk: "n.1", Incarnation: 5}}
	for known, want := range map[Known]Action{
		{Taken: true}: Refuse, // the mount has replaced it
		{Taken: true, Path: "/a", Incarnation: 6}: Refuse, // it was copied to the mount
		{Taken: true, Path: "/a", Incarnation: 5}: Attach, // it was copied from the mount
		{}: Attach, // the data directory is new
	} {
		known.Place = Place{"/a", "/"}
		got, _ := Decide(found, known)
		assert.Equal(t, want, got, "%+v", known)
	}
}

func TestCheckReturn_AReusedDiskGivesANewHostNoIdentity(t *testing.T) {
	assert.ErrorContains(t, CheckReturn(Label{}, []string{"/a"}, 2, 1), "/a")
	assert.NoError(t, CheckReturn(Label{}, []string{"/a"}, 3, 0))
	assert.NoError(t, CheckReturn(Label{}, []string{"/a", "/b"}, 3, 4))
}
