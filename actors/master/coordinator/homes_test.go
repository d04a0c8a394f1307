package coordinator

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
	"tiercel/messages"
)

func TestCoordinator_ThePartsOfAFileWithOneCopyStayOnOneDisk(t *testing.T) {
	c := &Coordinator{usableByID: map[uint64]usableVolume{
		1: {replicas: []string{"a.1"}}, 2: {replicas: []string{"a.2"}}, 3: {replicas: []string{"a.2", "b.1"}},
	}}
	single := []placement.Open{{Volume: 1}, {Volume: 2}}
	put := func(write uint64) *messages.BeginItem { return &messages.BeginItem{Write: write, LargeFrom: "a"} }
	part := func(name string) *messages.BeginItem {
		return &messages.BeginItem{Tenant: "t", Part: &messages.MultipartRef{Name: "upload", Part: name}}
	}
	withoutVolume := ""
	atHome := func(session uint64, item *messages.BeginItem, open []placement.Open) (fit []placement.Open) {
		fit, withoutVolume = c.atHome(session, item, open)
		return fit
	}
	assert.Equal(t, single, atHome(7, put(1), single), "the first part may go anywhere")
	c.noteHome(7, put(1), []string{"a.2"})
	c.noteHome(7, part("1"), []string{"a.1"})

	assert.Equal(t, single[1:], atHome(7, put(1), single))
	assert.Equal(t, single[:1], atHome(8, part("2"), single), "through any node")
	assert.Equal(t, single, atHome(7, put(2), single), "another file")
	assert.Equal(t, single[:1], atHome(7, put(1), single[:1]), "its disk has no volume with room")
	assert.Equal(t, "a.2", withoutVolume)
	assert.Equal(t, single[1:], atHome(0, &messages.BeginItem{Home: "a.2"}, single), "compaction moves it")
	replicated := append([]placement.Open{{Volume: 3}}, single...)
	assert.Equal(t, replicated, atHome(7, put(1), replicated), "it can have more copies")
	retry := put(1)
	retry.Avoid = []uint64{2}
	assert.Equal(t, single, atHome(7, retry, single), "its disk may have failed")
}
