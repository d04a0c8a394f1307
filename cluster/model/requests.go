package model

import (
	"context"
	"hash"
	"io"
	"time"
)

// PutRequest is one file to be stored, as a gateway's edge takes it.
type PutRequest struct {
	Tenant        string
	Path          string
	Tier          Tier // TierUnset: the path decides
	ContentType   string
	Meta          map[string]string // keys lower-case, without the X-Meta- prefix
	Lock          Lock
	Digests       Digests  // the caller vouches for them, or Body fails before its last byte if they are wrong
	Public        bool     // the S3 ACL public-read
	ReplayOf      uint64   // the WriteID of a lost write that this one repeats
	MustNotExist  bool     // If-None-Match: *
	MustExist     bool     // If-Match: *
	Versions      []uint64 // If-Match: versions parsed from ETags; with IfMatch
	IfMatch       bool     // an If-Match header was sent (Versions may be empty: never matches)
	Source        string   // of a copy: the path whose content this is, which must still be at SourceVersion
	SourceVersion uint64
	SameContent   bool   // it replaces a file by the same content in another tier, and leaves no old version
	ByRule        bool   // with SameContent: a lifecycle rule must ask for the change
	Keeps         [4]int // with ByRule: the durability.Survival of the file now
	// CopyOf is a version with the same content, or nil. If the file can share its records, Body is read only for
	// Digest.
	CopyOf         *Source
	IdempotencyKey string
	Size           int64   // declared length, or -1 when unknown (chunked)
	Checksum       *uint32 // expected crc32c, or nil; Body may set its value until it returns io.EOF
	// Part, if not nil, is stored in place of a file. Path then only labels its records.
	Part *Part
	// MemoryOwner is the share of body memory that Body counts against; empty: that of Tenant.
	MemoryOwner string
	// Principal divides that share, for a request whose context is shared and therefore names none.
	Principal string
	// Placed is the tier that the content gets if Tier is unset, in place of the path's; 0: the path's. It is for
	// parts of a file that will be at another path.
	Placed Tier
	// FinalPath is the path whose encoding rule applies to a part; empty: Path.
	FinalPath string
	// Encryption is what the client asks for. Without a mode, the rule of the path decides.
	Encryption Encryption
	// Inherited is the encryption of a copy's source. It applies if neither Encryption nor the rule asks for one,
	// unless it has a customer's key.
	Inherited Encryption
	// Digest is given the whole content before Late is called; nil: there is none. Large content is hashed while it is
	// written to disk.
	Digest hash.Hash
	// Late, if not nil, replaces Digests for a caller that knows them only when Body has been read to its end.
	Late func() Digests
	// Body is read once, to its end, in pieces as credit allows. It must return
	// io.ErrUnexpectedEOF when it ends before Size.
	Body io.Reader
	// Stored is not empty if Body has the bodies of these records in place of the content. They are written unchanged,
	// so no key is needed. Size and Checksum must describe the content.
	Stored []StoredBody
}

// StoredBody describes the body of one record.
type StoredBody struct {
	Bytes    int
	Encoding Encoding
}

// RetierRequest asks for one path or all files under a prefix in another tier.
type RetierRequest struct {
	Tenant, Path, Prefix string
	After                string // with Prefix: only after this path
	Tier                 Tier
}

// RetierResult counts what a retier did. If the request ended early, Next is the After for the next request.
type RetierResult struct {
	Moved, Unchanged int
	Bytes            int64
	Failed           []RetierFailure
	Next             string
}

// RetierFailure names one file that stayed where it was, and why.
type RetierFailure struct {
	Path string
	Err  error
}

// Source names a version of a file.
type Source struct {
	Path      string
	VersionID uint64
}

// Pin keeps content readable for a reader. It is safe for concurrent use.
type Pin interface {
	// Renew reports that the reader makes progress. Most calls are cheap, so call it for every read.
	Renew(ctx context.Context)
	// Release ends the pin once the reader has been idle for this long. With 0 it ends immediately.
	Release(ctx context.Context, idle time.Duration)
}
