package names

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestTable_EachNodeHasOneNameThatSelectsOnlyIt(t *testing.T) {
	const a, b, twin = "n-aaaa000000000000", "n-bbbb000000000000", "n-aaaa111111111111"
	const left = messages.WorkerState_LEFT
	type rows = []*messages.WorkerRow
	for _, c := range []struct {
		what string
		ids  []string
		rows rows
		want []string
	}{
		{"own names on one host", []string{a, b}, rows{{Name: "x", Host: "h"}, {Name: "y", Host: "h"}},
			[]string{"x", "y"}},
		{"the host replaces a missing name", []string{a}, rows{{Host: "h"}}, []string{"h"}},
		{"a machine id is no name", []string{a}, rows{{Host: "0123456789abcdef0123456789abcdef"}}, []string{a}},
		{"the id of another node is no name", []string{a, b}, rows{{Name: b}, {}}, []string{a, b}},
		{"control characters are no name", []string{a}, rows{{Name: "x\x1b[0m"}}, []string{a}},
		{"duplicates", []string{a, b}, rows{{Name: "x"}, {Host: "x"}}, []string{"x@aaaa", "x@bbbb"}},
		{"duplicates with similar ids", []string{a, twin}, rows{{Name: "x"}, {Name: "x"}},
			[]string{"x@" + a[2:], "x@" + twin[2:]}},
		{"a replacement takes the name", []string{a, b}, rows{{Name: "x", State: left}, {Name: "x"}},
			[]string{"x@aaaa", "x"}},
		{"a removed node keeps a free name", []string{a}, rows{{Name: "x", State: left}}, []string{"x"}},
	} {
		table := Of(c.ids, c.rows)
		for i, id := range c.ids {
			assert.Equal(t, c.want[i], table.Name(id), c.what)
			for _, word := range []string{c.want[i], id} {
				got, err := table.Resolve(word)
				assert.NoError(t, err, c.what)
				assert.Equal(t, id, got, c.what)
			}
		}
	}
}

func TestResolve_ASharedNameSelectsNoNode(t *testing.T) {
	ids := []string{"n-aaaa000000000000", "n-bbbb000000000000"}
	_, err := Of(ids, []*messages.WorkerRow{{Name: "x"}, {Name: "x"}}).Resolve("x")
	assert.ErrorContains(t, err, "use one of these names: x@aaaa, x@bbbb", "a shared name must be rejected")

	got, err := Of(ids[:1], []*messages.WorkerRow{{Name: "x"}}).Resolve("x@aaaa")
	assert.NoError(t, err)
	assert.Equal(t, ids[0], got, "the suffix stays valid when the name becomes unique")
}

func TestHostsOf_GivesEachHostOneReadableName(t *testing.T) {
	hosts := HostsOf([]string{"a", "b", "c", "d", "e", "f"}, []*messages.WorkerRow{
		{Host: "1111aa", Hostname: "store"}, {Host: "1111aa", Hostname: "store"},
		{Host: "2222bb", Hostname: "twin"}, {Host: "3333cc", Hostname: "twin"}, {Host: "label"},
		{Host: "4444dd", Hostname: "store", State: messages.WorkerState_LEFT},
	})
	assert.Equal(t, map[string]string{"a": "store", "b": "store", "c": "twin@2222", "d": "twin@3333", "e": "label"},
		hosts.ByNode())
	byID, _ := hosts.Find("1111aa")
	assert.Equal(t, []string{"a", "b"}, byID.Nodes)
	_, err := hosts.Find("twin")
	assert.ErrorContains(t, err, "twin@2222, twin@3333")
}

func TestDisks_AreNamedByWorkerAndPathUnlessThatIsAmbiguous(t *testing.T) {
	table := Of([]string{"n"}, []*messages.WorkerRow{{Name: "store", Disks: []*messages.DiskRow{
		{Id: "n", Path: "/data"}, {Id: "n.1", Path: "/a", State: messages.DiskState_DISK_REMOVED},
		{Id: "n.2", Path: "/a"}, {Id: "n.3", Path: "/b"}, {Id: "n.4", Path: "/b"},
	}}})
	for id, want := range map[string]string{"n": "store", "n.1": "n.1", "n.2": "store:/a", "n.3": "n.3"} {
		assert.Equal(t, want, table.Name(id))
	}
}
