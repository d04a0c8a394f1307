package names

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Host is a machine with at least one worker that has not left.
type Host struct {
	ID    string // see WorkerRow.HostID
	Name  string // unique in the cluster
	Nodes []string
}

// Hosts is a list of hosts, sorted by name.
type Hosts []Host

// HostsOf groups workers by host. A host's name is the label that an operator has set, or else its hostname. Machines
// that share a hostname get a suffix from their id, such as localhost@3f2a. nodes has the node id of each row.
func HostsOf(nodes []string, rows []*messages.WorkerRow) (hosts Hosts) {
	var words [][]string // the possible names of each host, the most readable first
	index := map[string]int{}
	// claims counts the hosts that could have each name. A host gets the first of its names that no other host claims.
	claims := map[string]int{}
	for i, row := range rows {
		if row.State == messages.WorkerState_LEFT {
			continue
		}
		id := row.HostID(nodes[i])
		if _, known := index[id]; !known {
			own := []string{id}
			// Otherwise the id is the only name: it equals the hostname, or the worker has reported no usable one.
			if Valid(row.Hostname) && row.Hostname != id {
				own = []string{row.Hostname, row.Hostname + "@" + id[:min(4, len(id))], id}
			}
			for _, word := range own {
				claims[word]++
			}
			index[id] = len(hosts)
			hosts = append(hosts, Host{ID: id, Name: id})
			words = append(words, own)
		}
		h := &hosts[index[id]]
		h.Nodes = append(h.Nodes, nodes[i])
	}
	for i, own := range words {
		if at := slices.IndexFunc(own, func(word string) bool { return claims[word] == 1 }); at >= 0 {
			hosts[i].Name = own[at]
		}
	}
	slices.SortFunc(hosts, func(a, b Host) int { return cmp.Compare(a.Name, b.Name) })
	return hosts
}

// ByNode returns the name of each node's host.
func (hosts Hosts) ByNode() map[string]string {
	out := make(map[string]string)
	for _, h := range hosts {
		for _, node := range h.Nodes {
			out[node] = h.Name
		}
	}
	return out
}

// Find returns the host with this name or id, or not_found.
func (hosts Hosts) Find(word string) (Host, error) {
	var choices []string
	for _, h := range hosts {
		if h.Name == word || h.ID == word {
			return h, nil
		}
		choices = append(choices, h.Name)
	}
	if len(choices) > maxListed {
		choices = append(choices[:maxListed], "…")
	}
	return Host{}, model.Errorf(model.CodeNotFound, "find host",
		"there is no host %q; the hosts are %s", word, strings.Join(choices, ", "))
}
