package live

import (
	"os"
	"strconv"
	"strings"
)

// Traffic implements runtime.Runtime. It sums the counters of Linux for all interfaces but the loopback.
func (n *Node) Traffic() (in, out uint64) {
	if address := n.Address(); n.remote == nil || strings.HasPrefix(address, "127.") ||
		strings.HasPrefix(address, "[::1]:") || strings.HasPrefix(address, "localhost:") {
		return 0, 0
	}
	table, _ := os.ReadFile("/proc/net/dev") // other systems have none
	for line := range strings.Lines(string(table)) {
		name, counters, _ := strings.Cut(line, ":")
		if fields := strings.Fields(counters); len(fields) > 8 && strings.TrimSpace(name) != "lo" {
			received, _ := strconv.ParseUint(fields[0], 10, 64)
			sent, _ := strconv.ParseUint(fields[8], 10, 64)
			in += received
			out += sent
		}
	}
	return in, out
}
