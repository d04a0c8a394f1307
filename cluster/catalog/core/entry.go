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

	Author *messages.AuditAuthor // of the command, or of the activation or rule that it carries out; may be nil
	Rule   string                // with ByRule: the prefix of the rule, if it is known
}

// For returns the entry as one that carries out a lifecycle rule, which may be nil.
func (e Entry) For(rule *messages.LifecycleRule) Entry {
	e.ByRule = true
	e.Author = rule.GetAuthor()
	e.Rule = rule.GetPrefix()
	return e
}

// UniqueID returns a positive number that other entries are unlikely to have, even after a restore.
func (e Entry) UniqueID() uint64 {
	return max(1, table.Scramble(table.Scramble(e.Index)+uint64(e.Cmd.ProposedUnixMs)))
}
