package cli

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestToken_IsInClearOnlyWhereItLeavesTheMachineWithoutTLS(t *testing.T) {
	for server, want := range map[string]bool{
		"http://127.0.0.1:8880": false, "http://[::1]:8880": false, "http://localhost:8880": false,
		"https://10.0.0.1:8880": false,
		"http://10.0.0.1:8880":  true, "http://node-1.example:8880": true, "10.0.0.1:8880": true,
		"127.0.0.1:8880": false,
	} {
		assert.Equal(t, want, inClear(server), server)
	}
}
