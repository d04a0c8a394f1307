package archive

import "fmt"

// Kind says what an item is.
type Kind uint8

// The kinds of items.
const (
	Checkpoint Kind = iota + 1 // one part of a catalog snapshot
	Journal                    // a run of log entries
)

// Item is one file of the archive, parsed from its path.
type Item struct {
	Kind       Kind
	Generation uint64 // of the cluster
	// Index is the log index that a checkpoint stands at. Part counts from 0.
	Index    uint64
	Part, Of uint32
	// From and To are the log indexes of a journal segment, both included.
	From, To uint64
	Bytes    uint64 // of the file; not part of the path
}

// The formats of paths.
const (
	checkpointPath = "/checkpoint/%016x-%016x/%08x-%08x"
	journalPath    = "/journal/%016x-%016x-%016x"
)

// Path is the item's name in the system's tenant.
func (i Item) Path() string {
	if i.Kind == Checkpoint {
		return fmt.Sprintf(checkpointPath, i.Generation, i.Index, i.Part, i.Of)
	}
	return fmt.Sprintf(journalPath, i.Generation, i.From, i.To)
}

// Parse is the inverse of Path. ok is false for any other path. Sscanf also accepts other spellings and trailing text,
// so the result is formatted again and compared.
func Parse(path string) (item Item, ok bool) {
	c := Item{Kind: Checkpoint}
	j := Item{Kind: Journal}
	if _, err := fmt.Sscanf(path, checkpointPath, &c.Generation, &c.Index, &c.Part, &c.Of); err == nil {
		return c, c.Part < c.Of && c.Of <= maxParts && c.Path() == path
	}
	_, err := fmt.Sscanf(path, journalPath, &j.Generation, &j.From, &j.To)
	return j, err == nil && 0 < j.From && j.From <= j.To && j.Path() == path
}

// maxParts bounds a checkpoint: a quarter of a TiB in parts of PartBytes.
const maxParts = 1 << 16

// PartBytes is the size of a checkpoint's parts. Each part is one file and one record.
const PartBytes = 4 << 20
