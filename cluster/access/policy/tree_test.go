package policy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Both functions get an attempt of ann to read /dir/a with the user agent curl, and with an unknown referer.
func TestMayDenyAndMustAllow_AssumeTheWorstAboutWhatIsUnknown(t *testing.T) {
	const file, tree = false, true
	for name, c := range map[string]struct {
		principal, action, path, condition string
		tree, mayDeny, mustAllow           bool
	}{
		"everybody":         {"*", "*", "/*", "", file, true, true},
		"this principal":    {"ann", "*", "/*", "", file, true, true},
		"another principal": {"bob", "*", "/*", "", file, false, false},
		"another action":    {"*", "s3:PutObject", "/*", "", file, false, false},

		"the file itself":        {"*", "*", "/dir/a", "", file, true, true},
		"another file":           {"*", "*", "/dir/ab", "", file, false, false},
		"the whole tree":         {"*", "*", "/d*", "", tree, true, true},
		"the first file of it":   {"*", "*", "/dir/a", "", tree, true, false},
		"a part of it":           {"*", "*", "/d?r/ab*", "", tree, true, false},
		"another tree":           {"*", "*", "/dir/b*", "", tree, false, false},
		"a file before the tree": {"*", "*", "/dir/", "", tree, false, false},

		"a fact that holds": {"*", "*", "/*", `"StringEquals":{"aws:UserAgent":"curl"}`, file, true, true},
		"a fact that fails": {"*", "*", "/*", `"StringEquals":{"aws:UserAgent":"wget"}`, file, false, false},
		"an unknown fact":   {"*", "*", "/*", `"StringEquals":{"aws:Referer":"a"}`, file, true, false},
		"its absence":       {"*", "*", "/*", `"Null":{"aws:Referer":true}`, file, true, false},

		"an unknown key of this action": {"*", "*", "/*", `"Null":{"s3:ExistingObjectTag/a":false}`, file, true, false},
		"an unknown key of another one": {"*", "*", "/*", `"Null":{"s3:prefix":false}`, file, false, false},
	} {
		attempt := get("ann", "/dir/a", map[string]string{KeyUserAgent: "curl"})
		open := func(key string) bool { return key != KeyUserAgent }
		deny := parse(t, document(says(Deny, c.principal, c.action, c.path, c.condition)))
		allow := parse(t, document(says(Allow, c.principal, c.action, c.path, c.condition)))
		assert.Equal(t, c.mayDeny, deny.MayDeny(attempt, c.tree, open), name)
		assert.Equal(t, c.mustAllow, allow.MustAllow(attempt, c.tree, open), name)
		assert.False(t, allow.MayDeny(attempt, c.tree, open), name)
		assert.False(t, deny.MustAllow(attempt, c.tree, open), name)
	}
}

func TestMayDeny_FailsClosedForAFileThatIsTooLongToMatch(t *testing.T) {
	p := parse(t, document(says(Deny, "*", "*", "/x*"+strings.Repeat("?", maxPasses)+"*")))
	assert.True(t, p.MayDeny(get("", "/"+strings.Repeat("a", exactBytes), nil), false, nil))
}
