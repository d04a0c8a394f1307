package recovery

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"tiercel/cluster/archive"
	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const op = "recover"

// Dir is a file system with a display name.
type Dir struct {
	Name string
	FS   vfs.FS
	// Node is the node's id in the catalog, or "" if that is the one in node.yaml.
	Node model.NodeID
}

// Options say what to recover from, and into which directories.
type Options struct {
	// Dirs are the data directories of stopped nodes. The first becomes the only voter
	// of the new log; the others become workers, which keep their volumes.
	Dirs []Dir
	// Backup is a file of `tiercel backup` to use instead of a checkpoint in the volumes. Its Name is the file's name
	// in its FS, or "" if there is none.
	Backup Dir
	// Carried has files written by Export, from machines whose directories cannot be named here.
	Carried []Dir
	// Generation is that of the recovered cluster; 0 means the next one that no directory has seen.
	Generation uint64
	// Unlimited has tenants whose limits are removed, because the content that is found may exceed them.
	Unlimited []string
	// LeaveOut recovers even if some of the content that was found is refused.
	LeaveOut bool
	// DiscardLog recovers even if a log is intact.
	DiscardLog bool
	Random     io.Reader
	Now        time.Time
	Apply      bool // false: only report what would be done
	worker     bool // called by AsWorker
}

// Report says what was found and done.
type Report struct {
	ClusterID   model.ClusterID `json:"cluster_id"`
	Generation  uint64          `json:"generation"`
	Fork        string          `json:"fork,omitempty"`   // empty in a plan
	Checkpoint  uint64          `json:"checkpoint_index"` // log index of the checkpoint or backup
	JournalTo   uint64          `json:"journal_index"`    // log index of the last entry that was applied
	Backup      bool            `json:"backup"`           // a backup was used
	LastWritten time.Time       `json:"last_written,omitzero"`
	Files       int64           `json:"files"` // of tenants, like Bytes
	Bytes       int64           `json:"logical_bytes"`
	Tenants     int             `json:"tenants"`                  // that have files
	OwnFiles    int64           `json:"own_files"`                // checkpoints and journal
	Absent      []model.NodeID  `json:"absent_workers,omitempty"` // in the catalog, without a directory here
	Found       []Found         `json:"lost_and_found"`           // stored under /lost+found
	NotFound    []Found         `json:"not_kept"`                 // could not be stored there
	// records not stored, because the file at their path is the same
	Identical int64       `json:"identical"`
	Elsewhere int64       `json:"files_elsewhere"` // files with a part in none of the directories
	Missing   []string    `json:"missing,omitempty"`
	Dirs      []DirReport `json:"dirs"`
	Notes     []string    `json:"notes,omitempty"` // damage that was skipped
	Done      bool        `json:"done"`            // false if nothing was changed, or the recovery failed
}

// Found is a record that the recovered catalog does not know.
type Found struct {
	Tenant   string `json:"tenant"`
	Original string `json:"original,omitempty"`
	Path     string `json:"path,omitempty"`
	Bytes    uint64 `json:"size_bytes"`
	Reason   string `json:"reason,omitempty"` // why it could not be kept
	// Refused is true if the content is intact, but the catalog refuses it.
	Refused bool `json:"refused,omitempty"`
	// OverQuota is true if the tenant's limit is why it is refused.
	OverQuota bool `json:"over_quota,omitempty"`
}

// DirReport describes one directory after the recovery.
type DirReport struct {
	Name    string       `json:"name"`
	Node    model.NodeID `json:"node"`
	Founder bool         `json:"founder"`
	Volumes int          `json:"volumes"`
	Aside   string       `json:"aside,omitempty"` // where its old log is now; "" if it had none
}

// maxMissing limits the paths in a report.
const maxMissing = 100

