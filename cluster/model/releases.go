package model

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strings"
)

// LatestRelease names the current release of a directory.
const LatestRelease = "latest"

const (
	// MirrorListing is the file of a mirrored release that lists the upstream's commit.
	MirrorListing = ".tiercel-mirror.jsonl"
	// MirrorAuthor is the author of mirrored releases, and of no others.
	MirrorAuthor = "(mirror)"
)

// Limits of releases.
const (
	MaxReleaseFiles          = 1_000_000
	MaxAtomicFiles           = 10_000               // of a renamed directory
	MaxReleases              = 20_000               // of one directory
	ManyReleases             = MaxReleases * 8 / 10 // from which publishers are warned
	MaxKeptReleases          = 1_000                // the greatest value of keep_releases
	MaxEqualReleases         = 100                  // of one directory that have the same id
	MaxReleaseBranches       = 20                   // of which one release is the head
	MaxReleaseNameBytes      = 128
	MaxReleaseDirectoryBytes = 900
	MaxLeases                = 100 // of one release that can be ended; further ones only expire
	DefaultLeaseSeconds      = 600
	MaxLeaseSeconds          = 3_600
	MaxDeletedSeconds        = 86_400 // for which leases can keep a deleted release
	MaxReleaseMessageBytes   = 1_024
	MaxReleaseAuthorBytes    = 128
	MaxReleaseTags           = 10 // of one release
	MinShortIDDigits         = 7
	MaxCommitDeletions       = 10_000    // files and folders that one commit names
	MaxCommitDeletionBytes   = 400 << 10 // of their paths
	MaxImageFiles            = 100_000   // of a release that is served as an image
	MaxImageLayers           = 100       // Docker accepts 125
)

// Values of DetailReason in errors about releases.
const (
	ReasonNoRelease      = "no_release"      // not_found: the release is missing, not just a file of it
	ReasonEmptyDirectory = "empty_directory" // not_found: there is nothing to publish or to rename
	ReasonReleaseExists  = "release_exists"  // conflict: the name has other content
	ReasonStagedTier     = "staged_tier"     // conflict: a staged file is less durable than its target
	ReasonHasReleases    = "has_releases"    // conflict: a directory with releases cannot be renamed
	ReasonReleasesFull   = "releases_full"   // conflict: MaxReleases
	ReasonExpectFiles    = "expect_files"    // precondition_failed
	ReasonIfCurrent      = "if_current"      // precondition_failed
	ReasonTooManyFiles   = "too_many_files"  // too_large: MaxReleaseFiles or MaxAtomicFiles

	ReasonTagExists        = "tag_exists"        // conflict: a new tag or name already means another release
	ReasonAmbiguousRef     = "ambiguous_ref"     // conflict: a short id matches several releases
	ReasonActivationEnded  = "activation_ended"  // conflict: a later step has nothing to continue
	ReasonNoEntry          = "no_entry"          // not_found: a commit deletes a path that the current release lacks
	ReasonPathConflict     = "path_conflict"     // conflict: a commit makes a path both a file and a folder
	ReasonUnpublishedFiles = "unpublished_files" // conflict: a commit would lose plain files
	ReasonNestedReleases   = "nested_releases"   // conflict: a commit is above a directory with releases
	ReasonUnhashed         = "unhashed"          // conflict: a file lacks its SHA-256
	ReasonExpectDigest     = "expect_digest"     // precondition_failed
	ReasonNameUsed         = "name_used"         // conflict: the sender may not use an earlier name or tag again
	ReasonIDBound          = "id_bound"          // conflict: an id or an upstream commit stands for other content
	ReasonPartlyMirrored   = "partly_mirrored"   // conflict: the read needs files that are not fetched
	ReasonEmptyRelease     = "empty_release"     // conflict: a commit leaves no file
)

const (
	// ReleasesDir begins the addresses of releases and their files (cluster/release). No client may name one.
	ReleasesDir = RecordsDir + "releases/"
	// ReleaseSegment separates a directory from the rest of such an address.
	ReleaseSegment = ".@"
	// DirectoryMarker is the name of the file that stands for an S3 key that ends with "/".
	DirectoryMarker = ".s3-directory"
)

// InReleasesDir reports whether a path or a prefix is inside ReleasesDir.
func InReleasesDir(path string) bool { return strings.HasPrefix(path, ReleasesDir) }

// AsDirectory returns a path with "/" at its end. An empty path stays empty.
func AsDirectory(path string) string {
	if path == "" || strings.HasSuffix(path, "/") {
		return path
	}
	return path + "/"
}

