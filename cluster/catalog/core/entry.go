package core

import (
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// Entry is a command with its log index.
type Entry struct {
	Index  uint64
	Cmd    *messages.Command
	ByRule bool // Cmd stands for a deletion by a lifecycle rule
	Linked bool // Cmd changes a directory that overlaps a link
}

// UniqueID returns a positive number that other entries are unlikely to have, even after a restore.
func (e Entry) UniqueID() uint64 {
	return max(1, table.Scramble(table.Scramble(e.Index)+uint64(e.Cmd.ProposedUnixMs)))
}
