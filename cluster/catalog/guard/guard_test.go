package guard

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestActionOn_NoGuardRejectsARouteThatCannotFail(t *testing.T) {
	for route := Route(1); route < routes; route <<= 1 {
		for g := range AdminRetention { // the later ones reject nothing
			if route&Certain != 0 {
				assert.NotEqual(t, Enforce, g.ActionOn(route, model.ClusterVersion), "guard %d, route %#x", g, route)
			}
		}
	}
}

func TestActionOn_ANewRoutePassesAllGuards(t *testing.T) {
	for g := range guards {
		assert.Equal(t, Enforce, g.ActionOn(routes, model.ClusterVersion))
	}
}

func TestExceptions_HaveReasonsAndAdaptOnlyACLs(t *testing.T) {
	for _, x := range exceptions {
		assert.NotEmpty(t, x.reason)
		assert.True(t, x.action != Adapt || x.guard == PublicACL, x.reason)
	}
}

func TestBucketOf(t *testing.T) {
	for path, want := range map[string]string{
		"/b/d/f": "b", "/b/f": "b", "/b": "", model.OrdinaryStaging("/b/", 1) + "f": "b",
	} {
		assert.Equal(t, want, BucketOf(path), path)
	}
}

func TestForbidsPublicACLs(t *testing.T) {
	assert.False(t, ForbidsPublicACLs(nil))
	assert.True(t, ForbidsPublicACLs(&messages.BucketRow{Ownership: OwnerEnforced}))
	assert.False(t, ForbidsPublicACLs(&messages.BucketRow{
		Ownership:         "ObjectWriter",
		PublicAccessBlock: "<C><BlockPublicAcls>false</BlockPublicAcls><IgnorePublicAcls>true</IgnorePublicAcls></C>",
	}))
}
