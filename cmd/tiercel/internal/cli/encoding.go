package cli

import "tiercel/httpapi/api"

// EncodingText describes how content is stored: "erasure 4+2, compressed".
func EncodingText(r api.EncodingRule) string {
	text := "replicas"
	if r.Erasure != "" {
		text = "erasure " + r.Erasure
	}
	if r.Compress {
		text += ", compressed"
	}
	if r.Encrypt {
		text += ", encrypted"
	}
	if r.KeyName != "" {
		text += " with the key " + r.KeyName
	}
	return text
}

// Survives says how many more hosts some content can lose.
func Survives(losses int) string {
	if losses < 0 {
		return "unreadable now"
	}
	return "survives " + Count(losses, "lost host")
}
