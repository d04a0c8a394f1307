package serve

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLinkEnv_APanicIsLoggedAndDoesNotEndTheNode(t *testing.T) {
	var log strings.Builder
	env := &linkEnv{log: slog.New(slog.NewTextHandler(&log, nil))}
	env.Go(func() { panic("a strange answer") })()
	assert.Contains(t, log.String(), "a strange answer")
}
