package discovery

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

// A provider that is shut down before it has begun to start panics, on a goroutine where
// nobody can catch it.
func TestLook_WhoseTimeIsOverAtOnceEndsInGoodOrder(t *testing.T) {
	over, cancel := context.WithCancel(t.Context())
	cancel()
	for _, kind := range []string{Etcd, Consul} {
		_, err := newFinder(t, Config{Kind: kind, Address: []string{freeAddress(t)}, Name: "ml"}).Lookup(over)
		assert.Equal(t, model.CodeUnavailable, model.CodeOf(err), "%s: %v", kind, err)
	}
}
