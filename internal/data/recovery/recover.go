package recovery

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

// op is the name of the operation in errors.
const op = "recover"

// Dir is a data directory, with its name for messages. In Options.Backup and Options.Carried it is a file: Name is then
// the name of that file within FS.
type Dir struct {
	Name string
	FS   vfs.FS
	// Node is the node's id in the catalog, or "" if that is the one in node.yaml. The simulator sets it, because it
	// names its nodes itself.
	Node model.NodeID
	// NewNode is the same for the successor of a removed first node. See replaceRemovedFirstNode.
	NewNode model.NodeID
}

// Options say what to recover from, and into which directories.
type Options struct {
	// Dirs are the data directories of stopped nodes. The first becomes the only voter of the new log; the others
	// become workers, which keep their volumes.
	Dirs []Dir
	// Disks are the paths of disks that have moved, or whose data directory is lost. If Dirs is one empty directory, it
	// replaces that of the first disk's node.
	Disks []string
	// OpenDisk opens Disks, and the paths that the nodes have used as disks. It may be nil if Disks is empty.
	OpenDisk OpenPath
	// Backup is a file of `tiercel backup save-catalog` to use instead of a checkpoint in the volumes. Its Name is ""
	// if there is none.
	Backup Dir
	// Carried are files that Export has written on other machines. They have checkpoints and journal segments from
	// directories that cannot be named here.
	Carried []Dir
	// Generation is the cluster generation to begin; 0 means the first one above all that the inputs know.
	Generation uint64
	// DiscardLog skips the check that refuses a directory with an intact log.
	DiscardLog bool
	// NewID makes AsWorker give each directory a new node id, because its node was removed from the cluster.
	NewID bool
	// Stop interrupts the recovery when it is closed, unless it has begun to change directories. It may be nil.
	Stop <-chan struct{}
	// Step is called with a description of each step as it begins. It may be nil.
	Step   func(doing string)
	Random io.Reader // the source of new ids
	Now    time.Time // the time that the catalog records for the recovery
	Apply  bool      // false: only report what would be done

	// At most one of these is set. They tell the shared code which function was called.
	worker  bool // AsWorker
	restore bool // Restore
}

// Report says what a recovery has found, and what it has done or would do.
type Report struct {
	ClusterID   model.ClusterID `json:"cluster_id"`
	Generation  uint64          `json:"generation"`            // the new cluster generation; 0 after AsWorker
	Fork        string          `json:"fork,omitempty"`        // see NewFork; empty in a preview
	Checkpoint  uint64          `json:"checkpoint_index"`      // log index of the checkpoint, backup or snapshot
	JournalTo   uint64          `json:"journal_index"`         // log index of the last entry that was applied
	Backup      bool            `json:"backup"`                // a backup was used
	LastWritten time.Time       `json:"last_written,omitzero"` // when the last applied command was proposed

	Files    int64 `json:"files"`         // of all tenants, without OwnFiles
	Bytes    int64 `json:"logical_bytes"` // the size of those files
	Tenants  int   `json:"tenants"`       // tenants that have files
	OwnFiles int64 `json:"own_files"`     // the files of checkpoints and journal

	Absent    []model.NodeID `json:"absent_workers,omitempty"` // workers without a directory or a disk here
	Elsewhere int64          `json:"files_elsewhere"`          // files with a part in none of the directories
	Missing   []string       `json:"missing,omitempty"`        // the paths of the first maxMissing of those files

	Dirs  []DirReport `json:"dirs"`
	Notes []string    `json:"notes,omitempty"` // damage that was skipped, and risks
	Done  bool        `json:"done"`            // false in a preview, and if the recovery has failed

	DisksOnly []model.NodeID `json:"disks_only,omitempty"` // nodes with named disks, but without a directory here

	// NeedsSealingFile is set if the catalog has secrets whose sealing key exists only in the data directories of the
	// old nodes, and the first directory may lack that key.
	NeedsSealingFile bool `json:"needs_sealing_keys,omitempty"`
	// NewCA is set if the first start replaces the certificate authority. The other nodes then need a rejoin token.
	NewCA bool `json:"new_ca,omitempty"`
}

