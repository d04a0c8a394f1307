package api

// LatestRelease stands for the current release of a directory wherever a release is read.
const LatestRelease = "latest"

// The headers that name the release from which a response was read.
const (
	HeaderRelease   = "X-Storage-Release"
	HeaderReleaseID = "X-Storage-Release-Id"
	// HeaderSHA256 has the hash of the whole file, in hexadecimal.
	HeaderSHA256 = "X-Storage-Sha256"
)

// Release is a named, immutable state of a directory.
type Release struct {
	Directory string     `json:"directory"` // ends in "/"
	Name      string     `json:"name"`
	ID        string     `json:"id"` // 40 hex digits: model.CommitID
	CreatedAt *Timestamp `json:"created_at"`
	Files     int64      `json:"files"`
	SizeBytes int64      `json:"size_bytes"`
	Digest    string     `json:"digest"`  // "sha256:…" over the relative paths, sizes and SHA-256s of the files
	Current   bool       `json:"current"` // it was published or activated last
	Keep      bool       `json:"keep"`    // lifecycle rules do not delete it
	Message   string     `json:"message,omitempty"`
	Author    string     `json:"author,omitempty"` // the principal that published it
	Tags      []string   `json:"tags,omitempty"`   // further names; lifecycle rules do not delete a tagged release

	// Label is the ref to show to people: Name, or the beginning of ID if a push has generated Name. Version 0.1
	// sends none.
	Label string `json:"label,omitempty"`

	Parent   string   `json:"parent,omitempty"`   // id of the release that was current, or the head of its branch
	Branches []string `json:"branches,omitempty"` // of which it is the head; lifecycle rules do not delete a head
	Warning  string   `json:"warning,omitempty"`  // only from a publish: the directory is near its limit of releases
	// UpstreamFiles is the number of files of a mirrored commit. Files counts those that are fetched, and the listing.
	UpstreamFiles int64 `json:"upstream_files,omitempty"`
}

// HashProgress is the response with status 202 to a PublishRequest with Progress. Nothing is published yet.
type HashProgress struct {
	HashedBytes int64 `json:"hashed_bytes"`
	TotalBytes  int64 `json:"total_bytes"`
}

// ReleaseList has the releases of one directory, newest first.
type ReleaseList struct {
	Releases []Release `json:"releases"`
	// Directories has the first 1,000 directories below it that have releases, if it has none itself.
	Directories []string `json:"directories,omitempty"`
}

// PublishRequest asks for a new release.
type PublishRequest struct {
	Directory   string `json:"directory"`
	Name        string `json:"name"`
	From        string `json:"from,omitempty"`         // the staging directory; empty: the content of Directory
	ExpectFiles *int64 `json:"expect_files,omitempty"` // the number of files that the release must have
	// IfCurrent is the name of the release that must be current. An empty name requires that none is.
	IfCurrent *string `json:"if_current,omitempty"`
	Keep      bool    `json:"keep,omitempty"`
	Message   string  `json:"message,omitempty"`  // truncated to 1,024 bytes
	Inactive  bool    `json:"inactive,omitempty"` // the current release and the plain files stay as they are

	ExpectDigest string `json:"expect_digest,omitempty"` // the digest that the release must have
	// Branch makes the release inactive, and the head of this branch. IfCurrent is then about that head.
	Branch string `json:"branch,omitempty"`
	// Progress asks for a HashProgress every few seconds while files lack their SHA-256. Repeat the request then.
	Progress bool `json:"progress,omitempty"`

	Tags []string `json:"tags,omitempty"` // a repeat does not set them
	Move bool     `json:"move,omitempty"` // take the tags from other releases
}

// TagRequest gives a release a further name.
type TagRequest struct {
	Directory string `json:"directory"`
	Name      string `json:"name"`
	Tag       string `json:"tag"`
	Move      bool   `json:"move,omitempty"` // take the tag from another release
	// IfCurrent, with Move, is the release that must have the tag. An empty name requires that none has.
	IfCurrent *string `json:"if_current,omitempty"`
}

