package catalog

import (
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// journalSum describes the change rows of one feed.
type journalSum struct{ first, last, rows, bytes, oldestMs uint64 }

// changeRow adds a change row to the sum of its feed. The rows come in the order of their numbers.
func (a *audit) changeRow(key, rest, value string) {
	id, okID := table.ParseHex(rest[:min(len(rest), 16)], 16)
	number, okNumber := table.ParseHex(rest[min(len(rest), 16):], 16)
	row := &messages.ChangeRow{}
	if !a.decode(key, value, row) {
		return
	}
	if !okID || !okNumber || !strings.HasPrefix(row.Path, "/") {
		a.problem("change row %q has a malformed key or path", key)
		return
	}
	sum := a.journals[id]
	if sum.rows == 0 {
		sum.first = number
		sum.oldestMs = row.RunningMs
	}
	sum.last = number
	sum.rows++
	sum.bytes += uint64(len(key) + len(value))
	a.journals[id] = sum
}

// feeds checks that each feed has exactly the changes that its row counts, and that each change has a feed.
func (a *audit) feeds() {
	check := func(row *messages.FeedRow, removed bool) {
		sum := a.journals[row.Id]
		delete(a.journals, row.Id)
		complete := sum.rows == row.Last-row.Trimmed &&
			(sum.rows == 0 || (sum.first == row.Trimmed+1 && sum.last == row.Last))
		// The row of a removed feed has only its numbers.
		if !complete || (!removed && (sum.bytes != row.Bytes || sum.oldestMs != row.OldestMs)) {
			a.problem("feed %x has the row {%v}, but its changes are %+v", row.Id, row, sum)
		}
	}
	for _, f := range a.c.state.ChangeFeeds {
		check(f.Row, false)
	}
	table.RemovedFeeds.Scan(&a.c.state, "", "", func(_ string, row *messages.FeedRow) bool {
		check(row, true)
		return true
	})
	if len(a.journals) > 0 {
		a.problem("there are changes of %d feeds that have no row", len(a.journals))
	}
}
