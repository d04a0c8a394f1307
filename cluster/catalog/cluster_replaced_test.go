package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog"
	"tiercel/messages"
)

func TestReplacedFrom_FindsTheFirstMasterThatANodeDoesNotKnow(t *testing.T) {
	starts := func(termsAndIndexes ...uint64) (all []*messages.TermStart) {
		for i := 0; i < len(termsAndIndexes); i += 2 {
			all = append(all, &messages.TermStart{Term: termsAndIndexes[i], Index: termsAndIndexes[i+1]})
		}
		return all
	}
	var many []uint64
	for i := range uint64(64) {
		many = append(many, 10+i, 20+i)
	}
	for name, c := range map[string]struct {
		leader, own []*messages.TermStart
		want        uint64
	}{
		"the same masters":                {starts(2, 5, 900, 50), starts(2, 5, 900, 50), 0},
		"a master after the node's entry": {starts(2, 5, 950, 101), starts(2, 5), 0},
		"a later term":                    {starts(2, 5, 950, 100), starts(2, 5), 100},
		"an earlier term":                 {starts(2, 5, 700, 50, 950, 90), starts(2, 5, 900, 50), 50},
		"the same term elsewhere":         {starts(2, 5, 900, 50), starts(2, 5, 900, 60), 50},
		"a master that it has forgotten":  {starts(2, 5, 10, 20), starts(many...), 0},
	} {
		assert.Equal(t, c.want, catalog.ReplacedFrom(c.leader, c.own, 900, 100), name)
	}
}

func TestMayHaveEntry_AcceptsOnlyTheTermOfTheMasterAtThatIndex(t *testing.T) {
	starts := []*messages.TermStart{{Term: 2, Index: 5}, {Term: 900, Index: 100}}
	for entry, want := range map[[2]uint64]bool{
		{1, 4}: true, {2, 50}: true, {900, 99}: true, {700, 68}: true, {900, 500}: true,
		{700, 67}: false, {1, 99}: false, {901, 99}: false, {2, 100}: false, {901, 500}: false,
	} {
		assert.Equal(t, want, catalog.MayHaveEntry(starts, entry[0], entry[1]), "term and index: %v", entry)
	}
}
