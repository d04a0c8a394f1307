package image

import (
	"fmt"
	"strconv"
	"strings"
)

// This file writes the POSIX pax format (IEEE Std 1003.1, "pax"). It does not use archive/tar, which promises a valid
// archive but not the same bytes in the next version of Go. All entries belong to root, are readable by everybody, and
// have the time 0.

// BlockBytes is the unit of a tar stream.
const BlockBytes = 512

// TrailerBytes is the number of zeros that end a layer.
const TrailerBytes = 2 * BlockBytes

const (
	typeFile, typeDirectory, typeExtended = '0', '5', 'x'
	fileMode, directoryMode               = 0o644, 0o755

	maxPlainNameBytes = 100
	maxPlainSizeBytes = 1<<33 - 1 // eleven octal digits
)

// AppendHeaders appends all that precedes the content of a file in a layer: an entry for each of its directories that
// the previous file is not in, and its own header. Paths are relative. previous is empty for the first file.
func AppendHeaders(dst []byte, previous, path string, sizeBytes uint64) []byte {
	// Runtimes detect compression by the first bytes of a layer, whatever its media type says. Those must not be a
	// name, which could begin with "BZh" like bzip2. So a layer begins with an extended header.
	first := previous == ""
	// Paths come in byte order, so the files of a directory are consecutive, and no directory is written twice.
	for end := range len(path) {
		if dir := path[:end+1]; path[end] == '/' && !strings.HasPrefix(previous, dir) {
			dst = appendEntry(dst, dir, typeDirectory, directoryMode, 0, first)
			first = false
		}
	}
	return appendEntry(dst, path, typeFile, fileMode, sizeBytes, first)
}

// PaddingBytes returns the number of zeros that follow content of a size.
func PaddingBytes(sizeBytes uint64) uint64 { return -sizeBytes % BlockBytes }

// appendEntry appends a header, after an extended header with the values that do not fit into it. With extended,
// the name is always among those.
func appendEntry(dst []byte, name string, kind byte, mode, sizeBytes uint64, extended bool) []byte {
	var records []byte
	fits := len(name) <= maxPlainNameBytes && !strings.ContainsFunc(name, func(r rune) bool { return r > '~' })
	if extended || !fits {
		records = appendRecord(records, "path", name)
	}
	if !fits {
		name = "@long-name"
	}
	if sizeBytes > maxPlainSizeBytes {
		records = appendRecord(records, "size", strconv.FormatUint(sizeBytes, 10))
		sizeBytes = 0
	}
	if n := uint64(len(records)); n > 0 {
		dst = append(appendBlock(dst, "@pax", typeExtended, fileMode, n), records...)
		dst = append(dst, make([]byte, PaddingBytes(n))...)
	}
	return appendBlock(dst, name, kind, mode, sizeBytes)
}

// appendRecord appends "LENGTH KEY=VALUE\n". The length includes its own digits.
func appendRecord(dst []byte, key, value string) []byte {
	rest := " " + key + "=" + value + "\n"
	length := len(rest)
	for length != len(rest)+len(strconv.Itoa(length)) {
		length++
	}
	return append(strconv.AppendInt(dst, int64(length), 10), rest...)
}

// appendBlock appends a ustar header.
func appendBlock(dst []byte, name string, kind byte, mode, sizeBytes uint64) []byte {
	const modeAt, checksumAt, kindAt, magicAt = 100, 148, 156, 257
	var block [BlockBytes]byte
	copy(block[:], name)
	// The mode, the user, the group, the size, the time, and the checksum, which counts as spaces in its own sum.
	copy(block[modeAt:], fmt.Sprintf("%07o\x00%07o\x00%07o\x00%011o\x00%011o\x00%8s", mode, 0, 0, sizeBytes, 0, ""))
	block[kindAt] = kind
	copy(block[magicAt:], "ustar\x0000")
	sum := 0
	for _, b := range block {
		sum += int(b)
	}
	copy(block[checksumAt:], fmt.Sprintf("%06o\x00", sum))
	return append(dst, block[:]...)
}
