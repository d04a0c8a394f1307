package tiercel

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/clients/go/clienttest"
)

func TestHoldRelease_RenewsByIDAndEndsTheLease(t *testing.T) {
	s := clienttest.New(t)
	s.Say("POST /releases/leases",
		clienttest.Answer{Body: `{"lease":"7","seconds":1,"release":{"directory":"/m/","name":"a","id":"ff"}}`})
	s.Say("DELETE /releases/leases", clienttest.Answer{Status: 204})
	asked := func() []clienttest.Asked {
		s.Lock()
		defer s.Unlock()
		return s.Asked
	}
	_, end, err := newClient(t, s, time.Minute).HoldRelease(t.Context(), "/m/sub", "latest")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(asked()) > 1 }, 3*time.Minute, 10*time.Millisecond)
	end()
	assert.JSONEq(t, `{"directory":"/m/","name":"ff","lease":"7"}`, asked()[1].Body)
	assert.Contains(t, asked(), clienttest.Asked{Line: "DELETE /releases/leases?directory=%2Fm%2F&id=ff&lease=7"})
}
