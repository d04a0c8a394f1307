package catalog_test

import (
	"fmt"
	"strings"
	"time"

	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxDeletedDates is far fewer deleted paths than the catalog remembers exactly.
const maxDeletedDates = 500

// dateViolations checks the date of each current file that a command has stored. Other content must fail the conditions
// of a client that has seen the previous content, even if that was deleted in between. The same content keeps its date.
func (r *rig) dateViolations(f *frame) (found []string) {
	if r.deletedDates == nil {
		r.deletedDates = map[string]dates.Date{}
	}
	now := time.UnixMilli(f.cmd.ProposedUnixMs)
	for key := range f.ix.undo {
		rest, isFile := strings.CutPrefix(key, "f/")
		tenant, path, _ := strings.Cut(rest, "\x00")
		if !isFile || !strings.HasPrefix(path, "/") || tenant == model.SystemTenant {
			continue
		}
		before := rowBefore[*messages.FileRow](f, key)
		var after *messages.FileRow
		if value, exists := f.ix.rows[key]; exists {
			after = decodeRow(key, value).(*messages.FileRow)
		}
		previous := dates.Of(before)
		if before == nil {
			previous = r.deletedDates[key]
		}
		delete(r.deletedDates, key)
		date := dates.Of(after)
		switch {
		case f.cluster().GetClusterVersion() < model.Version02:
			if after.GetDate() != nil {
				found = append(found, fmt.Sprintf("%s has a date before version 31", path))
			}
		case after == nil:
			if len(r.deletedDates) < maxDeletedDates {
				r.deletedDates[key] = previous
			}
		case !messages.Differ(before, after) && before.VersionID() == after.VersionID():
			if date != previous {
				found = append(found, fmt.Sprintf("%s kept its content, but %v became %v", path, previous, date))
			}
		case f.cmd.GetRestore().GetWhole() && previous == dates.Date{}: // it keeps its saved date
		case date.Seconds < now.Unix(), previous.Seconds != 0 && date.UnchangedSince(previous.Shown(now)):
			found = append(found, fmt.Sprintf("%s has other content at %d, but %v became %v", path, now.Unix(),
				previous, date))
		}
	}
	return found
}
