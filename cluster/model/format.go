package model

import "strconv"

// Format is the version of everything that Tiercel stores or sends to a peer. Data directories, backups, connections
// between nodes and calls of links carry it, and a program rejects every other number. Raise it with each change that
// the previous program would misread (docs/howto/format.md).
const Format = 28

// ReasonFormat marks the error of CheckFormat.
const ReasonFormat = "other_format"

// CheckFormat returns invalid_argument unless found is Format in decimal. what names the thing that carried found,
// which is empty if it had no number.
func CheckFormat(op, what, found string) error {
	if found == strconv.Itoa(Format) {
		return nil
	}
	has := "an unknown format"
	if n, err := strconv.ParseUint(found, 10, 32); err == nil {
		has = "format " + strconv.FormatUint(n, 10)
	} else if found == "" {
		has = "an older format"
	}
	return Errorf(CodeInvalidArgument, op,
		"%s has %s, but format %d is required; nothing was changed. Use a program of the same format, "+
			"or copy the files to a new cluster: see 'Copying files from another format' in docs/operations/upgrade.md",
		what, has, Format).With(DetailReason, ReasonFormat)
}
