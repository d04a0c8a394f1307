package access

import (
	"regexp"
	"strings"

	"tiercel/cluster/model"
)

// secretForms match tokens of all kinds, JWTs, and the secret parts of signed URLs and of JSON. The first group is
// kept. A text without the hint is not searched.
var secretForms = []struct {
	hint string
	form *regexp.Regexp
}{
	{model.TokenPrefix, regexp.MustCompile(`(` + model.TokenPrefix + `)[\w-]{24,}`)},
	{HubPrefix, regexp.MustCompile(`(` + HubPrefix + `)[[:alnum:]]{34,}`)},
	{"eyJ", regexp.MustCompile(`(eyJ)[\w-]{8,}\.[\w-]{8,}\.[\w-]*`)},
	{"=", regexp.MustCompile(`((?:Signature|Security-Token|security-token)=)[\w%+/=.-]{16,}`)},
	{`"`, regexp.MustCompile(`("(?:\w*token|\w*secret|secret\w*key|password)"\s*:\s*")[\w+/=.~-]+`)},
}

// ForLog returns a text of a request with its secrets masked. A text longer than limit loses its middle.
func ForLog(text string, limit int) string {
	for _, secret := range secretForms {
		if strings.Contains(text, secret.hint) {
			text = secret.form.ReplaceAllString(text, "${1}…")
		}
	}
	if len(text) > limit {
		text = text[:limit/2] + "…" + text[len(text)-limit/2:]
	}
	return strings.ToValidUTF8(text, "?")
}
