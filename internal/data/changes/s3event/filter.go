package s3event

import (
	"slices"
	"strings"
	"unicode/utf8"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// selected has, for each name that a filter may list, the events that it selects.
var selected = map[string][]string{
	"s3:ObjectCreated:*":    {put, copied, completed, tagged, locked},
	"s3:ObjectRemoved:*":    {deleted, marked},
	"s3:ObjectTransition:*": {transitioned},

	put: {put}, copied: {copied}, completed: {completed}, tagged: {tagged}, locked: {locked}, deleted: {deleted},
	marked: {marked}, aclChanged: {aclChanged}, transitioned: {transitioned},

	// A change does not tell these requests from a related one. They select the event of both, so that none is missed.
	"s3:ObjectCreated:Post":          {put},
	"s3:ObjectCreated:DeleteTagging": {tagged},
	"s3:ObjectCreated:PutLegalHold":  {locked},

	// Amazon's names for events that have MinIO's here.
	"s3:ObjectTagging:*": {tagged}, "s3:ObjectTagging:Put": {tagged}, "s3:ObjectTagging:Delete": {tagged},
	"s3:LifecycleTransition": {transitioned},
}

// silentGroups has the other groups of events of Amazon S3 and MinIO. None of them occurs here, but a filter may list
// them next to others, as "mc event add" and "mc watch" do by default.
var silentGroups = []string{
	"ObjectAccessed", "ObjectRestore", "Replication", "Scanner", "BucketCreated", "BucketRemoved",
	"LifecycleExpiration", "LifecycleDelMarkerExpiration", "ReducedRedundancyLostObject", "IntelligentTiering",
}

func isSilent(name string) bool {
	rest, ours := strings.CutPrefix(name, "s3:")
	group, _, _ := strings.Cut(rest, ":")
	return (ours && slices.Contains(silentGroups, group)) ||
		name == "s3:ObjectTransition:Failed" || name == "s3:ObjectRemoved:NoOP"
}

// Limits of a filter.
const (
	maxEvents    = 64
	maxNameBytes = 64
)

// Filter selects events.
type Filter struct {
	Events []string // such as "s3:ObjectCreated:*"
	// The key must begin and end with these. As in MinIO, "*" stands for any text.
	Prefix, Suffix string
}

// FilterOf returns the filter of a bucket's rule.
func FilterOf(rule *messages.NotificationRule) Filter {
	return Filter{Events: rule.Events, Prefix: rule.KeyPrefix, Suffix: rule.KeySuffix}
}

// Check returns invalid_argument if a filter is malformed, or can never select an event.
func (f Filter) Check() error {
	invalid := func(format string, args ...any) error {
		return model.Errorf(model.CodeInvalidArgument, "select events", format, args...)
	}
	if len(f.Events) > maxEvents {
		return invalid("at most %d events can be listed", maxEvents)
	}
	occurs := false
	for _, name := range f.Events {
		if selected[name] == nil && (len(name) > maxNameBytes || !isSilent(name)) {
			return invalid("the event %.64q is not supported for notifications", name)
		}
		occurs = occurs || selected[name] != nil
	}
	if !occurs {
		return invalid("only changes of objects have events here; list s3:ObjectCreated:* or s3:ObjectRemoved:*, " +
			"which includes expiry")
	}
	for _, text := range []string{f.Prefix, f.Suffix} {
		if len(text) > model.MaxS3KeyBytes || !utf8.ValidString(text) {
			return invalid("a prefix or a suffix must be UTF-8 of at most %d bytes", model.MaxS3KeyBytes)
		}
	}
	return nil
}

// Selects reports whether an event passes the filter.
func (f Filter) Selects(e Event) bool {
	named := slices.ContainsFunc(f.Events, func(name string) bool { return slices.Contains(selected[name], e.Name) })
	return named && matches(f.Prefix+"*", e.Key) && matches("*"+f.Suffix, e.Key)
}

// FixedPrefix returns the text with which all selected keys begin.
func (f Filter) FixedPrefix() string {
	fixed, _, _ := strings.Cut(f.Prefix, "*")
	return fixed
}

// matches reports whether a key matches a pattern that has at least one "*". It never backtracks.
func matches(pattern, key string) bool {
	first, pattern, _ := strings.Cut(pattern, "*")
	rest, found := strings.CutPrefix(key, first)
	for found {
		part, after, more := strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(rest, part)
		}
		_, rest, found = strings.Cut(rest, part)
		pattern = after
	}
	return false
}
