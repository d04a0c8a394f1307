package disks

import (
	"path"
	"strings"
	"unicode"
	"unicode/utf8"

	"tiercel/cluster/model"
)

const (
	// MaxPerNode limits the paths that a node uses as disks.
	MaxPerNode = 64
	// MinCapacityBytes is the least capacity that has room for one volume of each tier.
	MinCapacityBytes = 64 << 20

	maxPathBytes = 255
	op           = "use disk"
)

// CheckPath returns invalid_argument unless a node may use p as a disk, next to its data directory and its other disks.
func CheckPath(p, dataDir string, others []string) error {
	invalid := func(format string, args ...any) error {
		return model.Errorf(model.CodeInvalidArgument, op, format, args...)
	}
	switch {
	case len(p) > maxPathBytes || !utf8.ValidString(p) || strings.ContainsFunc(p, unicode.IsControl):
		return invalid("the path of a disk must be at most %d bytes of printable text", maxPathBytes)
	case !path.IsAbs(p):
		return invalid("%q is not an absolute path", p)
	case len(others) >= MaxPerNode:
		return invalid("a node has at most %d disks; run a second node with the same --host", MaxPerNode)
	case contains(p, dataDir) || contains(dataDir, p):
		return invalid("%s overlaps the data directory %s; use separate directories", p, dataDir)
	}
	for _, other := range others {
		if contains(p, other) || contains(other, p) {
			return invalid("%s overlaps the disk %s; use separate directories", p, other)
		}
	}
	return nil
}

// contains reports whether p is dir or is below it.
func contains(dir, p string) bool {
	return dir != "" && (p == dir || strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/"))
}
