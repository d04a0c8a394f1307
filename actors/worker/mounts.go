package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/disks"
	"tiercel/cluster/model"
	"tiercel/store/datadir"
)

const (
	op = "use disk"
	// examineEvery is the pause between two examinations of a path without an open disk.
	examineEvery = 2 * time.Second
	// awaitLogEvery is how often an examined disk checks whether the log is open.
	awaitLogEvery = 10 * time.Millisecond
	// hangsAfter is the time without progress after which an attempt counts as hung. Another attempt begins when the
	// mount changes, or after a multiple of this time that doubles, because each hung call keeps a thread.
	hangsAfter = 5 * time.Second
	// maxClosing limits the handles that hang, and maxKnown the disks that the node remembers.
	maxClosing = 32 * disks.MaxPerNode
	maxKnown   = 2 * disks.MaxPerNode
)

// mount is a path that the node uses as a disk.
type mount struct {
	datadir.Mount
	listing  listing // change it only with setListing
	recorded bool    // it has had a disk, so it belongs into node.yaml

	handle    *handle // of the attempt in progress, or of the open disk
	examining *job[disks.Found]
	opening   *job[disks.Found]
	began     time.Time // of that job
	abandoned int       // hung attempts in a row
	nextAt    time.Time // of the next attempt

	examined bool  // an examination has ended or hangs
	tried    bool  // a whole attempt has ended or hangs
	problem  error // why it has no open disk
	adding   *addition
	adoption adoption
}

func (s *State) mount(path string) *mount {
	if i := slices.IndexFunc(s.mounts, func(m *mount) bool { return m.Path == path }); i >= 0 {
		return s.mounts[i]
	}
	return nil
}

func (w *Worker) mountID(path string) string {
	if w.cfg.MountID == nil {
		return ""
	}
	return w.cfg.MountID(path)
}

// advanceMount takes the next step towards an open disk at a path.
func (w *Worker) advanceMount(ctx *runtime.Context, m *mount) {
	switch {
	case m.examining != nil && m.examining.ended.Load():
		w.onExamined(ctx, m, m.examining.result, m.examining.err)
	case m.opening != nil && m.opening.ended.Load():
		w.onOpened(ctx, m, m.opening.result, m.opening.err)
	case m.examining != nil || m.opening != nil:
		w.watch(ctx, m)
	case m.handle == nil && m.listed() && !ctx.Now().Before(m.nextAt) && len(w.closing) < maxClosing:
		path := m.Path
		inspect := w.cfg.Inspect
		h := &handle{Device: ctx.Runtime().Device(path), mountID: w.mountID(path)}
		m.handle = h
		m.began = ctx.Now()
		m.examining = startJob(ctx, h, func() (disks.Found, error) { return h.examine(path, inspect) })
	}
}

// watch reports an attempt that hangs, and abandons it if another one may succeed.
func (w *Worker) watch(ctx *runtime.Context, m *mount) {
	// Time in which the device has completed other work does not count. Nor does Slack, the time for which this process
	// was recently paused or short of CPU.
	stall := m.handle.Progress().ReadStall(m.began, ctx.Now()) - ctx.Slack()
	if stall < hangsAfter {
		return
	}
	w.setProblem(ctx, m, model.Errorf(model.CodeUnavailable, op, "%s does not respond", m.Path))
	// Abandon the attempt if the path is no longer wanted, if it has hung for twice as long as the previous one, or if
	// another file system was mounted there. That does not end its call. The handle stays in w.closing until the call
	// returns.
	if !m.listed() || stall > 2*hangsAfter<<m.abandoned || w.mountID(m.Path) != m.handle.mountID {
		m.abandoned = min(m.abandoned+1, 20)
		w.endAttempt(ctx, m, m.problem)
	}
}

// endAttempt closes the directory, and schedules the next attempt. problem is nil if a disk only has to wait.
func (w *Worker) endAttempt(ctx *runtime.Context, m *mount, problem error) {
	w.discard(ctx, m.handle)
	m.handle = nil
	m.examining = nil
	m.opening = nil
	m.nextAt = ctx.Now().Add(examineEvery)
	w.setProblem(ctx, m, problem)
}

// setProblem records why a path has no open disk, logs that if it is new, and fails a waiting AddDisk. Even with a nil
// problem, the path counts as examined and tried, so neither the node's start nor a possible clone waits for it.
func (w *Worker) setProblem(ctx *runtime.Context, m *mount, problem error) {
	if problem != nil && text(problem) != text(m.problem) {
		ctx.Log().Error("a directory cannot be used as a disk", "path", m.Path, "disk", w.lastDiskAt(m.Path).ID,
			"reason", text(problem))
	}
	m.problem = problem
	m.examined = true
	m.tried = true
	if problem != nil {
		m.answerAddition(ctx, "", problem)
	}
}

