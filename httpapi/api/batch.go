package api

// BatchLine is one file of a batch in the form application/x-ndjson.
type BatchLine struct {
	Path string `json:"path"`
	Data []byte `json:"data_base64"`    // the content, at most 8 MiB
	Tier int    `json:"tier,omitempty"` // absent: that of the request, or of the path
}

// BatchAnswer has the outcome of each file of a batch, in the order of the request.
type BatchAnswer struct {
	Items  []BatchItem `json:"items"`
	Stored int         `json:"stored"`
	Failed int         `json:"failed"`
}

// BatchEnded is the answer to a batch that ended before its body did. Items covers the files before that point; the
// rest was not read.
type BatchEnded struct {
	// Error has the details index (of the item where it ended), byte (about where in the
	// body) and stored.
	Error  ErrorBody   `json:"error"`
	Items  []BatchItem `json:"items,omitempty"`
	Stored int         `json:"stored,omitempty"`
	Failed int         `json:"failed,omitempty"`
}

// BatchItem is the outcome of one file: it has either a receipt or an error.
type BatchItem struct {
	Index   int        `json:"index"`             // in the request, from 0
	Path    string     `json:"path"`              // with the prefix of the request
	Status  int        `json:"status"`            // that a PUT of the file would have been answered with
	Receipt *Receipt   `json:"receipt,omitempty"` // absent: it was not stored
	Error   *ErrorBody `json:"error,omitempty"`   // absent: it was stored
}

// BatchRead names the files that POST /batch/read sends as a tar archive.
type BatchRead struct {
	Paths []string `json:"paths"` // 1 to 10,000
	// Ranges has one range for each path, or one for all. Absent: the whole files.
	Ranges []BatchRange `json:"ranges,omitempty"`
}

// BatchRange is a piece of a file. It ends with the file at the latest.
type BatchRange struct {
	OffsetBytes int64 `json:"offset_bytes,omitempty"`
	LengthBytes int64 `json:"length_bytes,omitempty"` // 0: to the end
}

// BatchStat names the files that POST /batch/stat describes.
type BatchStat struct {
	Paths []string `json:"paths"` // 1 to 1,000
}

// FileDetailsList has the files that exist, in the order of the request.
type FileDetailsList struct {
	Files []FileDetails `json:"files"`
}

// FileDetails is what a client needs to decide whether a file must be sent again.
type FileDetails struct {
	Path           string            `json:"path"`
	SizeBytes      int64             `json:"size_bytes"`
	Tier           int               `json:"tier"`
	ETag           string            `json:"etag"`
	ChecksumCRC32C string            `json:"checksum_crc32c"`
	SHA256         string            `json:"sha256,omitempty"`       // hexadecimal, if the server has verified one
	PartsSHA256    string            `json:"parts_sha256,omitempty"` // of the verified SHA-256s of its upload's parts
	ContentType    string            `json:"content_type"`
	Meta           map[string]string `json:"meta"`
	InDoubt        bool              `json:"in_doubt"` // the content may be lost, damaged or out of reach
}
