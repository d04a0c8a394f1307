package archive

import (
	"fmt"
	"strconv"
	"unicode/utf8"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// LostFound is where a recovery puts the data that the recovered catalog does not know.
const LostFound = "/lost+found"

// LostPath returns the path under LostFound for a record or an upload: the original path plus a unique suffix. A path
// that gets too long is truncated; LostMeta keeps the full one.
func LostPath(generation uint64, original string, volume, offset uint64, part uint32) string {
	suffix := fmt.Sprintf("~%d-%d", volume, offset)
	if part > 0 {
		suffix += fmt.Sprintf(".part-%d", part)
	}
	path := fmt.Sprintf("%s/%d%s", LostFound, generation, model.Destination(original))
	if room := model.MaxPathBytes - len(suffix); len(path) > room {
		path = path[:room]
		// The cut may have split a character.
		for !utf8.ValidString(path) {
			path = path[:len(path)-1]
		}
	}
	return path + suffix
}

// LostMeta returns the metadata of a file under LostFound: its original path and part number.
func LostMeta(original string, part uint32) map[string]string {
	meta := map[string]string{"original-path": original}
	if part > 0 {
		meta["part"] = strconv.FormatUint(uint64(part), 10)
	}
	return meta
}

// LostPart returns the part number in the result of LostMeta.
func LostPart(meta map[string]string) uint64 {
	part, _ := strconv.ParseUint(meta["part"], 10, 32) // 0 without one
	return part
}

// Identical reports whether two files of one path, which may be nil, are known to have the same content.
func Identical(a, b *messages.FileRow) bool {
	// Either both rows come from the same write, or their hashes or records prove the content equal. Differ compares
	// only size and CRC, which can prove a difference, but not equality.
	return (!messages.Differ(a, b) && a.WriteID() == b.WriteID()) || messages.EqualContent(a, b)
}

// Extends reports whether a copy from before a recovery has more than the row of its volume describes. A copy of an
// older generation never has: the volume was reopened because its end was not acknowledged.
func Extends(row *messages.VolumeRow, generation, end uint64) bool {
	return generation > row.Generation || (generation == row.Generation && end > row.SealedEnd)
}

// LostEncryption returns how a file that consists of a found record is encrypted. The name of its key and the verifier
// of a customer's key were only in the lost row.
func LostEncryption(e *messages.Extent) *messages.Encryption {
	// The key id 0 means that the record is not encrypted. Any of the cluster's keys is reported as the default one.
	switch e.GetEncoding().Model().Key {
	case 0:
		return nil
	case model.CustomerKeyID:
		return &messages.Encryption{Mode: uint32(model.WithCustomerKey)}
	}
	return &messages.Encryption{Mode: uint32(model.WithDefaultKey)}
}
