package policy

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func requireLikeRegexp(t *testing.T, text string, inputs ...string) {
	expression := strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(text))
	oracle, p := regexp.MustCompile("(?s)^"+expression+"$"), compile(text)
	for _, input := range inputs {
		require.Equal(t, oracle.MatchString(input), p.matches(input), "pattern %q, input %q", text, input)
	}
}

// words returns all texts of up to five characters of an alphabet.
func words(alphabet string) []string {
	all := []string{""}
	for i := 0; utf8.RuneCountInString(all[i]) < 5; i++ {
		for _, r := range alphabet {
			all = append(all, all[i]+string(r))
		}
	}
	return all
}

func TestShortPatternsMatchLikeARegexp(t *testing.T) {
	inputs := words("aé")
	for _, text := range words("aé*?") {
		requireLikeRegexp(t, text, inputs...)
	}
}

func TestAdjacentStarsCostNoPass(t *testing.T) {
	require.Zero(t, compile("a**b").passes)
}

func TestSuffixDoesNotMatchTheFirstByteOfACharacter(t *testing.T) {
	require.False(t, Matcher("*"+"é"[:1])("é"))
}

func FuzzPattern(f *testing.F) {
	f.Add("a*b?c*?d", "a*bbécxd")
	f.Add(`*\?*€`, "\n\\x€")
	f.Fuzz(func(t *testing.T, text, input string) {
		if len(text) > 200 || !utf8.ValidString(text) || strings.ContainsRune(text, utf8.RuneError) {
			return // a regexp matches U+FFFD with any invalid byte
		}
		requireLikeRegexp(t, text, input)
	})
}
