package render

import (
	"slices"

	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// AddWarnings adds the warnings that a status does not have yet, and keeps the most severe first.
func AddWarnings(a *api.ClusterStatus, warnings ...*messages.Warning) {
	for _, w := range warnings {
		next := api.Warning{Code: w.Code, Severity: w.Severity, Text: w.Text, Command: w.Command}
		if !slices.ContainsFunc(a.Warnings, func(has api.Warning) bool { return has.Text == w.Text }) {
			a.Warnings = append(a.Warnings, next)
		}
	}
	slices.SortStableFunc(a.Warnings, func(x, y api.Warning) int {
		return warning.Rank(y.Severity) - warning.Rank(x.Severity)
	})
}
