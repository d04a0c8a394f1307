package recovery

import (
	"errors"
	"fmt"
)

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
