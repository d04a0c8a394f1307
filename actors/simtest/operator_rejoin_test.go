package simtest

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/worker"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// This file has how the operator of a seed brings the other hosts and their disks back to the new cluster.

// rejoin follows the doctor on the machine of a stopped host until that serves. Sometimes the operator first starts it
// as it is.
func (d *disaster) rejoin(h *host) {
	if d.fates[h] != fateSystemDisk && d.random.IntN(2) == 0 && d.serve(h) {
		return
	}
	_, steps := d.doctor(true, h)
	serves := false
	for _, step := range steps {
		switch words := strings.Fields(step.Command); {
		case len(words) == 0:
		case words[1] == "recover":
			_, err := d.recover(words)
			require.NoError(d.t, err)
		case words[1] == "server":
			serves = d.serve(h)
			require.True(d.t, serves, "%s does not serve after the doctor's steps: %v: %s", h.name, h.node.Halted(),
				d.story.state())
		case words[1] == "disks":
			d.addDisk(words[len(words)-1])
		default:
			require.FailNow(d.t, "unexpected advice for a cluster with a master", step.Command)
		}
	}
}

// addDisk moves a removed disk to the master's machine, and adds it there.
func (d *disaster) addDisk(path string) {
	old, to := d.diskAt(path), d.story.master()
	d.logf("disks add %s %s", to.name, path)
	moved := &disk{diskModel: old.diskModel, host: to, path: mountPath(len(to.disks))}
	moved.load(old.FS().Copy())
	old.lost = true
	old.pullOut()
	to.disks = append(to.disks, moved)
	moved.putBack()
	d.host = to
	require.Nil(d.t, ask[*messages.AddDiskReply](d.probe, messages.WorkerPath,
		&messages.AddDisk{Header: d.header(), Path: moved.path}).Error)
	to.mounts = append(slices.Clone(to.mounts), worker.Mount{Path: moved.path, DiskType: moved.diskType})
}

// serve starts a stopped host with --join, and reports whether it has joined the new cluster.
func (d *disaster) serve(h *host) bool {
	s, cluster := d.story, d.clusterFindings()
	d.logf("server on %s", h.name)
	if d.fates[h] == fateSystemDisk {
		if w, _ := s.masterCatalog().Worker(string(h.name)); w.GetState() == messages.WorkerState_LEFT {
			h = s.succeed(h, vfs.NewMemFS(1))
		} else {
			d.installSystemDisk(h, vfs.NewMemFS(1))
		}
	} else if id := d.identity(h); id.Abandoned || d.nodeIDs[string(id.NodeID)] != h {
		h = s.succeed(h, h.node.FS())
	}
	joined := func() bool {
		return h.node.Up() && h.ready && h.data.Dir.Identity().Generation == cluster.Generation
	}
	for again := true; again; again = errors.Is(h.node.Halted(), runtime.ErrStartAgain) && !h.node.Up() {
		if h.gone = false; !h.node.Up() {
			h.node.Restart()
		}
		s.world.RunUntil(func() bool { return joined() || !h.node.Up() }, 30*time.Second)
		s.world.Run(time.Second) // a removed node learns that with its first heartbeat
	}
	if !s.world.RunUntil(func() bool { return joined() || !h.node.Up() }, 10*time.Second) || !joined() {
		h.turnOff(false)
		return false
	}
	h.keepUp()
	return true
}

// succeed starts a new node with the disks of a stopped host. The simulator names a node after its machine, so this is
// a new machine.
func (s *story) succeed(old *host, dataDir *vfs.MemFS) *host {
	h := &host{story: s, number: len(s.hosts) + 1, name: s.nextName(), mounts: old.mounts}
	h.tune = h.joinOthers
	h.start(dataDir, nil)
	for _, former := range old.disks {
		moved := &disk{diskModel: former.diskModel, host: h, path: former.path}
		moved.load(former.FS().Copy())
		h.disks = append(h.disks, moved)
		moved.putBack()
	}
	return h
}
