package encoding

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestSafest_PrefersWhatSurvivesMoreHostsAndThenMoreDisks(t *testing.T) {
	packed, err := model.SchemeOf(4, 2).WithPerHost(2)
	require.NoError(t, err)
	for _, c := range []struct {
		copies        int
		better, worse model.Scheme
	}{
		{2, model.SchemeOf(4, 2), model.Replicated},
		{3, model.Replicated, model.SchemeOf(4, 2)},
		{3, model.Replicated, packed},
		{2, packed, model.Replicated},
		{2, model.SchemeOf(6, 3), model.SchemeOf(4, 2)},
		{2, model.SchemeOf(6, 2), packed},
		{2, model.SchemeOf(2, 2), model.SchemeOf(4, 2)},
	} {
		asked := []model.Scheme{c.better, c.worse}
		assert.Equal(t, c.better, Safest(asked, c.copies), "%+v", c)
		slices.Reverse(asked)
		assert.Equal(t, c.better, Safest(asked, c.copies), "%+v", c)
	}
}
