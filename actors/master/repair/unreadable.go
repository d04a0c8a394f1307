package repair

import (
	"fmt"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// unreadFile is a file with an extent that no copy can provide.
type unreadFile struct {
	version uint64
	name    string
	at      time.Time // when the compactor has last tried
}

const (
	// unreadFor is how long an unreadable file stays listed. It exceeds the compactor's pause between passes, so a file
	// that is not reported again was deleted or replaced.
	unreadFor = 3 * time.Minute
	// maxUnread limits how many files of one volume a job lists.
	maxUnread = 8
	// maxNamedBytes limits the length of a listed path, because a line of a job may have at most 1 KiB.
	maxNamedBytes = 700
)

// onFileUnread records a file that is unreadable on every replica, so that the job can report it.
func (r *Repair) onFileUnread(ctx *runtime.Context, m *messages.FileUnread) {
	found := unreadFile{
		m.Version,
		model.Truncate(m.Path, maxNamedBytes) + " of tenant " + m.Tenant, ctx.Now(),
	}
	// The compactor knows no path for an extent that belongs to a piece of a large file.
	if m.Path == "" {
		found.name = "a piece of a large file; " +
			"'tiercel cluster replication files --state damaged' lists the files in question"
	}
	list := r.unread[m.Volume]
	// The list holds one file more than maxUnread, from which unreadIn knows that there are others.
	if i := slices.IndexFunc(list, func(u unreadFile) bool { return u.version == m.Version }); i >= 0 {
		list[i] = found
	} else if len(list) <= maxUnread {
		r.unread[m.Volume] = append(list, found)
	}
}

// unreadIn names the files in a volume that cannot be read, for the job.
func (r *Repair) unreadIn(volume uint64) (lines []string) {
	for i, u := range r.unread[volume] {
		if i == maxUnread {
			lines = append(lines, fmt.Sprintf("no copy can be read of other files in volume %d", volume))
			break
		}
		lines = append(lines, "no copy can be read of "+u.name)
	}
	return lines
}

// forgetUnread drops the files that were not reported again, and the lists of volumes that no longer exist.
func (r *Repair) forgetUnread(now time.Time) {
	for volume, list := range r.unread {
		list = slices.DeleteFunc(list, func(u unreadFile) bool { return now.Sub(u.at) > unreadFor })
		if r.unread[volume] = list; r.rows[volume] == nil || len(list) == 0 {
			delete(r.unread, volume)
		}
	}
}
