package recovery

import (
	"cmp"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// namedDisks are the Options.Disks of one node.
type namedDisks struct {
	paths []string
	files []datadir.DiskFile
}

// groupDisks returns the named disks by node, in the order of their first disks.
func groupDisks(opt Options) (nodes []namedDisks, _ error) {
	for _, path := range opt.Disks {
		var content datadir.Content
		fs, err := opt.OpenDisk(path)
		if err == nil {
			content, err = datadir.ExamineDisk(fs)
			closeErr := fs.Close()
			err = cmp.Or(err, closeErr)
		}
		if err != nil {
			return nil, diskError(path, err)
		}
		if content.Disk == nil {
			return nil, model.Errorf(model.CodeNotFound, op, "%s has no disk.yaml; mount it, or leave it out", path)
		}
		i := slices.IndexFunc(nodes, func(n namedDisks) bool { return n.files[0].NodeID == content.Disk.NodeID })
		if i < 0 {
			i = len(nodes)
			nodes = append(nodes, namedDisks{})
		}
		nodes[i].paths = append(nodes[i].paths, path)
		nodes[i].files = append(nodes[i].files, *content.Disk)
	}
	return nodes, nil
}

func diskError(path string, err error) error {
	return model.Errorf(model.CodeUnavailable, op, "%s cannot be used as a disk: %s", path, plainMessage(err))
}

// replacesLostDir reports whether the only directory may be empty, and then becomes that of the first disk's node.
func (opt *Options) replacesLostDir() bool {
	return len(opt.Dirs) == 1 && len(opt.Disks) > 0 && !opt.worker
}

// openNodes opens the directories, and assigns the named disks to them. A node of which only disks are left gets a
// directory in memory.
func (s *sources) openNodes(opt Options) error {
	named, err := groupDisks(opt)
	if err != nil {
		return err
	}
	for _, d := range opt.Dirs {
		var former []datadir.DiskFile
		if isNew, _ := datadir.IsNew(d.FS); isNew && opt.replacesLostDir() { // readInputs has reported any error
			former = named[0].files
			// Opening an empty directory would make it that of a node, so a preview opens one in memory instead.
			if !opt.Apply {
				d.FS = vfs.NewMemFS(1)
			}
		}
		if err := s.open(d, opt, former...); err != nil {
			return err
		}
	}
	for _, n := range named {
		i := slices.IndexFunc(s.dirs, func(d *source) bool { return d.node.NodeID == n.files[0].NodeID })
		if i < 0 {
			if err := s.open(Dir{Name: n.paths[0], FS: vfs.NewMemFS(1)}, opt, n.files...); err != nil {
				return err
			}
			i = len(s.dirs) - 1
			s.report.DisksOnly = append(s.report.DisksOnly, s.dirs[i].id)
		}
		s.dirs[i].named = n.paths
	}
	return nil
}

// openDisks opens the disks of a node. A named one must work; the report notes the others that do not.
func (s *sources) openDisks(d *source, open OpenPath) error {
	disks, err := OpenDisks(d.dir, open, d.named...)
	if err != nil {
		return model.Errorf(model.CodeOf(err), op, "%s: %w", d.name, err)
	}
	d.disks = disks.Open
	s.opened = append(s.opened, disks)
	for _, path := range d.named {
		if err := disks.Errors[path]; err != nil {
			return diskError(path, err)
		}
	}
	for _, disk := range disks.Open {
		d.states = append(d.states, disk.Volumes.States()...)
	}
	for _, m := range d.node.Mounts { // a new directory knows only the paths of its disks
		// Returning means that the directory replaces a lost one, and has taken its node id from the disks. It does not
		// know their ids, so disks.Missing cannot list them.
		if err := disks.Errors[m.Path]; err != nil && d.node.Returning() {
			s.report.note("%s had a disk at %s, which may have a newer journal: %s", d.id, m.Path, plainMessage(err))
		}
	}
	for _, missing := range disks.Missing {
		s.report.note("%s lacks a disk, which may have a newer journal. %s", d.name, disks.WhyMissing(missing))
	}
	return nil
}
