package recovery

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/store/datadir"
	"tiercel/store/kv/lsm"
	"tiercel/store/snapshot"
	"tiercel/store/volume"
)

// source is an opened data directory.
type source struct {
	name   string
	dir    *datadir.Dir
	node   datadir.NodeFile
	id     model.NodeID // in the catalog
	named  []string     // its paths in Options.Disks
	disks  []*Disk
	states []volume.State // of all its disks
	end    logconf.End    // of its log, if that is intact
	// successor is the identity that it gets, if it is to be the first voter although its node was removed.
	successor *datadir.NodeFile
}

// piece reads one copy of a part of the archive, from a volume or from an exported file.
type piece func() ([]byte, error)

// sources has all directories, and the parts of the archive that were found in them.
type sources struct {
	op      string // name of the operation, for errors
	dirs    []*source
	items   map[archive.Item][]piece
	opened  []io.Closer
	report  Report
	scratch *lsm.Scratch
	step    func(doing string)
}

// withSources opens the directories, calls do, and closes them. It returns a report if do has begun to describe them.
func withSources(opt Options, do func(*sources) error) (*Report, error) {
	s := &sources{op: op, items: make(map[archive.Item][]piece), step: opt.Step}
	if s.step == nil {
		s.step = func(string) {}
	}
	err := s.openAll(opt)
	if err == nil {
		err = lsm.WithScratch(catalog.LargeTables, func(scratch *lsm.Scratch) error {
			s.scratch = scratch
			scratch.Stop = opt.Stop
			return do(s)
		})
	}
	if errors.Is(err, lsm.ErrInterrupted) {
		err = model.Errorf(model.CodeUnavailable, s.op, "%w; nothing was changed", err)
	}
	for _, f := range slices.Backward(s.opened) {
		err = errors.Join(err, f.Close())
	}
	if len(s.report.Dirs) == 0 {
		return nil, err
	}
	return &s.report, err
}

func (s *sources) openAll(opt Options) error {
	if len(opt.Dirs) == 0 {
		return model.Errorf(model.CodeInvalidArgument, op, "no data directory is named")
	}
	if opt.restore {
		s.op = "restore"
		return s.refuseUsed(opt.Dirs)
	}
	if err := s.readInputs(opt); err != nil {
		return err
	}
	if err := s.openNodes(opt); err != nil {
		return err
	}
	// Unless the operator has chosen to discard the logs, refuse a recovery while one of them is intact.
	if !opt.DiscardLog {
		for _, d := range s.dirs {
			// This precedes the check, so that a log that was rolled back counts as short and not as intact.
			if err := RaiseLogMark(d.dir, opt.OpenDisk, d.named...); err != nil {
				return err
			}
		}
		if err := s.refuseIntact(opt.worker); err != nil {
			return err
		}
	}
	for _, d := range s.dirs {
		if err := s.openDisks(d, opt.OpenDisk); err != nil {
			return err
		}
	}
	return nil
}

// readInputs checks the format of all inputs, and adds the exports. It comes first, because opening a directory
// writes to it.
func (s *sources) readInputs(opt Options) error {
	for _, d := range opt.Dirs {
		isNew, err := datadir.IsNew(d.FS)
		if err != nil {
			return model.Errorf(model.CodeOf(err), op, "%s: %s", d.Name, plainMessage(err))
		}
		if isNew && !opt.replacesLostDir() {
			return model.Errorf(model.CodeNotFound, op, "%s is not the data directory of a node", d.Name)
		}
	}
	for _, from := range opt.Carried {
		if err := s.addExport(from); err != nil {
			return err
		}
	}
	if opt.Backup.Name == "" {
		return nil
	}
	return snapshot.CheckHeader(opt.Backup.FS, opt.Backup.Name)
}

// refuseUsed returns an error unless dirs is one empty directory.
func (s *sources) refuseUsed(dirs []Dir) error {
	isNew, err := datadir.IsNew(dirs[0].FS)
	if err != nil {
		return model.Errorf(model.CodeOf(err), s.op, "%s: %s", dirs[0].Name, plainMessage(err))
	}
	if !isNew || len(dirs) > 1 {
		return model.Errorf(model.CodeConflict, s.op,
			"%s is the directory of a node already; name an empty one, or use `tiercel recover --catalog FILE`, "+
				"which keeps its volumes", dirs[0].Name)
	}
	return nil
}

// open opens and locks a directory, and adds it to s.dirs. An empty one is created for a restore, or if former has the
// disks of the node whose lost directory it replaces.
func (s *sources) open(d Dir, opt Options, former ...datadir.DiskFile) error {
	dir, err := datadir.Open(d.FS, opt.Random, opt.restore || len(former) > 0, former...)
	if err != nil {
		return model.Errorf(model.CodeOf(err), s.op, "%s: %s", d.Name, plainMessage(err))
	}
	src := &source{name: d.Name, dir: dir, node: dir.Identity(), id: cmp.Or(d.Node, dir.Identity().NodeID)}
	s.dirs = append(s.dirs, src)
	s.opened = append(s.opened, dir)
	first := s.dirs[0].node
	switch {
	case src.node.Cluster() != first.Cluster():
		return model.Errorf(model.CodeConflict, op,
			"%s is of cluster %s, and %s of cluster %s", d.Name, src.node.Cluster(), s.dirs[0].name, first.Cluster())
	case slices.ContainsFunc(s.dirs[:len(s.dirs)-1], func(o *source) bool { return o.node.NodeID == src.node.NodeID }):
		return model.Errorf(model.CodeConflict, op,
			"%s is a copy of another of the directories: both are of node %s", d.Name, src.node.NodeID)
	}
	return nil
}

// survey finds the parts of the archive by the names in their records, because there is no catalog yet.
func (s *sources) survey() {
	s.step("searching the volumes for checkpoints and the journal")
	for _, d := range s.dirs {
		for _, disk := range d.disks {
			s.surveyDisk(cmp.Or(disk.Path, d.name), disk.Volumes)
		}
	}
}

func (s *sources) surveyDisk(name string, volumes *volume.Store) {
	for _, v := range volumes.States() {
		if v.Damage != "" {
			s.report.note("%s: volume %d: %s", name, v.ID, v.Damage)
		}
		// The archive is written to tier 1. A fragment of a coded volume cannot be read by itself.
		if v.Tier != model.TierCritical || v.Broken || v.Fragment.Scheme.Coded() {
			continue
		}
		err := volumes.Walk(v.ID, 0, func(rec volume.Record, at volume.Placed) error {
			s.scratch.Poll()
			if rec.Tenant != model.SystemTenant {
				return nil
			}
			if item, ok := archive.Parse(rec.Path); ok {
				s.items[item] = append(s.items[item], func() ([]byte, error) {
					return volumes.ReadBody(v.ID, at.Offset, at.RecordBytes, at.HeaderCRC, 0, at.BodyBytes, nil)
				})
			}
			return nil
		})
		if err != nil {
			s.report.note("%s: %s", name, plainMessage(err))
		}
	}
}

// read returns a part of the archive from the first copy that is intact.
func (s *sources) read(item archive.Item) ([]byte, error) {
	var errs []error
	for _, read := range s.items[item] {
		body, err := read()
		if err == nil {
			return body, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
