package inventory

import "slices"

// ByDisk has the ids of the volumes with a member on each disk, ascending.
type ByDisk map[string][]uint64

// Move records that the members of a volume have changed from one set of disks to another.
func (b ByDisk) Move(id uint64, from, to []string) {
	for _, disk := range from {
		if at, found := slices.BinarySearch(b[disk], id); found && !slices.Contains(to, disk) {
			if b[disk] = slices.Delete(b[disk], at, at+1); len(b[disk]) == 0 {
				delete(b, disk)
			}
		}
	}
	for _, disk := range to {
		ids := b[disk]
		if len(ids) == 0 || ids[len(ids)-1] < id {
			b[disk] = append(ids, id)
		} else if at, found := slices.BinarySearch(ids, id); !found {
			b[disk] = slices.Insert(ids, at, id)
		}
	}
}
