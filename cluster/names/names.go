package names

import (
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

var (
	// ID matches the id of a node or a disk in a text.
	ID       = regexp.MustCompile(`\bn-[0-9a-f]{16}(\.[0-9a-f]{8})?\b`)
	syntax   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
	reserved = regexp.MustCompile(`^(n-[0-9a-f]{16}(\.[0-9a-f]{8})?|[0-9a-f]{32})$`) // such an id, or a machine id
)

// maxListed limits the names in an error message.
const maxListed = 16

// Valid reports whether a node can have this name.
func Valid(name string) bool { return syntax.MatchString(name) && !reserved.MatchString(name) }

// Table has the names of a cluster's nodes and disks. It is immutable, and its zero value is empty.
type Table struct {
	names map[string]string   // by id; the id itself if there is no valid name
	ids   map[string][]string // by the words that select them
}

// Of returns the table of these workers. nodes has the node id of each row.
func Of(nodes []string, rows []*messages.WorkerRow) Table {
	t := Table{names: map[string]string{}, ids: map[string][]string{}}
	// A word belongs to all nodes that claim it in the first pass, which is for members. Nodes that have left get only
	// the words that remain, so a replacement can use the name of its predecessor without a suffix.
	for _, left := range []bool{false, true} { // members have priority
		claims := map[string][]string{}
		for i, row := range rows {
			if (row.State == messages.WorkerState_LEFT) != left {
				continue
			}
			node := nodes[i]
			for _, word := range wordsFor(node, row) {
				claims[word] = append(claims[word], node)
			}
		}
		for i, row := range rows {
			for _, word := range wordsFor(nodes[i], row) {
				if t.ids[word] == nil {
					t.ids[word] = claims[word]
				}
			}
		}
	}
	for i, id := range nodes {
		words := wordsFor(id, rows[i])
		// The name is the first word that selects only this node. The id is the last word, so there always is one.
		t.names[id] = words[slices.IndexFunc(words, func(word string) bool {
			return word == id || slices.Equal(t.ids[word], []string{id})
		})]
		t.nameDisks(id, rows[i].Disks)
	}
	return t
}

// nameDisks names each disk WORKER:PATH, unless that could also mean another disk, such as its replacement.
func (t Table) nameDisks(node string, disks []*messages.DiskRow) {
	for _, d := range disks {
		shared := slices.ContainsFunc(disks, func(other *messages.DiskRow) bool {
			return other != d && other.Path == d.Path && other.State != messages.DiskState_DISK_REMOVED
		})
		switch {
		case d.Id == node: // the data directory has the name of its node
		case shared || d.Path == "":
			t.names[d.Id] = d.Id
		default:
			t.names[d.Id] = t.names[node] + ":" + d.Path
		}
	}
}

// wordsFor returns the words that may select a node, the most readable first. The last one is its id.
func wordsFor(id string, row *messages.WorkerRow) []string {
	for _, name := range []string{row.Name, row.Host} {
		if digits := strings.TrimPrefix(id, "n-"); Valid(name) {
			return []string{name, name + "@" + digits[:min(4, len(digits))], name + "@" + digits, id}
		}
	}
	return []string{id}
}

// Name returns the name of a node or a disk, or "" if the table does not have it.
func (t Table) Name(id string) string { return t.names[id] }

// Resolve returns the id of the node that a word selects: its name, with or without a suffix, or its id. It returns an
// unknown word unchanged, and an error if several nodes share the name.
func (t Table) Resolve(word string) (string, error) {
	ids := t.ids[word]
	switch len(ids) {
	case 0:
		return word, nil
	case 1:
		return ids[0], nil
	}
	var choices []string
	for _, id := range ids[:min(len(ids), maxListed)] {
		choices = append(choices, t.names[id])
	}
	return "", model.Errorf(model.CodeInvalidArgument, "find worker",
		"%d workers are named %s; use one of these names: %s", len(ids), word, strings.Join(choices, ", "))
}