// DetailGone is set in an error with ReasonNoRelease if the directory has had a release with that ref, if the ref is
// reserved there, or if only the upstream of a mirror can resolve it. A caller must then not look for another meaning
// of the ref.
const DetailGone = "gone"

// AddToDigest returns the digest of a release's files after one more file. The digest of no files is "". Paths are
// relative, and must come in byte order. sum is the SHA-256 of the file. Source: docs/operations/releases.md "Ids".
func AddToDigest(digest, path string, sizeBytes uint64, sum []byte) string {
	next := sha256.Sum256(append(binary.BigEndian.AppendUint64([]byte(digest+"\x00"+path+"\x00"), sizeBytes), sum...))
	return "sha256:" + hex.EncodeToString(next[:])
}

// CommitID returns the id of a release: 40 hex digits. parent is an id, or empty. The id covers the directory, which
// ends with "/", because the same files in an inner or outer directory would give a path other content.
func CommitID(directory, digest, parent, message string) string {
	sum := sha256.Sum256([]byte(strings.Join([]string{"tiercel commit", directory, digest, parent, message}, "\x00")))
	return hex.EncodeToString(sum[:20])
}

// IsReleaseDigest reports whether s has the form of a result of AddToDigest.
func IsReleaseDigest(s string) bool {
	sum, found := strings.CutPrefix(s, "sha256:")
	return found && len(sum) == 2*sha256.Size && isHex(sum)
}

// IsReleaseID reports whether s has the form of a release's id or of an upstream commit: 40 lower-case hex digits.
func IsReleaseID(s string) bool { return len(s) == 40 && isHex(s) }

// IsShortID reports whether s has the form of an abbreviated id or upstream commit.
func IsShortID(s string) bool { return len(s) >= MinShortIDDigits && len(s) < 40 && isHex(s) }

func isHex(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

// CheckReleaseName returns invalid_argument unless a new release may have this name. Unlike a tag, a name may have the
// form of an id, because a mirrored release is named after its upstream commit.
func CheckReleaseName(name string) error {
	const op = "check release name"
	foreign := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') &&
			!strings.ContainsRune("._-=+,", r)
	}
	switch {
	case name == "" || len(name) > MaxReleaseNameBytes || strings.ContainsFunc(name, foreign):
		return Errorf(CodeInvalidArgument, op,
			`the name of a release, tag or branch must be 1 to %d of A-Z, a-z, 0-9 and "._-=+,"`, MaxReleaseNameBytes)
	case name == LatestRelease || name == "main" || name == "." || name == "..":
		return Errorf(CodeInvalidArgument, op,
			`%q cannot be the name of a release: "latest", "main", "." and ".." are reserved`, name)
	case IsReleaseID(strings.ToLower(name)) && !IsReleaseID(name):
		return Errorf(CodeInvalidArgument, op, "a name of 40 hex digits is a commit; write it in lower case")
	}
	return nil
}

// CheckReleaseTag returns invalid_argument unless a release may have this tag or branch.
func CheckReleaseTag(tag string) error {
	if IsReleaseID(strings.ToLower(tag)) {
		return Errorf(CodeInvalidArgument, "check tag", "40 hex digits are an id or a commit; choose another name")
	}
	return CheckReleaseName(tag)
}

// CheckReleaseRef returns invalid_argument unless ref is a name, a tag, a full or short id, or LatestRelease.
func CheckReleaseRef(ref string) error {
	if ref == LatestRelease {
		return nil
	}
	if ref == "main" {
		return Errorf(CodeInvalidArgument, "check release name",
			`only the Hugging Face interface calls the current release "main"; use %q here`, LatestRelease)
	}
	return CheckReleaseName(ref)
}

// CheckDirectory returns invalid_argument unless dir is a directory of users, other than the root, and ends with "/".
func CheckDirectory(dir string) error {
	if dir == "/" || !strings.HasSuffix(dir, "/") || InRecordsDir(dir) {
		return Errorf(CodeInvalidArgument, "check directory",
			"name a directory such as /models/llm/, other than / and outside of %s", RecordsDir)
	}
	return CheckPrefix(dir)
}

// CheckReleaseDirectory is CheckDirectory for a directory that may have releases.
func CheckReleaseDirectory(dir string) error {
	// In the stored path of a release's file, the first ReleaseSegment marks the end of the directory.
	if len(dir) > MaxReleaseDirectoryBytes || StagingOf(dir) != "" || strings.Contains(dir, "/"+ReleaseSegment+"/") {
		return Errorf(CodeInvalidArgument, "check directory",
			"a directory with releases has at most %d bytes, has no segment %q, and is not in a staging area",
			MaxReleaseDirectoryBytes, ReleaseSegment)
	}
	return CheckDirectory(dir)
}
