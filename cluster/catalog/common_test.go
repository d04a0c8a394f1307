package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog"
	"tiercel/messages"
)

func TestCommonBelow_TheMastersTellWhereTwoLogsPart(t *testing.T) {
	type start = [2]uint64 // term, index
	row := func(starts []start) *messages.ClusterRow {
		c := &messages.ClusterRow{ClusterId: "c-1", Generation: 1}
		for _, s := range starts {
			c.TermStarts = append(c.TermStarts, &messages.TermStart{Term: s[0], Index: s[1]})
		}
		return c
	}
	for _, c := range []struct {
		name          string
		replaced, now []start
		committed     uint64
		want          uint64
	}{
		{"the old master continued alone", []start{{2, 10}}, []start{{2, 10}, {7, 500}}, 900, 500},
		{"both had masters since", []start{{2, 10}, {3, 400}}, []start{{2, 10}, {7, 500}}, 900, 400 - 32},
		{"the replaced log is short", []start{{2, 10}}, []start{{2, 10}, {7, 500}}, 450, 451},
		{"the cluster has forgotten its first masters", []start{{2, 10}, {3, 40}},
			[]start{{3, 40}, {7, 500}}, 900, 500},
		{"it has forgotten all that they have in common", []start{{2, 10}, {3, 40}},
			[]start{{7, 500}, {8, 600}}, 900, 0},
		{"nobody was master since", []start{{2, 10}}, []start{{2, 10}}, 900, 0},
		{"nothing is known", nil, []start{{7, 500}}, 900, 0},
	} {
		assert.Equal(t, c.want, catalog.CommonBelow(row(c.replaced), c.committed, row(c.now)), c.name)
	}
	other := row([]start{{2, 10}, {7, 500}})
	other.Generation = 2
	assert.Zero(t, catalog.CommonBelow(row([]start{{2, 10}}), 900, other),
		"the cluster was recovered or taken over since")
}