// BranchRequest makes a release the head of a branch.
type BranchRequest struct {
	Directory string `json:"directory"`
	Name      string `json:"name"`
	Branch    string `json:"branch"`
	IfCurrent string `json:"if_current,omitempty"` // the present head; empty: the branch is new
}

// ActivateRequest asks for an existing release to become the current one.
type ActivateRequest struct {
	Directory string  `json:"directory"`
	Name      string  `json:"name"`
	IfCurrent *string `json:"if_current,omitempty"` // as in PublishRequest
}

// KeepRequest sets or clears the mark that exempts a release from lifecycle rules.
type KeepRequest struct {
	Directory string `json:"directory"`
	Name      string `json:"name"`
	Keep      bool   `json:"keep"`
}

// ReleaseDiff lists the files that differ between two releases, ordered by path.
type ReleaseDiff struct {
	From    string          `json:"from"`
	To      string          `json:"to"`
	Changes []ReleaseChange `json:"changes"`
}

// ReleaseChange is one file of a ReleaseDiff.
type ReleaseChange struct {
	Path      string `json:"path"`       // relative to the directory
	Change    string `json:"change"`     // added, removed or changed
	SizeBytes int64  `json:"size_bytes"` // in To; for a removed file, in From
}

// StagingRequest asks for a managed staging directory for the next release of Directory.
type StagingRequest struct {
	Directory string `json:"directory"`
	// With Name, the request fails unless the caller could now publish a new release of that name under IfCurrent.
	Name      string  `json:"name,omitempty"`
	Branch    string  `json:"branch,omitempty"`
	IfCurrent *string `json:"if_current,omitempty"`
	// Writers names the other principals that may change the staged files, within their grants. "*" allows all.
	Writers []string `json:"writers,omitempty"`
	// Key makes the request return the caller's area with the same directory, key and writers, if there is one.
	Key string `json:"key,omitempty"`
}

// StagingList has the staging areas that the caller may discard.
type StagingList struct {
	Paths []string `json:"paths"`
}

// Staging is a managed staging directory. It expires as a whole when it is idle.
type Staging struct {
	Path string `json:"path"` // ends in "/"
}

// LeaseRequest takes or renews a lease, which keeps a release readable by its id after it is deleted.
type LeaseRequest struct {
	Directory string `json:"directory"`
	Name      string `json:"name"`              // a name, LatestRelease, or an id
	Lease     string `json:"lease,omitempty"`   // the lease to renew
	Seconds   uint64 `json:"seconds,omitempty"` // 0: the default
}

// Lease keeps Release readable for Seconds.
type Lease struct {
	Lease   string  `json:"lease"`
	Seconds uint64  `json:"seconds"`
	Release Release `json:"release"`
}

// MovedDirectory is the result of renaming a directory.
type MovedDirectory struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Files int64  `json:"files"`
}

// ImageState says whether a release can be pulled as a container image without a wait.
type ImageState string

// The values of ImageState.
const (
	ImageAbsent     ImageState = "absent"     // nobody has requested its digests yet
	ImageBuilding   ImageState = "building"   // they are being computed
	ImageReady      ImageState = "ready"      // they are known
	ImageImpossible ImageState = "impossible" // Image.Problem says why
)

// ImageRequest asks for the digests of a release's image.
type ImageRequest struct {
	Directory string `json:"directory"`
	Name      string `json:"name"`
}

// Image describes the OCI image of a release.
type Image struct {
	Release    string     `json:"release"` // its id
	State      ImageState `json:"state"`
	Repository string     `json:"repository,omitempty"` // such as models/acme/llm; empty if the path is no valid name
	Digest     string     `json:"digest,omitempty"`     // of the index; it depends only on the files
	// Reference is HOST/REPOSITORY@DIGEST, with the host of the request.
	Reference   string `json:"reference,omitempty"`
	Layers      int64  `json:"layers"`       // 0 until the job has begun, like the sizes
	SizeBytes   int64  `json:"size_bytes"`   // of all layers
	HashedBytes int64  `json:"hashed_bytes"` // of the layers that have their digest
	Problem     string `json:"problem,omitempty"`
	Failure     string `json:"failure,omitempty"` // while it is building: why the job's last attempt has failed
}
