package recovery

import (
	"errors"
	"fmt"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/store/datadir"
)

// Restore creates a node in an empty directory, with a log that begins with a backup. Its generation is one higher than
// the backup's, or opt.Generation. The node has no volumes; the workers of the old cluster bring theirs when they join.
// It uses only Backup, one of Dirs, Generation, Random and Now.
func Restore(opt Options) (_ *Report, err error) {
	const op = "restore"
	if len(opt.Dirs) != 1 {
		return nil, model.Errorf(model.CodeInvalidArgument, op, "a backup is restored to one directory")
	}
	target := opt.Dirs[0]
	isNew, err := datadir.IsNew(target.FS)
	if err != nil {
		return nil, model.Errorf(model.CodeOf(err), op, "%s: %s", target.Name, text(err))
	}
	if !isNew {
		return nil, model.Errorf(model.CodeConflict, op,
			"%s is the directory of a node already; name an empty one, or use `tiercel recover --catalog FILE`, "+
				"which keeps its volumes", target.Name)
	}
	b, err := load(op, opt.Backup) // before anything is written
	if err != nil {
		return nil, err
	}
	cluster := b.cat.Cluster()
	if cluster == nil {
		return nil, model.Errorf(model.CodeInvalidArgument, op, "%s holds no cluster", opt.Backup.Name)
	}
	report := &Report{
		ClusterID: model.ClusterID(cluster.ClusterId), Generation: cluster.Generation + 1, Checkpoint: b.from,
		JournalTo: b.from, Backup: true,
	}
	if opt.Generation != 0 {
		if opt.Generation <= cluster.Generation {
			return nil, model.Errorf(model.CodeInvalidArgument, op,
				"the backup is of generation %d; the restored cluster needs a higher one than that, not %d",
				cluster.Generation, opt.Generation)
		}
		report.Generation = opt.Generation
	}
	if report.Fork, err = NewFork(op, opt.Random); err != nil {
		return nil, err
	}
	dir, err := datadir.Open(target.FS, opt.Random, true)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	r := &rebuilding{
		sources: &sources{}, base: b, report: report, now: opt.Now.UnixMilli(),
		index: b.cat.Applied() + catalog.RecoveryGap,
	}
	if err := r.rebuild(report.Fork, dir.Identity().NodeID); err != nil {
		return nil, err
	}
	report.Dirs = []DirReport{{Name: target.Name, Node: dir.Identity().NodeID, Founder: true}}
	if err := newLog(dir, b, report, opt.Random); err != nil {
		return nil, err
	}
	report.Done = true
	return report, nil
}

// AsWorker makes workers of the directories of stopped nodes whose logs cannot be used: a log is lost or damaged and
// the cluster continues without it, or the cluster was recovered or restored elsewhere. It sets the logs aside and
// keeps the volumes.
func AsWorker(opt Options) (_ *Report, err error) {
	opt.worker = true
	s, err := openSources(opt)
	defer func() { err = errors.Join(err, s.close()) }()
	if err != nil {
		return nil, err
	}
	report := &Report{ClusterID: s.dirs[0].node.ClusterID}
	for _, d := range s.dirs {
		out := DirReport{Name: d.name, Node: d.id, Volumes: len(d.states)}
		if d.node.SupersededBy == 0 {
			report.note("%s has not heard that its cluster was recovered or restored elsewhere. It can also rejoin "+
				"the original cluster with its volumes: it catches up and votes again under its new Raft id, which "+
				"replaces the old one", d.name)
		}
		if opt.Apply {
			if out.Aside, err = d.setLogAside(d.node.Generation, d.gaveUp()); err != nil {
				return nil, err
			}
			if err := becomeWorker(d.dir, 0, opt.Random); err != nil {
				return nil, err
			}
		}
		report.Dirs = append(report.Dirs, out)
	}
	report.Done = opt.Apply
	return report, nil
}

// gaveUp returns the text that is stored with the log that AsWorker sets aside.
func (d *source) gaveUp() string {
	text := fmt.Sprintf("This node of cluster %s, at generation %d, was made a worker by `tiercel recover --worker`, "+
		"under a new Raft id.", d.node.ClusterID, d.node.Generation)
	if d.node.SupersededBy != 0 {
		text += fmt.Sprintf("\nIt had met generation %d of its cluster, which continues without it.",
			d.node.SupersededBy)
	}
	return text
}
