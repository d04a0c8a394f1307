package serve

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/internal/env"
)

func TestForClients_KnowsThePortThatIsNotForNodes(t *testing.T) {
	for status, want := range map[int]bool{http.StatusOK: true, http.StatusMisdirectedRequest: false} {
		s := httptest.NewServer(
			http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		assert.Equal(t, want, forClients(t.Context(), env.Live{}, strings.TrimPrefix(s.URL, "http://")), status)
		s.Close()
		assert.False(t, forClients(t.Context(), env.Live{}, strings.TrimPrefix(s.URL, "http://")), "nobody is there")
	}
}
