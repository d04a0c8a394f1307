package release

import (
	"cmp"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// CheckChange returns invalid_argument for a malformed command.
func CheckChange(m *messages.ChangeRelease) error {
	if err := model.CheckTenant(m.GetTenant()); err != nil {
		return err
	}
	inDirectory := model.CheckReleaseDirectory(m.Directory)
	if m.GetIfCurrent() != "" && model.CheckReleaseRef(m.GetIfCurrent()) != nil {
		return invalid("if_current must be the name or the id of a release, or empty to require that none is current")
	}
	switch m.Action {
	case messages.ChangeRelease_PUBLISH:
		return cmp.Or(inDirectory, model.CheckReleaseName(m.Name), checkFrom(m.Directory, m.From))
	case messages.ChangeRelease_LEASE:
		if m.LeaseSeconds == 0 || m.LeaseSeconds > model.MaxLeaseSeconds {
			return invalid("a lease lasts 1 to %d seconds; renew it to keep it longer", model.MaxLeaseSeconds)
		}
		fallthrough
	case messages.ChangeRelease_ACTIVATE, messages.ChangeRelease_DELETE, messages.ChangeRelease_SET_KEEP,
		messages.ChangeRelease_END_LEASE:
		return cmp.Or(inDirectory, model.CheckReleaseRef(m.Name))
	case messages.ChangeRelease_STAGE:
		return inDirectory
	case messages.ChangeRelease_DISCARD:
		if StagingDir(m.From) != m.From {
			return invalid("only a managed staging directory can be discarded, such as /models/%s/ID/",
				model.StagingSegment)
		}
		return model.CheckDirectory(m.From)
	}
	return invalid("the action is not known")
}

// checkFrom checks the staging directory of a release, which may be empty.
func checkFrom(dir, from string) error {
	switch {
	case from == "":
		return nil
	case model.InStaging(from) && StagingDir(from) == "":
		return invalid("%.200s holds staging directories; name one of them", from)
	case !model.InStaging(from) && overlap(dir, from):
		return invalid("the staging directory and the directory of the release must not contain each other")
	}
	return model.CheckDirectory(from)
}

// CheckMove returns invalid_argument for a malformed rename of a directory.
func CheckMove(m *messages.MoveDirectory) error {
	err := cmp.Or(model.CheckTenant(m.GetTenant()), model.CheckDirectory(m.GetFrom()), model.CheckDirectory(m.GetTo()))
	if err == nil && overlap(m.From, m.To) {
		return invalid("a directory cannot be moved onto itself, into itself, or onto a directory that contains it")
	}
	return err
}

func overlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

func invalid(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "release", format, args...)
}
