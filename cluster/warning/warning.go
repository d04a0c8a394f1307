package warning

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// The severities, of warnings and of events.
const (
	Info     = "info"     // nothing is wrong
	Warning  = "warning"  // the cluster works, and somebody should act soon
	Critical = "critical" // reads or writes fail, or content is at risk
)

// Kind is what all warnings of one code have in common.
type Kind struct{ Code, Severity, Command string }

var kinds []Kind

func declare(code, severity, command string) Kind {
	k := Kind{code, severity, command}
	kinds = append(kinds, k)
	return k
}

// Kinds returns all kinds.
func Kinds() []Kind { return slices.Clone(kinds) }

// With returns the kind with a placeholder of its command filled in.
func (k Kind) With(placeholder, value string) Kind {
	k.Command = strings.Replace(k.Command, placeholder, value, 1)
	return k
}

// maxTextBytes limits a text, which may quote a file and travels with every announcement of the master.
const maxTextBytes = 2048

// Newf returns a warning of this kind.
func (k Kind) Newf(format string, args ...any) *messages.Warning {
	text := fmt.Sprintf(format, args...)
	return &messages.Warning{
		Code: k.Code, Severity: k.Severity, Command: strings.ToValidUTF8(k.Command, "?"),
		Text: strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], "?"), // protobuf carries nothing else
	}
}

// Each returns a warning of this kind for each text.
func (k Kind) Each(texts ...string) (out []*messages.Warning) {
	for _, text := range texts {
		out = append(out, k.Newf("%s", text))
	}
	return out
}

// Texts returns the texts of warnings.
func Texts(warnings []*messages.Warning) (out []string) {
	for _, w := range warnings {
		out = append(out, w.Text)
	}
	return out
}

// OnNode returns the warnings of a node with its name in front.
func OnNode(node string, warnings []*messages.Warning) (out []*messages.Warning) {
	for _, w := range warnings {
		w = proto.CloneOf(w)
		w.Text = node + ": " + w.Text
		out = append(out, w)
	}
	return out
}

// Rank orders severities: the higher, the worse.
func Rank(severity string) int { return slices.Index([]string{Info, Warning, Critical}, severity) }

// IsCritical reports whether a warning is critical.
func IsCritical(w *messages.Warning) bool { return w.Severity == Critical }

// maxInReport limits the warnings of a report.
const maxInReport = 16

// AddTo adds warnings to a report. If there are too many, the most severe stay.
func AddTo(report *messages.CapacityReport, warnings []*messages.Warning) {
	if len(warnings) == 0 {
		return
	}
	all := slices.Concat(report.Warnings, warnings)
	slices.SortStableFunc(all, func(a, b *messages.Warning) int { return Rank(b.Severity) - Rank(a.Severity) })
	report.Warnings = all[:min(len(all), maxInReport)]
}

// NamedOf joins the names, and adds "and N more" if count exceeds their number.
func NamedOf(named []string, count int) string {
	if more := count - len(named); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(named, ", "), more)
	}
	return strings.Join(named, ", ")
}
