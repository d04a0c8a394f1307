package cli

import (
	"cmp"
	"fmt"

	"tiercel/httpapi/api"
)

// Scheme describes an erasure scheme: "4+2", "4+2 (2 per host)", or "replicas" if there is none.
func Scheme(erasure string, perHost int) string {
	if perHost > 1 {
		return fmt.Sprintf("%s (%d per host)", erasure, perHost)
	}
	return cmp.Or(erasure, "replicas")
}

// EncodingText describes how content is stored: "erasure 4+2, compressed".
func EncodingText(r api.EncodingRule) string {
	text := "replicas"
	if r.Erasure != "" {
		text = "erasure " + Scheme(r.Erasure, r.PerHost)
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
