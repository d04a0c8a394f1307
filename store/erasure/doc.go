// Package erasure cuts the body of a record into Reed-Solomon fragments, and restores it from any k of them. It does no
// I/O.
//
// A body is a sequence of stripes of k blocks. Block i of each stripe belongs to fragment i, and m parity blocks belong
// to the other fragments. The last stripe has shorter blocks, and is padded with zeros. Every block has a checksum, so
// damage counts by stripe, and every reconstructed block is verified.
//
// A holder is a disk with one fragment, and a piece is the range of it that the holder returns. In a Read, a block is
// wanted if it has requested bytes, and useful if it is wanted or can help to reconstruct a wanted one.
//
// Read encode.go first, then read.go.
package erasure
