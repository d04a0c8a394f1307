package simtest

import (
	"bytes"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/store/vfs"
)

// This file checks invariant 18: encrypted content never appears in clear on a disk.

const (
	plaintextMarker = "clear content"
	searchEvery     = 5 * time.Second
)

// mark writes markers into content if the seed has rules. That also makes it compressible.
func (m encodingMix) mark(content []byte) {
	for at := 16; m.on && at < len(content); at += 32 {
		copy(content[at:], plaintextMarker)
	}
}

// keepSearchingDisks searches all files of all disks for the marker, every few seconds.
func (s *site) keepSearchingDisks() {
	if !s.both.encoding.encrypt {
		return
	}
	s.world.At(searchEvery, s.keepSearchingDisks)
	for _, d := range s.currentDisks() {
		disk := d.FS().Copy() // so that the search triggers no fault
		for _, name := range disk.Names() {
			f, err := disk.OpenReadOnly(name)
			require.NoError(s.both.t, err)
			size, err := f.Size()
			require.NoError(s.both.t, err)
			content := make([]byte, size)
			require.NoError(s.both.t, vfs.ReadFull(f, content, 0))
			if bytes.Contains(content, []byte(plaintextMarker)) {
				s.violate("%s has encrypted content in clear, in %s", d.id(), name)
			}
		}
	}
}
