package affected

import (
	"tiercel/cluster/catalog"
	"tiercel/messages"
)

// Gathering combines pages into one answer of at most Limit files. State, if set, filters the files.
type Gathering struct {
	Limit int
	State messages.ContentState

	Files []*messages.AffectedFile
	Next  string // cursor for the next answer; empty at the end

	pending []*messages.AffectedFile // held back until a page ends between files
}

// Add takes the next page. more is true if the page ended inside a file, so that the caller must add another one. room
// is true if further pages exist and Limit is not reached.
func (g *Gathering) Add(p Page) (more, room bool) {
	for _, f := range p.Files {
		g.pending = Merge(g.pending, f)
	}
	if p.Within {
		return true, true // a later extent may be in a worse state
	}
	g.Next = p.Next
	for _, f := range g.pending {
		if g.State != messages.ContentState_CONTENT_STATE_UNSPECIFIED && f.State != g.State {
			continue
		}
		if len(g.Files) == g.Limit {
			last := g.Files[len(g.Files)-1]
			g.Next = catalog.CursorAfter(last)
			break
		}
		g.Files = append(g.Files, f)
	}
	g.pending = nil
	return false, g.Next != "" && len(g.Files) < g.Limit
}
