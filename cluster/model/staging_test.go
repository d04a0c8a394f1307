package model_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

func TestStagingAddress_IsValidOnlyInItsOwnPlace(t *testing.T) {
	for _, dir := range []string{"/m/", "/m/.staging-/", "/x" + model.StagingAddress("/m/", 1)} {
		owner := model.StagingWriter("a")
		area := model.StagingAddress(dir, 7, owner, model.AnyWriter)
		assert.Equal(t, owner+model.AnyWriter, model.WritersOf(area+"d/w"))
		assert.Equal(t, area, model.StagingOf(area+"d/w"))
		assert.Equal(t, dir+"d/w", model.Destination(area+"d/w"))
		assert.Equal(t, dir, model.Destination(area))
		for _, plain := range []string{
			"", dir, "/copy" + area, strings.TrimSuffix(area, "/"), strings.Replace(area, "07", "08", 1),
			model.StagingAddress(model.LostFoundDir, 7), model.StagingAddress("~"+dir, 7),
			model.StagingAddress(dir, 7, owner[1:]), strings.Replace(area, string(owner), "", 1),
		} {
			assert.Empty(t, model.StagingOf(plain), plain)
		}
	}
}
