package api

// Upload is a resumable upload that is in progress.
type Upload struct {
	UploadID  string    `json:"upload_id"`
	Path      string    `json:"path"` // of the file that it will become
	Tier      int       `json:"tier"`
	StartedAt Timestamp `json:"started_at"`
	SizeBytes int64     `json:"size_bytes"` // of all parts
	// Parts are in the order of their numbers. A list of uploads leaves them out.
	Parts []UploadPart `json:"parts,omitempty"`
}

// UploadPart is a part that has arrived.
type UploadPart struct {
	Number         int    `json:"number"` // 1 to 10,000
	SizeBytes      int64  `json:"size_bytes"`
	ChecksumCRC32C string `json:"checksum_crc32c"`
	SHA256         string `json:"sha256,omitempty"` // hexadecimal; only if the part was sent with this digest
}

// UploadList is one page of a tenant's uploads.
type UploadList struct {
	Uploads    []Upload `json:"uploads"`
	NextCursor string   `json:"next_cursor"` // empty at the end
}

// UploadCompletion describes the file that the parts must form.
type UploadCompletion struct {
	Path           string `json:"path"`
	SizeBytes      int64  `json:"size_bytes"`
	ChecksumCRC32C string `json:"checksum_crc32c,omitempty"`
	SHA256         string `json:"sha256,omitempty"` // hexadecimal; the server reads all parts to verify it
}
