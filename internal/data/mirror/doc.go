// Package mirror fetches the requested files of an upstream hub into releases, and serves them as they arrive
// (docs/operations/hub-mirror.md).
//
// The release of a commit begins with one file: the listing of the upstream's tree. A requested file is downloaded into
// the commit's staging area. Then the release is replaced by one that also has the staged files.
//
// The nodes cooperate through the catalog only. Any node may download a file whose lock is free, and continues after
// the parts that are stored. Locks only prevent duplicate work: a part is never replaced, and a file is created only
// from verified parts.
//
// A file is verified once its whole content has the hash in the listing. A file that fails is quarantined: no node
// fetches it for a while. The mirror owns a repository that is allowed and has no local content.
//
// A commit is named by its Git id, and so is its release. A *partial* release lacks some files of its commit. The
// revision main means the current release of a repository.
//
// Read first: revision.go, commit.go, then transfer.go.
package mirror
