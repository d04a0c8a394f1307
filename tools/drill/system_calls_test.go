package drill

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

// readsAndWrites returns how many system calls of the read and write families a node has made, on sockets and files.
func readsAndWrites(t *testing.T, n *procs.Node) (reads, writes int) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.PID()))
	require.NoError(t, err)
	_, counters, _ := strings.Cut(string(text), "syscr:")
	_, err = fmt.Sscanf(counters, "%d\nsyscw: %d", &reads, &writes)
	require.NoError(t, err)
	return reads, writes
}

// The budget leaves out the calls whose number the program does not control: the sleeps and wake-ups of Go's scheduler,
// and the reads of the entry node, which depend on how the client divides the body.
func TestBudget_OfSystemCallsForACodedPutOf64MiB(t *testing.T) {
	const budget = 2200 // half of the 4,400 of release 0.1.0; it takes about 1,800
	c := startCluster(t, procs.Options{Nodes: 6})
	entry := c.Nodes[0]
	require.NoError(t, c.Do(entry, http.MethodPut, "/encoding", http.Header{"Content-Type": {"application/json"}},
		`{"prefix":"/models/","erasure":"4+2"}`, nil))
	calls := func() (sum int) {
		for _, n := range c.Nodes {
			reads, writes := readsAndWrites(t, n)
			sum += writes
			if n != entry {
				sum += reads
			}
		}
		return sum
	}

	// The first PUT opens volumes and connections, and a later one may meet background work. So the best one counts.
	content := string(loadgen.Random(64 << 20))
	least := math.MaxInt
	for i := 0; i < 10 && least > budget; i++ {
		before := calls()
		start := time.Now()
		var receipt json.RawMessage
		require.NoError(t, c.Do(entry, http.MethodPut, fmt.Sprint("/files/models/", i), nil, content, &receipt))
		after := calls()

		// Heartbeats and probes continue during a PUT, however long it takes on this machine. An equally long pause
		// shows their share.
		procs.Until(time.Since(start), func() bool { return false })
		idle := calls() - after
		t.Logf("%d calls during the PUT, and %d during the pause", after-before, idle)
		if bytes.Contains(receipt, []byte(`"erasure":"4+2"`)) {
			least = min(least, after-before-idle)
		}
	}
	require.LessOrEqual(t, least, budget)
}
