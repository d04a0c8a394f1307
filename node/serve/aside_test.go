package serve

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/node/config"
	"tiercel/store/datadir"
)

func TestWarnSetAside_NamesTheQuarantinedData(t *testing.T) {
	var out bytes.Buffer
	s := &serving{cfg: config.Server{DataDir: "/srv/t"}, log: slog.New(slog.NewTextHandler(&out, nil))}
	s.warnSetAside(nil)
	assert.Empty(t, out.String())
	s.warnSetAside(&datadir.Aside{Dir: "quarantine/superseded-2-1", Node: "n-1", Superseded: 2})
	for _, say := range []string{
		"level=WARN", "dir=/srv/t/quarantine/superseded-2-1", "was=n-1", "taken over",
	} {
		assert.Contains(t, out.String(), say)
	}
}
