package simtest

import (
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/doctor"
	"tiercel/cluster/model"
	"tiercel/internal/data/inspect"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// This file has what the operator of a seed does after the disaster. It runs the doctor, and executes the command lines
// that it prints. All that is left of the hosts is mounted on one machine, as n-2:data and n-2:/mnt/0.

func dirPath(h *host) string  { return string(h.name) + ":data" }
func diskPath(o *disk) string { return string(o.host.name) + ":" + o.path }

func (d *disaster) hostAt(path string) *host {
	name, _, _ := strings.Cut(path, ":")
	return d.story.hostOf(name)
}

func (d *disaster) diskAt(path string) *disk {
	disks := d.hostAt(path).disks
	return disks[slices.IndexFunc(disks, func(o *disk) bool { return diskPath(o) == path })]
}

// open implements recovery.OpenPath.
func (d *disaster) open(path string) (vfs.FS, error) {
	if h := d.hostAt(path); h != nil {
		for _, o := range d.sparedDisks(h) {
			if path == diskPath(o) || (o.path == "" && path == dirPath(h)) {
				return o.FS(), nil
			}
		}
	}
	return nil, fs.ErrNotExist
}

// identity returns the node.yaml of a stopped host.
func (d *disaster) identity(h *host) datadir.NodeFile {
	dir, err := datadir.Open(h.node.FS().Copy(), randomReader{d.story.random}, true)
	require.NoError(d.t, err)
	return dir.Identity()
}

func (d *disaster) nodeID(h *host) string { return string(d.identity(h).NodeID) }

// doctor runs the doctor on what is left of some stopped hosts. If the new cluster runs, it answers.
func (d *disaster) doctor(running bool, hosts ...*host) (doctor.Findings, []doctor.Step) {
	m := inspect.Machine{Open: d.open, Random: randomReader{d.story.random}, Now: d.story.world.Now()}
	for _, h := range hosts {
		for _, o := range d.sparedDisks(h) {
			if o.path == "" {
				m.DataDirs = append(m.DataDirs, dirPath(h))
			} else {
				m.Disks = append(m.Disks, diskPath(o))
			}
		}
	}
	f := m.Examine()
	if running {
		f.Cluster = d.clusterFindings()
	}
	if f.NeedsRecovery() {
		f.Recovery = m.PreviewRecovery(f)
	}
	steps := doctor.Advise(f)
	d.logf("doctor: %v", steps)
	return f, steps
}

// clusterFindings returns what the doctor learns from the status and the list of workers.
func (d *disaster) clusterFindings() *doctor.Cluster {
	require.True(d.t, d.story.world.RunUntil(d.hasMaster, time.Minute), "%s", d.story.state())
	master := d.story.master()
	row := master.catalog.Cluster()
	c := &doctor.Cluster{
		ID: row.ClusterId, HasMaster: true, Master: master.node.Address(), Generation: row.Generation,
		Members: map[string][]string{},
	}
	for id, h := range d.nodeIDs {
		switch w, known := master.catalog.Worker(string(h.name)); {
		case !known:
		case w.State == messages.WorkerState_LEFT:
			c.Removed = append(c.Removed, id)
		default:
			c.Members[id] = []string{}
			for _, o := range w.Disks {
				if o.State != messages.DiskState_DISK_REMOVED {
					c.Members[id] = append(c.Members[id], o.Id)
				}
			}
		}
	}
	return c
}

func (d *disaster) hasMaster() bool {
	m := d.story.master()
	return m != nil && m.node.Up() && m.ready
}

// createCluster gets a master from what is left, and reports whether anything has a catalog.
func (d *disaster) createCluster() bool {
	if d.random.IntN(2) == 0 && d.guess() {
		return true
	}
	s := d.story
	f, steps := d.doctor(false, s.hosts...)
	d.keepsIt = slices.ContainsFunc(f.Directories, func(dir doctor.Directory) bool { return dir.Log == doctor.Intact })
	for _, step := range steps {
		if words := strings.Fields(step.Command); len(words) > 0 && words[1] == "server" {
			h := d.hostAt(flagValues(words, "--data-dir")[0])
			h.gone = false
			h.node.Restart()
		}
	}
	s.world.RunUntil(d.hasMaster, 40*time.Second)
	s.world.Run(3 * time.Second)
	if d.hasMaster() {
		s.count("majority survived")
		d.host = s.master()
		for _, h := range s.currentHosts() {
			if h.node.Up() && h.ready {
				h.keepUp()
			} else {
				h.turnOff(false)
			}
		}
		return true
	}
	for _, h := range s.hosts {
		h.turnOff(false)
	}
	f, steps = d.doctor(false, s.hosts...)
	for _, step := range steps {
		switch words := strings.Fields(step.Command); {
		case len(words) == 0:
		case words[1] == "takeover":
			h := d.hostAt(flagValues(words, "--data-dir")[0])
			done, err := d.takeOver(h)
			require.NoError(d.t, err)
			at := slices.IndexFunc(f.Directories, func(dir doctor.Directory) bool { return dir.Path == dirPath(h) })
			require.Equal(d.t, done.Left.Files, f.Directories[at].Takeover.Files, "the doctor's preview")
			return true
		case words[1] == "recover":
			report, err := d.recover(words)
			require.NoError(d.t, err)
			require.Equal(d.t, report.Elsewhere, f.Recovery.Elsewhere, "the doctor's preview")
			return true
		case slices.Contains(words, "restore-catalog") && d.saved != nil:
			d.restore()
			return true
		}
	}
	require.False(d.t, d.keepsIt, "a log is intact, but the doctor knows no command")
	_, err := d.recover(d.recoverFrom(s.hosts...))
	require.Error(d.t, err, "the disks have an archive, but the doctor knows no command")
	s.count("no catalog left")
	return false
}

// guess runs a command on any host without asking the doctor, and reports whether it has created a cluster.
func (d *disaster) guess() bool {
	h, err := d.shuffled(d.story.hosts)[0], error(nil)
	if d.stale != nil && d.random.IntN(3) != 0 {
		h = d.stale
	}
	switch {
	case d.saved != nil && d.random.IntN(2) == 0:
		d.restore()
	case d.fates[h] == fateIntact && d.random.IntN(4) != 0:
		d.keepsIt = true
		_, err = d.takeOver(h)
	default:
		_, err = d.recover(d.recoverFrom(h))
	}
	if err != nil {
		d.logf("refused: %v", err)
	}
	return err == nil
}

// recoverFrom returns the command that recovers from all that is left of some hosts.
func (d *disaster) recoverFrom(hosts ...*host) []string {
	words := []string{"tiercel", "recover", "--discard-log"}
	for _, h := range hosts {
		for _, o := range d.sparedDisks(h) {
			if o.path == "" {
				words = append(words, "--data-dir", dirPath(h))
			} else {
				words = append(words, "--disk", diskPath(o))
			}
		}
	}
	if !slices.Contains(words, "--data-dir") && slices.Contains(words, "--disk") {
		words = append(words, "--data-dir", "EMPTY-DIR")
	}
	return words
}

func flagValues(words []string, flag string) (values []string) {
	for i, word := range words {
		if word == flag {
			values = append(values, words[i+1])
		}
	}
	return values
}

func (d *disaster) takeOver(h *host) (*actors.Takeover, error) {
	d.logf("takeover on %s", h.name)
	done, err := actors.TakeOver(h.node.FS(), h.openOffline, randomReader{d.story.random}, actors.TakeoverLongestLog)
	if err != nil {
		return nil, err
	}
	d.story.count("takeover")
	require.NotNil(d.t, done.Left, done.LeftUnknown)
	own := d.recordsOn(h.allDisks())
	d.startMaster(h)
	// The preview counts the copies of workers without a log as complete, and no file that was lost before.
	onlyVoters := len(done.Superseded) == len(d.story.hosts)-1
	d.checkPreview(own, done.Left.Files, onlyVoters)
	return done, nil
}

// recover executes a command line of `tiercel recover`. Unless that has --worker, it starts the new master.
func (d *disaster) recover(words []string) (*recovery.Report, error) {
	d.logf("%s", strings.Join(words, " "))
	opt := recovery.Options{
		Disks: flagValues(words, "--disk"), OpenDisk: d.open, Random: randomReader{d.story.random},
		DiscardLog: slices.Contains(words, "--discard-log"), NewID: slices.Contains(words, "--new-id"),
		Now: d.story.world.Now(), Apply: true,
	}
	var named []*disk
	for _, path := range opt.Disks {
		named = append(named, d.diskAt(path))
	}
	var first *host
	empty := vfs.NewMemFS(1)
	for _, path := range flagValues(words, "--data-dir") {
		h, dir := d.hostAt(path), empty
		if h == nil {
			h = named[0].host
		} else {
			dir, named = h.node.FS(), append(named, h.dataDir())
		}
		if first == nil {
			first = h
		}
		opt.Dirs = append(opt.Dirs, recovery.Dir{Name: path, FS: dir, Node: h.name, NewNode: d.story.nextName()})
	}
	if slices.Contains(words, "--worker") {
		return recovery.AsWorker(opt)
	}
	own := d.recordsOn(named)
	report, err := recovery.Recover(opt)
	if err != nil {
		return nil, err
	}
	d.story.count("recover")
	if report.Dirs[0].Node != first.name {
		d.story.count("removed first voter")
		delete(d.fates, first) // its disks are in use again
		first = d.story.succeed(first, opt.Dirs[0].FS.(*vfs.MemFS))
		first.turnOff(false)
	} else if d.fates[first] == fateSystemDisk {
		d.installSystemDisk(first, empty)
	}
	d.startMaster(first)
	d.checkPreview(own, report.Elsewhere, true)
	return report, nil
}

func (d *disaster) restore() {
	d.logf("restore")
	d.story.count("restore")
	dir := vfs.NewMemFS(1)
	_, err := recovery.Restore(recovery.Options{
		Dirs: []recovery.Dir{{Name: "new", FS: dir}}, Backup: *d.saved, Random: randomReader{d.story.random},
		Now: d.story.world.Now(),
	})
	require.NoError(d.t, err)
	d.story.watch, d.keepsIt = newWatched(), true
	d.host = d.story.addHostWith(dir)
	for _, h := range d.story.hosts {
		h.tune = h.joinOthers
	}
	d.waitReady()
}

// joinOthers sets --join, which the hosts of a story with a single node lack otherwise.
func (h *host) joinOthers(opt *actors.Options) { opt.Join = h.story.joinList(h) }

func (d *disaster) installSystemDisk(h *host, dir *vfs.MemFS) {
	h.node.ReplaceDisk(dir, h.node.Incarnation()+1000)
	h.index.close()
	h.rejoins, h.epoch, h.index = true, model.Epoch{}, storedIndex{}
	d.fates[h] = fateIntact
}

func (d *disaster) startMaster(h *host) {
	d.story.watch = newWatched() // the new catalog may be older
	d.host = h
	h.turnOn()
	d.waitReady()
}

// checkPreview compares the number of files that a command has called unreadable with the records on its disks.
func (d *disaster) checkPreview(own storedRecords, previewed int64, exact bool) {
	all, missing, lostBefore := d.filesOf(d.host), 0, 0
	starts := d.host.catalog.Cluster().TermStarts
	startedAt := starts[len(starts)-1].Index
	for _, path := range all.paths() {
		file := all[path]
		row, _ := d.host.catalog.Volume(file.Extents[0].Volume)
		if own.hold(file) || row.CreatedAt > startedAt {
			continue
		}
		missing++
		if len(row.Lost) > 0 {
			lostBefore++
		}
		if d.records.hold(file) && row.Scheme().Coded() {
			d.story.count("coded file rescued")
		}
		if !d.records.hold(file) && d.records.holdCopy(file) {
			d.story.count("moved file rescued")
		}
	}
	require.LessOrEqual(d.t, previewed, int64(missing), "the preview counts files that can be read")
	if exact {
		require.GreaterOrEqual(d.t, previewed, int64(missing-lostBefore), "the preview omits unreadable files")
	}
}
