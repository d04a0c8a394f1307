package release

import (
	"cmp"
	"crypto/sha256"
	"math"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const maxStagingKeyBytes = 256

// CheckChange returns invalid_argument for a malformed command.
func CheckChange(m *messages.ChangeRelease) error {
	if err := model.CheckTenant(m.GetTenant()); err != nil {
		return err
	}
	// Restored is valid only in the publish that a Restore command contains, not in a separate command.
	if m.Restored != nil {
		return invalid("only a restore publishes a saved record")
	}
	if m.GetIfCurrent() != "" && model.CheckReleaseRef(m.GetIfCurrent()) != nil {
		return invalid("if_current must be the name or the id of a release, or empty to require that none is current")
	}

	// If several fields are malformed, all voters must report the same one, so the order of the checks is fixed.
	directoryErr := model.CheckReleaseDirectory(m.Directory)
	var fieldErr error
	switch m.Action {
	case messages.ChangeRelease_PUBLISH:
		fieldErr = checkPublish(m)
	case messages.ChangeRelease_HASH:
		if fieldErr = checkFrom(m.Directory, m.From); fieldErr == nil {
			fieldErr = checkHashes(m.Hashes)
		}
	case messages.ChangeRelease_REQUEST_IMAGE, messages.ChangeRelease_RECORD_IMAGE:
		if !model.IsReleaseID(m.ReleaseKey) || (m.Image != nil && !m.Image.Valid()) ||
			len(m.ImageFailure) > messages.MaxImageFailureBytes {
			return invalid("the key of the release or its image is malformed")
		}
	case messages.ChangeRelease_ACTIVATE:
		if fieldErr = model.CheckReleaseRef(m.Name); fieldErr == nil {
			fieldErr = checkTags(m.Tags)
		}
	case messages.ChangeRelease_TAG:
		if fieldErr = model.CheckReleaseRef(m.Name); fieldErr == nil {
			fieldErr = model.CheckReleaseTag(RefOf(m))
		}
	case messages.ChangeRelease_UNTAG:
		fieldErr = model.CheckReleaseTag(RefOf(m))
	case messages.ChangeRelease_LEASE:
		if m.LeaseSeconds == 0 || m.LeaseSeconds > model.MaxLeaseSeconds {
			return invalid("a lease lasts 1 to %d seconds; renew it to keep it longer", model.MaxLeaseSeconds)
		}
		fallthrough
	case messages.ChangeRelease_DELETE, messages.ChangeRelease_SET_KEEP, messages.ChangeRelease_END_LEASE:
		fieldErr = model.CheckReleaseRef(m.Name)
	case messages.ChangeRelease_STAGE:
		// StagingOf recognizes no address in some directories, such as /lost+found/. A trial address finds those.
		if directoryErr == nil && model.StagingOf(model.StagingAddress(m.Directory, 0)) == "" {
			return invalid("%s cannot have staging areas", m.Directory)
		}
		if !model.StagingWriters(m.Writers).Valid() || len(m.StagingKey) > maxStagingKeyBytes {
			return invalid("a staging area has at most %d writers besides its owner, and a key of at most %d bytes",
				model.MaxStagingGuests, maxStagingKeyBytes)
		}
		if m.From != "" && (!model.InPrivateStaging(m.From) || model.StagingOf(m.From) != m.From ||
			model.Destination(m.From) != m.Directory) {
			return invalid("only a private staging area of the directory can be requested by its address")
		}
		if m.Branch != "" {
			fieldErr = model.CheckReleaseTag(m.Branch)
		}
		if m.Name != "" && fieldErr == nil {
			fieldErr = model.CheckReleaseName(m.Name)
		}
	case messages.ChangeRelease_DISCARD:
		// The address alone names the area, so Directory is not checked.
		if model.StagingOf(m.From) != m.From {
			return invalid("only a path that POST /releases/staging has returned can be discarded")
		}
		return model.CheckDirectory(m.From)
	default:
		return invalid("the action is not known")
	}
	return cmp.Or(directoryErr, fieldErr)
}

// checkPublish returns the error of the first malformed field of a publish.
func checkPublish(m *messages.ChangeRelease) error {
	if err := model.CheckReleaseName(m.Name); err != nil {
		return err
	}
	if err := checkFrom(m.Directory, m.From); err != nil {
		return err
	}
	if err := checkDescription(m.Message, m.Author); err != nil {
		return err
	}
	if err := checkCommit(m); err != nil {
		return err
	}
	if err := checkTags(m.Tags); err != nil {
		return err
	}
	if err := checkReplaces(m); err != nil {
		return err
	}
	if err := checkBranch(m); err != nil {
		return err
	}
	if err := checkDigest(m.ExpectDigest); err != nil {
		return err
	}
	return checkMirrored(m)
}

func checkTags(tags []string) error {
	if len(tags) > model.MaxReleaseTags {
		return invalid("a release has at most %d tags", model.MaxReleaseTags)
	}
	for _, tag := range tags {
		if err := model.CheckReleaseTag(tag); err != nil {
			return err
		}
	}
	return nil
}

// RefOf returns the branch or the tag that a command moves, or "" if there is none. IfCurrent is a condition on the
// release of that ref, or else on the current release.
func RefOf(m *messages.ChangeRelease) string { return cmp.Or(m.Branch, m.Tag) }

func checkBranch(m *messages.ChangeRelease) error {
	switch {
	case m.Branch == "":
		return nil
	// A publish on a branch moves only the branch: Inactive leaves the current release and the plain files as they are.
	// Names, tags and branches share one namespace.
	case !m.Inactive || m.Replaces != "" || m.Branch == m.Name || slices.Contains(m.Tags, m.Branch):
		return invalid("a release on a branch is inactive, replaces none, and needs another name and other tags")
	}
	return model.CheckReleaseTag(m.Branch)
}

func checkDigest(digest string) error {
	if digest != "" && !model.IsReleaseDigest(digest) {
		return invalid(`expect_digest must be "sha256:" and 64 lower-case hex digits`)
	}
	return nil
}

// MaxHashes limits the files of one HASH.
const MaxHashes = 100

func checkHashes(hashes []*messages.FileHash) error {
	malformed := func(h *messages.FileHash) bool { return len(h.GetSha256()) != sha256.Size }
	if len(hashes) > MaxHashes || slices.ContainsFunc(hashes, malformed) {
		return invalid("a command records at most %d hashes of %d bytes", MaxHashes, sha256.Size)
	}
	return nil
}

func checkReplaces(m *messages.ChangeRelease) error {
	// Commit is a publish that inherits the files of the current release. Replaces deletes the release that has the
	// name.
	if m.Replaces != "" && (m.Commit || !model.IsReleaseID(m.Replaces)) {
		return invalid("replaces must be the full id of a release, and a commit cannot replace one")
	}
	return nil
}

// checkMirrored requires that a publish has either all the marks of the mirror or none, so that no client can pass a
// release off as mirrored.
func checkMirrored(m *messages.ChangeRelease) error {
	// The stored record has no ByMirror. Readers recognize a mirrored release by UpstreamFiles and by its author, and
	// its name is the upstream's commit.
	if m.ByMirror != (m.UpstreamFiles > 0) || m.ByMirror != (m.Author == model.MirrorAuthor) ||
		(m.ByMirror && (!model.IsReleaseID(m.Name) || m.From == "")) {
		return invalid("only the mirror publishes as %s, and only staged files of a commit", model.MirrorAuthor)
	}
	return nil
}

func checkDescription(message, author string) error {
	if len(message) > model.MaxReleaseMessageBytes || len(author) > model.MaxReleaseAuthorBytes {
		return invalid("the message of a release has at most %d bytes, and its author %d",
			model.MaxReleaseMessageBytes, model.MaxReleaseAuthorBytes)
	}
	return nil
}

// ValidRecord reports whether a record from another cluster is well-formed.
func ValidRecord(r *messages.Release) bool {
	optional := func(hash string) bool { return hash == "" || model.IsReleaseID(hash) }
	return validRefs(r.Tags, model.MaxReleaseTags) && validRefs(r.Branches, model.MaxReleaseBranches) &&
		model.IsReleaseID(r.Key) && optional(r.Id) && optional(r.Staged) && optional(r.Parent) &&
		r.Order < math.MaxInt64 && // so that later ones cannot wrap around
		(!r.Mirrored() || model.IsReleaseID(r.Name)) &&
		len(r.PushedTo) <= model.MaxReleaseNameBytes && checkDescription(r.Message, r.Author) == nil
}

// validRefs reports whether refs has at most limit valid tags or branches, sorted and without duplicates.
func validRefs(refs []string, limit int) bool {
	for i, ref := range refs {
		if i == limit || model.CheckReleaseTag(ref) != nil || (i > 0 && ref <= refs[i-1]) {
			return false
		}
	}
	return true
}

// checkFrom checks the staging directory of a release, which may be empty.
func checkFrom(dir, from string) error {
	switch {
	case from == "":
		return nil
	case Overlap(dir, from):
		return invalid("the staging directory and the directory of the release must not contain each other")
	}
	return model.CheckDirectory(from)
}

// CheckMove returns invalid_argument for a malformed rename of a directory.
func CheckMove(m *messages.MoveDirectory) error {
	err := model.CheckTenant(m.GetTenant())
	if err == nil {
		err = model.CheckDirectory(m.GetFrom())
	}
	if err == nil {
		err = model.CheckDirectory(m.GetTo())
	}
	if err == nil && Overlap(m.From, m.To) {
		return invalid("a directory cannot be moved onto itself, into itself, or onto a directory that contains it")
	}
	return err
}

// Overlap reports whether one directory contains the other. A staging area does not count as a part of the directory
// with which its address begins.
func Overlap(a, b string) bool {
	return model.StagingOf(a) == model.StagingOf(b) && (strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "release", format, args...)
}

// Continued returns the command for a further step of a PUBLISH or an ACTIVATE that is too large for one log entry. It
// has only the fields that the action uses, and omits the deletions of a commit, which the first step has stored.
func Continued(m *messages.ChangeRelease, continues string) *messages.ChangeRelease {
	next := &messages.ChangeRelease{
		Tenant: m.Tenant, Directory: m.Directory, Action: m.Action, Name: m.Name, IfCurrent: m.IfCurrent,
		Tags: m.Tags, Move: m.Move, Continues: continues, Undeletable: m.Undeletable,
		ByMirror: m.ByMirror, AllowListed: m.AllowListed, ByAdmin: m.ByAdmin,
	}
	if m.Action == messages.ChangeRelease_PUBLISH {
		next.From = m.From
		next.ExpectFiles = m.ExpectFiles
		next.Keep = m.Keep
		next.Replaces = m.Replaces
		next.Message = m.Message
		next.Author = m.Author
		next.Inactive = m.Inactive
		next.Commit = m.Commit
		next.Branch = m.Branch
		next.ExpectDigest = m.ExpectDigest
		next.UpstreamFiles = m.UpstreamFiles
		next.Restored = m.Restored
	}
	return next
}
