// Package checksum computes the CRC-32C of content in blocks. The checksums of a record and of a file follow from those
// of the blocks, so a process reads each byte only once for all three. It does no I/O and rejects nothing.
//
// A list of block checksums has four bytes for each block, little-endian, as in the header of a record.
//
// Read first: checksum.go.
package checksum
