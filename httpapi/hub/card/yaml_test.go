package card

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/credit"
)

func anyTime() (func(), error) { return func() {}, nil }

func block(text string) string { return "---\n" + text + "\n---\n# Title" }

func TestParse_ReturnsOnlyValuesOfJSON(t *testing.T) {
	for readme, want := range map[string]string{
		"# Title\n---\na: 1\n---\n":                      `null`,
		"---\na: 1\n":                                    `null`,
		"---\n---":                                       `null`,
		"\ufeff\n---\r\na: 1\r\n---\r\n":                 `{"a":1}`,
		block("1: [.nan, 2024-01-01, !x y, no]"):         `{"1":[".nan","2024-01-01","y","no"]}`,
		block("a: &a {x: 1, y: 1}\nb: {x: 2, <<: *a}"):   `{"a":{"x":1,"y":1},"b":{"x":2,"y":1}}`,
		block("a: true") + strings.Repeat("-", MaxBytes): `{"a":true}`,
	} {
		fields, err := parse([]byte(readme), anyTime)
		require.NoError(t, err, want)
		got, err := json.Marshal(fields)
		require.NoError(t, err, want)
		assert.JSONEq(t, want, string(got))
	}
}

func TestParse_RejectsMalformedAndExcessiveMetadata(t *testing.T) {
	for text, want := range map[string]string{"a: 1\nb: c: d": "line 3", "- a": "key: value", "[a]: b": "a key"} {
		_, err := parse([]byte(block(text)), anyTime)
		assert.ErrorContains(t, err, want)
	}
	laughs := "a0: &a0 x\n"
	for i := range 12 {
		laughs += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 9))
	}
	for name, text := range map[string]string{
		"nested aliases":  laughs,
		"a repeated text": "a: &a " + strings.Repeat("x", 10_000) + "\nb: [" + strings.Repeat("*a,", 200) + "]",
		"a short text":    laughs[:strings.Index(laughs, "a5:")],
		"a cycle":         "a: &a [*a]",
		"depth":           "a: " + strings.Repeat("[", 100) + strings.Repeat("]", 100),
		"nodes":           "a: [" + strings.Repeat("1,", maxIndicators) + "]",
		"size":            "a: " + strings.Repeat("x", MaxBytes),
	} {
		_, err := parse([]byte(block(text)), anyTime)
		assert.ErrorIs(t, err, ErrTooLarge, name)
	}
}

func TestParse_RejectsDeepListsWithManyCommentsBeforeItParses(t *testing.T) {
	text := strings.Repeat("- ", 9900) + "a\n" + strings.Repeat("#\n #\n", 1000)
	_, err := parse([]byte(block(text)), func() (func(), error) { return nil, assert.AnError })
	assert.ErrorIs(t, err, ErrTooLarge)
}

func TestCache_LimitsTheParserTimeOfAPrincipal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx, card, guest := NewCache(), t.Context(), []byte(block("a: Q&A")), credit.Owner("a", "guest")
		done, err := c.turnOf(ctx, guest)()
		require.NoError(t, err)
		assert.NoError(t, c.Validate(ctx, credit.Owner("b", "ann"), card), "another tenant does not wait")
		<-time.After(parserBurst * 3 / 2)
		done()
		assert.ErrorIs(t, c.Validate(ctx, guest, card), ErrBusy)
		assert.NoError(t, c.Validate(ctx, credit.Owner("a", "bob"), card))
	})
}