func (w *Worker) onExamined(ctx *runtime.Context, m *mount, found disks.Found, err error) {
	m.examined = true
	// Any other error leaves open whether the known disk is still at this path.
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		w.noteAbsent(m.Path, found.Label.Disk)
	}
	if err != nil {
		w.endAttempt(ctx, m, Explain(m.Path, err))
		return
	}
	// The log is opened concurrently with the disks. m.examining stays set, so each reconcile comes back here.
	if found.Label.Disk != "" && w.cfg.MayCheckDisks != nil && !w.cfg.MayCheckDisks() {
		if !ctx.Now().Before(m.nextAt) {
			m.nextAt = ctx.Now().Add(awaitLogEvery)
			ctx.After(awaitLogEvery, jobEnded{})
		}
		return
	}
	// d is the node's record of the disk that was found here, which may have had another path. last is the disk that
	// was last opened here, which may be another one. home, below, is the mount at which d was last opened.
	node := w.cfg.Dir.Identity()
	h := m.handle
	d := w.disk(found.Label.Disk)
	last := w.lastDiskAt(m.Path)
	known := disks.Known{
		Cluster: node.ClusterID, Node: node.NodeID, Place: disks.Place{MountPoint: m.MountPoint, Subdir: m.Subdir},
		Removed: w.isRemoved(found.Label.Disk), Taken: last.ID != "" && !last.Removed,
	}
	if d != nil {
		home := w.mount(d.Path)
		listed := home != nil && home.listed()
		// This may be a clone whose original is slower to respond. Wait until the disk's last path was examined.
		// m.examining stays set, so each reconcile comes back here.
		if listed && !home.examined {
			return // the original of a clone must win
		}
		known.Path = d.Path
		known.Incarnation = d.Incarnation
		// A disk has a report only if this process has opened it. An entry in node.yaml alone proves nothing.
		known.StillThere = listed && !d.absent && d.report != nil
		// The disk is open at another path, so this is a clone or a second mount. Raise the incarnation of the
		// original, which makes a clone outdated. Clearing savedAt has disk.yaml written without delay.
		if d.at != nil && d.minIncarnation == 0 && found.Label.Incarnation == d.Incarnation {
			d.minIncarnation = d.Incarnation + 1
			d.savedAt = time.Time{}
		}
	}
	// A disk that is still being opened at another path is not in w.disks with that path yet. Without this check, a
	// disk and its clone could be opened at the same time.
	if other := w.holder(found.Label.Disk, m); other != nil {
		known.Path = other.Path
		known.StillThere = true
	}
	if !w.checkAdoption(ctx, m, found.Label, &known) {
		return
	}
	action, err := disks.Decide(found, known)
	if err == nil && d == nil && len(w.disks) >= maxKnown {
		err = model.Errorf(model.CodeConflict, op, "%s is not used, because the node knows %d disks; remove the "+
			"missing ones", m.Path, maxKnown)
	}
	// If the disk only has to wait, err is nil, and no problem is reported.
	if err != nil || (d != nil && w.mustWait(ctx, d, h)) {
		w.endAttempt(ctx, m, err)
		return
	}
	h.id = found.Label.Disk
	// A formatted or adopted disk gets a new id, which begins with that of this node.
	if action != disks.Attach {
		h.id = fmt.Sprintf("%s.%08x", ctx.Runtime().Node(), uint32(ctx.Rand()))
	}
	dir := w.cfg.Dir
	check := w.cfg.CheckDisk
	// An unused disk has no content to save, so it is opened again only if it can be written.
	mustWrite := d != nil && d.unused
	m.examining = nil
	m.began = ctx.Now()
	m.opening = startJob(ctx, h, func() (disks.Found, error) {
		if check != nil && action == disks.Attach {
			if err := check(h.fs); err != nil {
				return found, err
			}
		}
		return found, h.open(dir, action, found.Label.Disk, mustWrite)
	})
}

// holder returns the mount other than m at which a disk is open or being opened, or nil.
func (w *Worker) holder(id string, m *mount) *mount {
	for _, other := range w.mounts {
		if id != "" && other != m && other.handle != nil && other.handle.id == id {
			return other
		}
	}
	return nil
}

func (w *Worker) onOpened(ctx *runtime.Context, m *mount, found disks.Found, err error) {
	if err != nil {
		w.endAttempt(ctx, m, Explain(m.Path, err))
		return
	}
	m.opening = nil
	m.abandoned = 0
	m.problem = nil
	m.tried = true
	m.MountPoint = found.Place.MountPoint
	m.Subdir = found.Place.Subdir
	m.recorded = true
	m.adoption = adoption{}
	if former := found.Label.Disk; former != "" && former != m.handle.id {
		ctx.Log().Warn("adopted a disk with its copies", "disk", m.handle.id, "path", m.Path, "was", former)
	}
	ctx.Log().Info("opened a disk", "disk", m.handle.id, "path", m.Path, "new", found.Label.Disk == "")
	w.attach(ctx, m)
}

// Explain turns an error from opening or reading the directory of a disk into a message for operators.
func Explain(path string, err error) error {
	var coded *model.Error
	switch {
	case errors.As(err, &coded):
		return model.Errorf(coded.Code, op, "%s: %s", path, text(err))
	case errors.Is(err, fs.ErrNotExist):
		return model.Errorf(model.CodeInvalidArgument, op,
			"%s does not exist, or its disk is not mounted; mount the disk, or create the directory", path)
	case errors.Is(err, syscall.ENOTDIR):
		return model.Errorf(model.CodeInvalidArgument, op,
			"%s is not a directory; name the directory at which the disk is mounted", path)
	}
	return model.Errorf(model.CodeUnavailable, op, "%s cannot be opened: %v", path, err)
}

// text returns the message of an error with its system error, and without its code. It returns "" for nil.
func text(err error) string {
	var coded *model.Error
	var errno syscall.Errno
	switch {
	case err == nil:
		return ""
	case !errors.As(err, &coded):
		return err.Error()
	case errors.As(err, &errno) && !strings.Contains(coded.Message, errno.Error()):
		return coded.Message + " (" + errno.Error() + ")"
	}
	return coded.Message
}
