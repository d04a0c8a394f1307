package placement

import "fmt"

// FullUpTo names the limit that a full disk has reached: the configured share (0 for none), or else its reserve.
func FullUpTo(total, free uint64, readOnlyShare float64) string {
	if readOnlyShare > 0 && readOnlyShare < 1 && total > 0 {
		if used := 1 - float64(free)/float64(total); used >= readOnlyShare {
			return fmt.Sprintf("up to disk.read_only_used_share (%g)", readOnlyShare)
		}
	}
	return "up to the reserve"
}
