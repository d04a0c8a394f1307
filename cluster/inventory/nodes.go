package inventory

import "slices"

// ByNode has the ids of the volumes with a member on each node, ascending.
type ByNode map[string][]uint64

// Move records that the members of a volume have changed from one set of nodes to another.
func (b ByNode) Move(id uint64, from, to []string) {
	for _, node := range from {
		if at, found := slices.BinarySearch(b[node], id); found && !slices.Contains(to, node) {
			if b[node] = slices.Delete(b[node], at, at+1); len(b[node]) == 0 {
				delete(b, node)
			}
		}
	}
	for _, node := range to {
		ids := b[node]
		if len(ids) == 0 || ids[len(ids)-1] < id {
			b[node] = append(ids, id)
		} else if at, found := slices.BinarySearch(ids, id); !found {
			b[node] = slices.Insert(ids, at, id)
		}
	}
}
