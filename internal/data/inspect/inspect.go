package inspect

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/doctor"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/internal/data/recovery"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

const op = "doctor"

// Machine has the directories to examine.
type Machine struct {
	DataDirs []string
	Disks    []string // that have moved, or whose data directory is lost
	Open     recovery.OpenPath
	Random   io.Reader
	Now      time.Time
	Stop     <-chan struct{} // interrupts the preview of a recovery; may be nil
}

func (m Machine) open(path string) (vfs.FS, error) {
	fsys, err := m.Open(path)
	if err != nil {
		return nil, err
	}
	return vfs.DryRun(fsys), nil
}

// Examine returns the findings about the directories and the disks. Whatever cannot be read is a finding, too.
func (m Machine) Examine() doctor.Findings {
	f := doctor.Findings{Directories: []doctor.Directory{}, Disks: []doctor.Disk{}}
	for _, path := range m.DataDirs {
		f.Directories = append(f.Directories, m.directory(path))
	}
	for _, path := range m.Disks {
		f.Disks = append(f.Disks, m.disk(path))
	}
	return f
}

func (m Machine) disk(path string) doctor.Disk {
	fsys, err := m.open(path)
	if err != nil {
		return doctor.Disk{Path: path, Problem: text(err)}
	}
	defer fsys.Close()
	switch content, err := datadir.ExamineDisk(fsys); {
	case err != nil:
		return doctor.Disk{Path: path, Problem: text(err)}
	case content.Disk == nil:
		return doctor.Disk{Path: path, Problem: "it has no disk.yaml"}
	default:
		return doctor.Disk{
			Path: path, InUse: datadir.IsLocked(fsys), ID: content.Disk.DiskID, Node: string(content.Disk.NodeID),
			ClusterID: string(content.Disk.ClusterID),
		}
	}
}

func (m Machine) directory(path string) doctor.Directory {
	d := doctor.Directory{Path: path, State: doctor.Empty}
	fsys, err := m.open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return d
	}
	if err == nil {
		defer fsys.Close()
		err = m.examine(&d, fsys)
	}
	switch {
	case model.ReasonOf(err) == model.ReasonInUse:
		d.State = doctor.Running
		d.WaitingFor = datadir.WaitingFor(fsys)
	case err != nil:
		d = doctor.Directory{Path: path, State: doctor.Unreadable, Problem: text(err)}
	}
	return d
}

// examine fills in d. It returns an error if the directory is in use, or if its state cannot be known.
func (m Machine) examine(d *doctor.Directory, fsys vfs.FS) error {
	if isNew, err := datadir.IsNew(fsys); err != nil || isNew {
		return err
	}
	// The last argument matters only for a new directory, which this is not.
	dir, err := datadir.Open(fsys, m.Random, false)
	if err != nil {
		return err
	}
	defer dir.Close()
	node := dir.Identity()
	d.State = doctor.Stopped
	d.Node = string(node.NodeID)
	d.ClusterID = string(node.Cluster())
	d.Generation = node.Generation
	d.SupersededBy = node.SupersededBy
	d.ByTakeover = node.Abandoned
	d.Stale = node.StaleAt != 0
	d.Peers = node.Peers
	// With the mark of the disks, a data directory that was rolled back shows as a log that has lost its end. The dry
	// run keeps this write off the disk.
	if err := recovery.RaiseLogMark(dir, m.open, m.Disks...); err != nil {
		return err
	}
	disks, err := recovery.OpenDisks(dir, m.open, m.Disks...)
	if err != nil {
		return err
	}
	defer disks.Close()
	for _, missing := range disks.Missing {
		d.MissingDisks = append(d.MissingDisks, disks.WhyMissing(missing))
	}
	return examineLog(d, fsys, node, disks.Open)
}

func examineLog(d *doctor.Directory, fsys vfs.FS, node datadir.NodeFile, disks []*recovery.Disk) error {
	d.Log = doctor.NoLog
	// A node that has joined and never was a voter or a learner has no log.
	if node.Joined && !node.HeldLog {
		return nil
	}
	// The log is opened read-only (true).
	end, err := recovery.ReadLog(op, fsys, node, true)
	switch {
	// This user cannot read the log, or this program does not know its format. Calling it unusable could lead to the
	// advice to discard a good log.
	case errors.Is(err, fs.ErrPermission), model.ReasonOf(err) == model.ReasonFormat:
		return err // the log may be intact
	case err != nil:
		d.Log = doctor.Unusable
		d.Problem = whyUnusable(fsys, node, err)
		return nil
	}
	d.Log = doctor.Intact
	d.End = logconf.End{Self: node.RaftID, Term: end.Term, Last: end.Last, Conf: end.Conf}
	others := logconf.Others(end.Conf, node.RaftID)
	// The only member of a log has nobody to take over from.
	if len(others) == 0 {
		return nil
	}
	preview := &doctor.Takeover{LogEnd: end.Last, LastWrite: end.LastWritten}
	if left, err := recovery.LeftBehind(op, fsys, disks, node.RaftID, others); err != nil {
		preview.Unknown = text(err)
	} else {
		preview.Files = left.Files
		preview.Bytes = left.Bytes
		preview.Adoptable = left.Adoptable
		d.Removed = left.Removed
	}
	// A takeover is offered only if this node is still a member of the log, and was not removed from the cluster.
	if logconf.Contains(end.Conf, node.RaftID) && !slices.Contains(d.Removed, node.RaftID) {
		d.Takeover = preview
	}
	return nil
}

// whyUnusable describes an error of recovery.ReadLog without its advice, which may contradict that of the doctor.
func whyUnusable(fsys vfs.FS, node datadir.NodeFile, err error) string {
	if lost, _ := datadir.LostLog(fsys, node); lost != "" {
		return lost
	}
	return firstSentence(text(err))
}

// PreviewRecovery runs `tiercel recover` without --yes over the stopped directories and the disks.
func (m Machine) PreviewRecovery(f doctor.Findings) *doctor.Recovery {
	// Without DiscardLog, the preview would be refused if any directory has an intact log.
	opt := recovery.Options{OpenDisk: m.open, Random: m.Random, Now: m.Now, Stop: m.Stop, DiscardLog: true}
	for _, d := range f.Directories {
		if d.State != doctor.Stopped {
			continue
		}
		fsys, err := m.open(d.Path)
		if err != nil {
			return &doctor.Recovery{Problem: text(err)}
		}
		defer fsys.Close()
		opt.Dirs = append(opt.Dirs, recovery.Dir{Name: d.Path, FS: fsys})
	}
	// A recovery needs a directory. An empty one stands in for the lost directory of the first disk's node.
	if len(opt.Dirs) == 0 {
		opt.Dirs = []recovery.Dir{{Name: "an empty directory", FS: vfs.NewMemFS(1)}}
	}
	for _, d := range f.Disks {
		if d.Problem == "" {
			opt.Disks = append(opt.Disks, d.Path)
		}
	}
	report, err := recovery.Recover(opt)
	if err != nil {
		return &doctor.Recovery{Problem: text(err)}
	}
	return &doctor.Recovery{
		LogIndex: report.JournalTo, Files: report.Files, Elsewhere: report.Elsewhere, LastWrite: report.LastWritten,
	}
}

func firstSentence(s string) string {
	first, _, _ := strings.Cut(s, ". ")
	return first
}

// text returns an error without its operation and code.
func text(err error) string { return messages.FromError(err).GetMessage() }