func (r *Report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Recover rebuilds the catalog and, with Apply, creates a log with it in the first directory. Errors are model.Error:
// not_found if there is no checkpoint or backup; conflict if the directories do not belong together, if a log is
// intact, or if content that was found is refused. In the last case it also returns the report. Without Apply it
// returns the same errors.
func Recover(opt Options) (_ *Report, err error) {
	s, err := openSources(opt)
	defer func() { err = errors.Join(err, s.close()) }()
	if err != nil {
		return nil, err
	}
	report := &Report{}
	s.survey(report)
	for _, from := range opt.Carried {
		if err := s.addExport(from); err != nil {
			return nil, err
		}
	}
	base, err := s.base(opt, report)
	if err != nil {
		return nil, err
	}
	report.ClusterID = model.ClusterID(base.cat.Cluster().GetClusterId())
	if id := s.dirs[0].node.ClusterID; id != "" && id != report.ClusterID {
		return nil, model.Errorf(model.CodeConflict, op,
			"%s is of cluster %s, and the catalog of cluster %s", s.dirs[0].name, id, report.ClusterID)
	}
	report.Generation = max(opt.Generation, s.nextGeneration(base.cat.Cluster().Generation))
	if opt.Generation != 0 && opt.Generation < report.Generation {
		return nil, model.Errorf(model.CodeConflict, op,
			"generation %d has been seen here; the next is %d", opt.Generation, report.Generation)
	}
	fork, err := NewFork(op, opt.Random)
	if err != nil {
		return nil, err
	}
	r := &rebuilding{
		sources: s, base: base, report: report, now: opt.Now.UnixMilli(),
		index: base.cat.Applied() + catalog.RecoveryGap,
	}
	r.unlimited = opt.Unlimited
	if err := r.rebuild(fork, s.dirs[0].id); err != nil {
		return nil, err
	}
	if err := leftOut(report); err != nil && !opt.LeaveOut {
		return report, err
	}
	if !opt.Apply {
		return report, nil
	}
	report.Fork = fork
	if err := s.install(opt, base, report); err != nil {
		return report, err
	}
	report.Done = true
	return report, nil
}

// leftOut returns an error if intact content was refused. It is still in the volumes, but after a recovery without it
// compaction may remove it.
func leftOut(report *Report) error {
	count, first := 0, Found{}
	for _, f := range report.NotFound {
		if f.Refused {
			if count == 0 {
				first = f
			}
			count++
		}
	}
	if count == 0 {
		return nil
	}
	advice := "To recover without them, add --leave-out"
	if first.OverQuota {
		advice = "Remove the limit with --no-quota " + first.Tenant +
			" (set it again afterwards: a limit below the usage is allowed), or leave them out with --leave-out"
	}
	return model.Errorf(model.CodeConflict, op,
		"nothing was changed: %d found pieces of content would not be kept, such as %s of tenant %s: %s. %s",
		count, first.Original, first.Tenant, first.Reason, advice)
}

// nextGeneration returns a generation that none of the directories has seen.
func (s *sources) nextGeneration(known uint64) uint64 {
	for _, d := range s.dirs {
		known = max(known, d.node.Generation, d.node.HighestEpoch.Generation, d.node.SupersededBy)
	}
	for item := range s.items {
		known = max(known, item.Generation)
	}
	return known + 1
}

// NewFork draws the id of a fork, which tells two recoveries or take-overs of one generation apart.
func NewFork(op string, random io.Reader) (string, error) {
	var raw [8]byte
	if _, err := io.ReadFull(random, raw[:]); err != nil {
		return "", model.Errorf(model.CodeUnavailable, op, "no random numbers for the fork's id: %w", err)
	}
	return "f-" + hex.EncodeToString(raw[:]), nil
}

// base returns the readable checkpoint, with its journal, that reaches the highest log index.
func (s *sources) base(opt Options, report *Report) (*base, error) {
	items := s.sorted()
	if opt.Backup.Name != "" {
		return s.fromBackup(opt.Backup, items, report)
	}
	var best *base
	for _, c := range archive.Candidates(items) {
		if best != nil && (c.Generation < best.generation || c.To <= best.cat.Applied()) {
			break // no other can reach further
		}
		b, err := s.fromCheckpoint(c, report)
		if err != nil {
			report.note("the checkpoint at %d cannot be used: %s", c.Index, text(err))
			continue
		}
		if best == nil || b.cat.Applied() > best.cat.Applied() {
			best = b
		}
	}
	if best == nil {
		return nil, model.Errorf(model.CodeNotFound, op,
			"there is no complete checkpoint of the catalog in these directories (%d pieces were seen); "+
				"name the directories of more nodes, or a backup with --catalog", len(items))
	}
	report.Checkpoint, report.JournalTo = best.from, best.cat.Applied()
	report.LastWritten = best.written
	return best, nil
}

// text returns an error without operation and code, for people.
func text(err error) string { return messages.FromError(err).Message }

// refusedBy returns the refusal of a command as an error, or nil.
func (r *rebuilding) refusedBy(res *messages.CommandResult) error { return res.Err(r.base.op) }
