package api

import "encoding/json"

// Warning is something that an operator should know or do.
type Warning struct {
	Code     string `json:"code"`             // stable, for programs; docs/operations/warnings.md lists them
	Severity string `json:"severity"`         // info, warning, critical
	Text     string `json:"text" names:""`    // what is wrong and what to do
	Command  string `json:"command" names:""` // helps, or shows more; capitals are placeholders; empty: none
}

// UnmarshalJSON also reads the plain text that servers before cluster version 4 send.
func (w *Warning) UnmarshalJSON(data []byte) error {
	if len(data) > 0 && data[0] == '"' {
		*w = Warning{Code: "other", Severity: "warning"}
		return json.Unmarshal(data, &w.Text)
	}
	type fields Warning
	return json.Unmarshal(data, (*fields)(w))
}
