package simtest

import (
	"bytes"
	"cmp"
	"fmt"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// This file checks the memory of bodies: it is limited, it is returned, and no actor reads it after its release.

// checkPart checks the limits of the parts in flight. The caller calls done when the part has its reply.
func (t *edgeTap) checkPart(m *messages.UploadPart) (done func()) {
	s := t.node.site
	content := cmp.Or(int64(m.Encoding.Model().ContentBytes), int64(len(m.Body)))
	if t.uploads[m.Upload] > 0 {
		s.count("concurrent part")
	}
	if int64(len(m.Body)) < content {
		s.count("compressed part")
	}
	if m.Encoding.GetKey() != 0 {
		s.count("encrypted part")
	}
	weight := content << t.node.config.Shrink
	t.uploads[m.Upload] += weight
	t.partBytes += weight
	if held, limit := t.node.edge.BodyMemory(); t.partBytes > held || held > limit {
		s.violate("parts of %d bytes are in flight, with %d of %d bytes of credit", t.partBytes, held, limit)
	}
	if t.uploads[m.Upload] > 4*model.MaxExtentBytes { // the window, and the last part
		s.violate("one upload has %d bytes in flight", t.uploads[m.Upload])
	}
	return func() {
		t.uploads[m.Upload] -= weight
		t.partBytes -= weight
	}
}

// heldCredit describes a node that holds credit for bodies, or returns "".
func (s *site) heldCredit() string {
	for _, h := range s.currentHosts() {
		e := s.nodes[h].edge
		if held, _ := e.BodyMemory(); held != 0 || e.Crowded() {
			return fmt.Sprintf("credit leaks: the idle node %s holds %d bytes; crowded: %t", h.name, held, e.Crowded())
		}
	}
	return ""
}

// checkBodies checks an append on arrival, even if its volume will reject it.
func (o *observer) checkBodies(m *messages.AppendRecords) {
	for _, item := range m.Items {
		if bytes.Contains(item.Body, []byte(runtime.ReleasedPattern)) {
			o.story.violate("%s receives a released buffer for %s", o.name, item.Path)
		}
	}
}

// screenedDisk checks all writes to a disk, even of records to which no file will refer.
type screenedDisk struct {
	vfs.FS
	host *host
}

func (d screenedDisk) Create(name string) (vfs.File, error) { return d.screen(d.FS.Create(name)) }

func (d screenedDisk) Open(name string) (vfs.File, error) { return d.screen(d.FS.Open(name)) }

func (d screenedDisk) screen(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return screenedFile{f, d.host}, nil
}

type screenedFile struct {
	vfs.File
	host *host
}

func (f screenedFile) WriteAt(p []byte, offset int64) (int, error) {
	if bytes.Contains(p, []byte(runtime.ReleasedPattern)) {
		f.host.story.violate("%s writes a released buffer to its disk", f.host.name)
	}
	return f.File.WriteAt(p, offset)
}
