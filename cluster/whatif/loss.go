package whatif

import (
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/messages"
)

// Loss names the nodes that are lost with all their disks, and further disks.
type Loss struct{ Nodes, Disks []string }

// MaxNames limits the names in one question.
const MaxNames = 256

// Parse resolves names of the forms dc:NAME, rack:NAME, rack:DC/NAME, host:NAME, disk:ID and disk:WORKER:PATH. It
// returns invalid_argument for one that is malformed, unknown or ambiguous. A data directory is lost with its node.
func Parse(lose, nodes []string, rows []*messages.WorkerRow) (loss Loss, err error) {
	if len(lose) > MaxNames {
		return loss, invalid("name at most %d parts of the cluster", MaxNames)
	}
	hosts := names.HostsOf(nodes, rows).ByNode()
	table := names.Of(nodes, rows)
	for _, text := range lose {
		kind, name, _ := strings.Cut(text, ":")
		if !slices.Contains([]string{"dc", "rack", "host", "disk"}, kind) || name == "" {
			return loss, invalid("%.100q must be dc:NAME, rack:NAME, host:NAME or disk:NAME", text)
		}
		// dcs has the datacenters of the matches. It shows both that there is none, and that a rack is ambiguous.
		dcs := make(map[string]bool)
		for i, node := range nodes {
			w := rows[i]
			// A worker that a takeover has superseded keeps its copies until it is removed, and that needs a preview.
			if w.State == messages.WorkerState_LEFT && !w.Superseded {
				continue
			}
			// These are the names that select the whole node. Its data directory is the disk with the node's own id.
			words := map[string][]string{
				"dc": {w.Dc}, "rack": {w.Rack, w.Dc + "/" + w.Rack}, "host": {hosts[node], w.HostID(node)},
				"disk": {node, table.Name(node), table.Name(node) + ":" + w.Disk(node).GetPath()},
			}
			if slices.Contains(words[kind], name) {
				loss.Nodes = append(loss.Nodes, node)
				dcs[w.Dc] = true
			}
			for _, d := range w.Disks {
				if kind == "disk" && (d.Id == name || table.Name(node)+":"+d.Path == name) {
					loss.Disks = append(loss.Disks, d.Id)
					dcs[w.Dc] = true
				}
			}
		}
		switch {
		case len(dcs) == 0:
			return loss, invalid("there is no %s %.100q; 'tiercel workers' and 'tiercel disks' list the names",
				kind, name)
		case len(dcs) > 1 && kind == "rack":
			return loss, invalid("several datacenters have a rack %q; use rack:DC/%[1]s", name)
		}
	}
	return loss, nil
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "what-if", format, args...)
}
