package volume

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Options are the knobs of a Store; zero values are the defaults.
type Options struct {
	MaxOpenFiles        int    // read handles kept open (512)
	WatermarkEveryBytes uint64 // bytes between two watermark hints (32 MiB)
}

// State is what a disk knows of its copy of a volume.
type State struct {
	Tier           model.Tier
	ID             model.VolumeID
	Fragment       model.Fragment
	Generation     uint64
	ReplicaGen     uint64
	End            uint64 // the end of the intact records
	Watermark      uint64 // durable at least up to here
	Fenced, Sealed bool
	Damage         string // what is wrong with the copy, empty if nothing; never repaired or deleted here
	Broken         bool   // damage of the meta or the header: not even its generations are known
	Partial        bool   // it is being received and is not verified yet
}

// Store owns the volume files of one disk. It is safe for concurrent use.
type Store struct {
	// Steps lets the owner order its changes of each copy. Unlike an actor, it lives as long as the files are open.
	Steps vfs.Sequences[model.VolumeID]

	fs  vfs.FS
	opt Options

	opening sync.Mutex // serializes creating and removing copies
	mu      sync.RWMutex
	byID    map[model.VolumeID]*volume
	handles *handleCache

	replacements uint64        // started since Open
	lastChecked  atomic.Uint64 // the last copy that MissingFiles looked at

	probed atomic.Uint64 // selects the file that ProbeRead reads

	changed   atomic.Bool // summary is outdated
	summaryMu sync.Mutex
	summary   *Summary

	damagedReads atomic.Uint64

	suspectMu sync.Mutex
	suspects  map[model.VolumeID]bool // copies in which a read found corruption
}

// volume is one copy. work serializes appends and changes of the meta; the state has a separate lock, so that reading
// it never waits for the disk.
type volume struct {
	tier model.Tier
	id   model.VolumeID

	work   sync.Mutex
	meta   volumeMeta
	row    RowVersion // see NoteRow
	broken bool       // meta or header cannot be read: there is no writer, and only record reads still work
	writer *Writer
	unread bool // Open met a disk error

	// Readers load these without the work lock.
	gone    atomic.Bool   // dropped or quarantined; check it after taking the work lock
	fileGen atomic.Uint64 // increases when the file is replaced or removed

	stateMu sync.Mutex
	state   State
	changed *atomic.Bool // of the store; nil until the copy is added
}

func (v *volume) snapshot() State {
	v.stateMu.Lock()
	defer v.stateMu.Unlock()
	return v.state
}

// durable returns the watermark of the meta, even if the file is shorter.
func (v *volume) durable() uint64 {
	v.work.Lock()
	defer v.work.Unlock()
	return v.meta.watermark
}

// publish updates the state, which readers see without the work lock, from the meta and the given values. It writes
// nothing to the disk.
func (v *volume) publish(end, watermark uint64, damage string) {
	v.stateMu.Lock()
	defer v.stateMu.Unlock()
	v.state = State{
		Tier: v.tier, ID: v.id, Generation: v.meta.generation, ReplicaGen: v.meta.replicaGen,
		End: end, Watermark: watermark, Fenced: v.meta.fenced, Sealed: v.meta.sealed, Damage: damage,
		Fragment: v.meta.fragment, Broken: v.broken, Partial: v.meta.received && !v.meta.sealed,
	}
	if v.changed != nil {
		v.changed.Store(true)
	}
}

// add puts a copy into the store's index.
func (v *Store) add(vol *volume) {
	vol.changed = &v.changed
	v.mu.Lock()
	v.byID[vol.id] = vol
	v.mu.Unlock()
	v.changed.Store(true)
}

// locked is find with the copy's work lock held.
func (v *Store) locked(op string, id model.VolumeID) (*volume, error) {
	vol, err := v.find(op, id)
	if err != nil {
		return nil, err
	}
	vol.work.Lock()
	if vol.gone.Load() {
		vol.work.Unlock()
		return nil, notHere(op, id)
	}
	return vol, nil
}

