package api

// Warning is something that an operator should know or do.
type Warning struct {
	Code     string `json:"code"`             // stable, for programs; docs/operations/warnings.md lists them
	Severity string `json:"severity"`         // info, warning, critical
	Text     string `json:"text" names:""`    // what is wrong and what to do
	Command  string `json:"command" names:""` // helps, or shows more; capitals are placeholders; empty: none
}
