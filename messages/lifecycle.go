package messages

// Plus returns the sum of a count, which may be nil, and further files and bytes.
func (c *FileCount) Plus(files, bytes uint64) *FileCount {
	return &FileCount{Files: c.GetFiles() + files, Bytes: c.GetBytes() + bytes}
}

// Add adds the counts of another page.
func (e *LifecycleEffect) Add(page *LifecycleEffect) {
	add := func(to **FileCount, more *FileCount) { *to = (*to).Plus(more.GetFiles(), more.GetBytes()) }
	add(&e.Covered, page.GetCovered())
	add(&e.Expired, page.GetExpired())
	add(&e.Moved, page.GetMoved())
	add(&e.Evictable, page.GetEvictable())
	add(&e.Versions, page.GetVersions())
}