// DirReport describes one directory after the recovery.
type DirReport struct {
	Name    string       `json:"name"`
	Node    model.NodeID `json:"node"`
	Voter   bool         `json:"founder"` // it is the only voter of the new log
	Volumes int          `json:"volumes"`
	Aside   string       `json:"aside,omitempty"` // where its old log is in quarantine/; "" if none was moved
}

// maxMissing limits the paths in Report.Missing.
const maxMissing = 100

// note adds a sentence to Notes.
func (r *Report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Restore is Recover with Apply from a backup into one empty directory. The new node has no volumes; the workers of the
// old cluster bring theirs when they join.
func Restore(opt Options) (*Report, error) {
	if opt.Backup.Name == "" {
		return nil, model.Errorf(model.CodeInvalidArgument, "restore", "no backup is named")
	}
	opt.restore = true
	opt.Apply = true
	return Recover(opt)
}

// Recover rebuilds the catalog and, with Apply, creates a log with it in the first directory. If it fails while it
// changes the directories, it returns the report together with the error.
//
// Errors are model.Error: not_found if there is no checkpoint or backup; conflict if the directories do not belong
// together or a log is intact; invalid_argument for an input of another format. A preview returns the same errors.
func Recover(opt Options) (*Report, error) {
	return withSources(opt, func(s *sources) error { return s.recover(opt) })
}

// recover does the work of Recover and Restore. s.dirs has the opened directories, except in a restore: that opens its
// only directory late, and s.dirs is empty until then.
func (s *sources) recover(opt Options) error {
	// Rebuild the catalog as the old cluster had it.
	s.survey()
	base, err := s.chooseBase(opt.Backup)
	if err != nil {
		return err
	}
	if !opt.restore {
		if err := s.replaceRemovedFirstNode(base, opt); err != nil {
			return err
		}
	}
	s.reportBase(base, opt)
	if err := s.chooseGeneration(base, opt.Generation); err != nil {
		return err
	}

	if opt.Apply {
		s.stopAcceptingInterrupts()
	}
	if opt.restore {
		// Opening an empty directory makes it that of a node. That happens only now, so that a bad backup leaves
		// nothing behind.
		if err := s.open(opt.Dirs[0], opt); err != nil {
			return err
		}
	}
	// All directories belong to one cluster, but a backup or an export can come from another. A directory that has not
	// joined a cluster yet fits any catalog.
	first := s.dirs[0]
	if id := first.node.Cluster(); id != "" && id != s.report.ClusterID {
		return model.Errorf(model.CodeConflict, s.op,
			"%s is of cluster %s, and the catalog of cluster %s", first.name, id, s.report.ClusterID)
	}

	// Turn the catalog into that of the new generation. These steps change only the temporary catalog, so a preview
	// runs them, too, and meets the same refusals.
	fork, err := NewFork(s.op, datadir.ForkOfRecovery, opt.Random)
	if err != nil {
		return err
	}
	if err := base.startGeneration(s.report.Generation, fork, first.id, opt.Now); err != nil {
		return err
	}
	// A catalog from a backup, or a first node that lacks the keys, needs a new CA at the first start.
	if err := s.retireAuthorities(base, opt.Now); err != nil {
		return err
	}
	s.describe(base.cat)
	if opt.Apply {
		s.report.Fork = fork // a preview shows none, because the real run draws another
	}

	return s.install(opt, base) // without Apply it only adds the directories to the report
}

// replaceRemovedFirstNode chooses a new node id for the first directory if the catalog has its node as removed. A
// removed id is never admitted again (decision 110), so the node would exit as soon as it was the master. install
// writes the new identity.
func (s *sources) replaceRemovedFirstNode(b *base, opt Options) error {
	first := s.dirs[0]
	if row, _ := b.cat.Worker(string(first.id)); row.GetState() != messages.WorkerState_LEFT {
		return nil
	}
	successor, err := first.node.Successor(opt.Random)
	if err != nil {
		return err
	}
	s.report.note("%s was removed from the cluster, so %s continues as a new node, with the same volumes and disks",
		first.id, first.name)
	first.successor = &successor
	first.id = cmp.Or(opt.Dirs[0].NewNode, successor.NodeID)
	return nil
}

// reportBase records where the catalog comes from and how far it reaches. It must precede startGeneration, which makes
// the log index jump, and follow replaceRemovedFirstNode, because a removed node may lack the current keys.
func (s *sources) reportBase(b *base, opt Options) {
	mayLackKeys := opt.restore || s.dirs[0].lacksKeys() // a restore has no s.dirs yet, and its new node has no keys
	s.report.NeedsSealingFile = mayLackKeys && b.needsSealingFile()
	s.report.Checkpoint = b.loadedAt
	s.report.JournalTo = b.cat.Applied()
	s.report.LastWritten = b.lastWritten
	s.report.ClusterID = model.ClusterID(b.cat.Cluster().GetClusterId())
	s.report.Backup = opt.Backup.Name != ""
}

// chooseGeneration sets the new cluster generation in the report. requested is the operator's choice, or 0.
//
// Workers refuse a master of a lower generation than they have seen. So the new one must exceed not only that of the
// catalog, which may predate a takeover or another recovery, but every generation of which the inputs have a trace.
func (s *sources) chooseGeneration(b *base, requested uint64) error {
	highest := b.generation()
	for _, d := range s.dirs {
		// SupersededBy is the generation of a cluster that has continued without this node.
		highest = max(highest, d.node.Generation, d.node.HighestEpoch.Generation, d.node.SupersededBy)
		for _, disk := range d.disks {
			highest = max(highest, disk.HighestEpoch.Generation)
		}
	}
	for item := range s.items { // the parts of checkpoints, and the segments of the journal
		highest = max(highest, item.Generation)
	}

	next := highest + 1
	if requested != 0 && requested < next {
		return model.Errorf(model.CodeConflict, s.op,
			"generation %d has been used already; the next is %d", requested, next)
	}
	s.report.Generation = max(requested, next)
	return nil
}

// stopAcceptingInterrupts ends the work if Options.Stop is closed, and otherwise makes the rest of the work ignore it.
// So an interrupt never leaves some directories converted and others not.
func (s *sources) stopAcceptingInterrupts() {
	s.scratch.Poll() // does not return if Stop is closed; withSources then reports the interrupt
	s.scratch.Stop = nil
}

// AsWorker makes workers of the directories of stopped nodes whose logs cannot be used: a log is lost or damaged and
// the cluster continues without it, or the cluster was recovered or restored elsewhere. It quarantines the logs and
// keeps the volumes. It needs no catalog.
func AsWorker(opt Options) (*Report, error) {
	opt.worker = true
	return withSources(opt, func(s *sources) error {
		s.report.ClusterID = s.dirs[0].node.Cluster()
		// Further elements of s.dirs stand for nodes of which only disks were named. They are not converted.
		for _, d := range s.dirs[:len(opt.Dirs)] {
			switch {
			case opt.NewID:
				s.report.note("%s joins as a new node. The cluster adopts the copies that it needs, and deletes the "+
					"others. If %s is still a member, remove it with 'tiercel workers rm'", d.name, d.id)
			case d.node.SupersededBy == 0: // it has met no higher generation of its cluster
				s.report.note("%s has not heard that its cluster was recovered or restored elsewhere. It can also "+
					"rejoin the original cluster with its volumes: it catches up and votes again under its new Raft "+
					"id, which replaces the old one", d.name)
			}
		}
		s.stopAcceptingInterrupts()
		return s.install(opt, nil)
	})
}

// NewFork draws the id of a fork, which tells apart two recoveries or takeovers that begin the same cluster generation.
// prefix says which of the two kinds it is.
func NewFork(op, prefix string, random io.Reader) (string, error) {
	var raw [8]byte
	if _, err := io.ReadFull(random, raw[:]); err != nil {
		return "", model.Errorf(model.CodeUnavailable, op, "no random numbers for the fork's id: %w", err)
	}
	return prefix + hex.EncodeToString(raw[:]), nil
}

// plainMessage returns the message of an error without its operation and code, for use within another sentence.
func plainMessage(err error) string { return messages.FromError(err).Message }
