package gateway

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestMasterPaths_RouteEveryMasterActor(t *testing.T) {
	for number, name := range messages.MasterActor_name {
		assert.NotEmpty(t, masterPaths[messages.MasterActor(number)], name)
	}
}
