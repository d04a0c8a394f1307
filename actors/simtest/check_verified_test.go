package simtest

import (
	"fmt"
	"path"

	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// This file checks the premise of invariant 7: a disk confirms a copy only if it has read all of it since the order.

// readMeter is a disk that counts the bytes read past the page cache, by base name.
type readMeter struct {
	vfs.FS
	bytes    map[string]uint64
	mustRead map[uint64]uint64 // by replica generation; see noteVerify
}

// OpenDirect implements vfs.FS.
func (m readMeter) OpenDirect(name string) (vfs.File, error) {
	f, err := m.FS.OpenDirect(name)
	if err != nil {
		return nil, err
	}
	return meteredFile{f, m, path.Base(name)}, nil
}

func (m readMeter) ofVolume(id uint64) uint64 { return m.bytes[fmt.Sprintf("%d.vol", id)] }

type meteredFile struct {
	vfs.File
	meter readMeter
	name  string
}

// ReadAt implements vfs.File.
func (f meteredFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	f.meter.bytes[f.name] += uint64(n)
	return n, err
}

// noteVerify records what the meter must reach. A repeated order may share the work of the first.
func (o *observer) noteVerify(d *disk, m *messages.VerifyCopy) {
	meter := o.reads[d]
	if _, repeated := meter.mustRead[m.ReplicaGen]; !repeated && m.SealedEnd > volume.DataStart {
		meter.mustRead[m.ReplicaGen] = meter.ofVolume(m.Volume) + m.SealedEnd - volume.DataStart
	}
}

func (o *observer) checkVerified(d *disk, m *messages.VerifyCopyReply) {
	meter := o.reads[d]
	if read, must := meter.ofVolume(m.Volume), meter.mustRead[m.ReplicaGen]; read < must {
		o.story.violate("%s confirms volume %d without having read %d of its bytes", d.id(), m.Volume, must-read)
	}
	delete(meter.mustRead, m.ReplicaGen)
	o.story.count("verification checked")
}
