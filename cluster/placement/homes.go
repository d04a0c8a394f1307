package placement

// A file with one copy is lost with any disk that has a part of it. If its parts were spread like other writes, one
// failed disk would take nearly all large files. So the parts follow the first one to its disk, the file's home.

// File identifies a file that is written in several parts: a multipart upload by its name, and any other write by its
// session and number.
type File struct {
	Tenant, Bucket, Upload string
	Session, Write         uint64
}

// maxHomes is the number of further files after which a file that gets no parts may be forgotten.
const maxHomes = 8192

// Homes remembers the disks of the files that were written lately. The zero value is empty.
type Homes struct{ recent, older map[File]string }

// Of returns the disk that got the newest part of a file, or "".
func (h *Homes) Of(f File) string {
	if disk, ok := h.recent[f]; ok {
		return disk
	}
	return h.older[f]
}

// Set records that a part of a file went to a disk.
func (h *Homes) Set(f File, disk string) {
	if h.recent == nil || len(h.recent) >= maxHomes {
		h.older = h.recent
		h.recent = make(map[File]string)
	}
	h.recent[f] = disk
}