func notHere(op string, id model.VolumeID) error {
	return model.Errorf(model.CodeUnavailable, op, "volume %d is not on this node", id)
}

// find returns the copy of a volume.
func (v *Store) find(op string, id model.VolumeID) (*volume, error) {
	v.mu.RLock()
	vol := v.byID[id]
	v.mu.RUnlock()
	if vol == nil {
		return nil, notHere(op, id)
	}
	return vol, nil
}

// opener is OpenReadOnly or OpenDirect of the store's file system.
type opener func(name string) (vfs.File, error)

// openToRead returns the copy of a volume, and its file for the caller to close.
func (v *Store) openToRead(op string, id model.VolumeID, open opener) (*volume, vfs.File, error) {
	vol, err := v.find(op, id)
	if err != nil {
		return nil, nil, err
	}
	f, err := open(volName(vol.tier, id))
	return vol, f, files.Unavailable(err, op, "volume %d cannot be opened", id)
}

// State returns the state of one copy, and whether it exists.
func (v *Store) State(id model.VolumeID) (state State, ok bool) {
	v.mu.RLock()
	vol := v.byID[id]
	v.mu.RUnlock()
	if vol == nil {
		return State{}, false
	}
	return vol.snapshot(), true
}

// States lists all copies by id.
func (v *Store) States() []State {
	v.mu.RLock()
	states := make([]State, 0, len(v.byID))
	for _, vol := range v.byID {
		states = append(states, vol.snapshot())
	}
	v.mu.RUnlock()
	slices.SortFunc(states, func(a, b State) int { return cmp.Compare(a.ID, b.ID) })
	return states
}

// Has reports whether there is a copy, damaged or not.
func (v *Store) Has(id model.VolumeID) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.byID[id] != nil
}

// Bytes is the sum of the intact lengths.
func (v *Store) Bytes() int64 { return int64(v.Summary().Bytes) }

// Summary describes all copies. It is shared, and must not be changed.
type Summary struct {
	States, Damaged []State // by id
	Bytes           uint64  // sum of the intact lengths
}

// Summary never waits for the disk, and takes constant time unless a copy has changed.
func (v *Store) Summary() *Summary {
	v.summaryMu.Lock()
	defer v.summaryMu.Unlock()
	// Clear the flag before reading the states, so that a concurrent change sets it again for the next call.
	if v.changed.Swap(false) || v.summary == nil {
		v.summary = &Summary{States: v.States()}
		for _, s := range v.summary.States {
			v.summary.Bytes += s.End
			if s.Damage != "" {
				v.summary.Damaged = append(v.summary.Damaged, s)
			}
		}
	}
	return v.summary
}

// From returns the states of the copies with this id or a higher one.
func (s *Summary) From(id model.VolumeID) []State {
	i, _ := slices.BinarySearchFunc(s.States, id, func(s State, id model.VolumeID) int { return cmp.Compare(s.ID, id) })
	return s.States[i:]
}

// Close ends all writers, making what they wrote durable, and frees all handles.
func (v *Store) Close() error {
	var errs []error
	for _, s := range v.States() {
		// An error means only that the copy was removed since States listed it.
		vol, err := v.locked("close volumes", s.ID)
		if err != nil {
			continue
		}
		w := vol.writer
		// Writer.Close takes the work lock itself.
		vol.work.Unlock()
		if w != nil {
			errs = append(errs, w.Close())
		}
	}
	return errors.Join(append(errs, v.handles.close())...)
}

// leftover reports whether an existing .vol is the leftover of an unfinished Create: no meta, no record.
func (v *Store) leftover(tier model.Tier, id model.VolumeID) (bool, error) {
	if _, err := v.fs.Stat(metaName(tier, id)); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	info, err := v.fs.Stat(volName(tier, id))
	return err == nil && info.Size <= DataStart, err
}
