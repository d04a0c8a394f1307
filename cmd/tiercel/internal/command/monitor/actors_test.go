package monitor

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
)

func TestPrintActors(t *testing.T) {
	list := api.Actors{Unreachable: []string{"c"}}
	for _, path := range []string{"", "/master", "/master/link", "/master/link/a", "/master/link/a-b", "/worker"} {
		list.Actors = append(list.Actors, api.Actor{Node: "a", Path: "node" + path})
	}
	list.Actors = append(list.Actors, api.Actor{Node: "b", Path: "node"},
		api.Actor{Node: "a", Path: "node/master/rebalance/7", Restarts: 2, Mailbox: 3})
	var out strings.Builder
	require.NoError(t, printActors(&out, list))
	assert.Equal(t, `ACTOR                RESTARTS  MAILBOX
a                    0         0
├── master           0         0
│   ├── link         0         0
│   │   ├── a        0         0
│   │   └── a-b      0         0
│   └── rebalance/7  2         3
└── worker           0         0
b                    0         0
c does not respond
`, out.String())
}
