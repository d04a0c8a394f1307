package decode

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var tight = Limits{Depth: 3, Items: 5}

func TestJSON_LimitsDepthAndCount(t *testing.T) {
	for text, accepted := range map[string]bool{
		`[[[1]]]`:               true,
		`[[[[1]]]]`:             false,
		`{"a":{"b":{"c":{}}}}`:  false,
		`[[1],[2]]`:             true,
		`[1,2,3,4,5]`:           true,
		`[1,2,3,4,5,6]`:         false,
		`[{},{},{}]`:            false,
		`["[[[[,,,,,,"]`:        true,
		`["\"[[[[,,,,,,"]`:      true,
		`["\\",[[[1]]]]`:        false,
		`["]]]]",[[["]]]]"]]]]`: false,
	} {
		var value any
		_, ofDecoder := tight.JSONDecoder([]byte(text))
		for _, err := range []error{
			tight.JSON([]byte(text), &value), tight.ReadJSON(strings.NewReader(text), 100, &value), ofDecoder,
		} {
			if accepted {
				assert.NoError(t, err, text)
			} else {
				assert.ErrorIs(t, err, ErrTooComplex, text)
			}
		}
	}
	assert.Error(t, tight.ReadJSON(strings.NewReader(`"a long text"`), 5, new(string)))
}

func TestXML_LimitsDepthAndCount(t *testing.T) {
	assert.NoError(t, tight.XML([]byte("<a><b><c/></b><b/><b/></a>"), &struct{}{}))
	for _, text := range []string{
		"<a>" + strings.Repeat("<b/>", 5) + "</a>", "<a><a><a><a>", "</a></a><a><a><a><a>",
		"<a" + strings.Repeat(` b=""`, maxAttributes+1) + "/>", "<a" + strings.Repeat(" ", maxTagBytes) + "/>",
	} {
		assert.ErrorIs(t, tight.XML([]byte(text), &struct{}{}), ErrTooComplex, "%.20s", text)
	}
}

// shape returns the depth and the number of items of a decoded value.
func shape(value any) (depth, items int) {
	list, nested := value.([]any)
	if object, ok := value.(map[string]any); ok {
		nested = true
		for _, item := range object {
			list = append(list, item)
		}
	}
	if !nested {
		return 0, 0
	}
	for _, item := range list {
		d, n := shape(item)
		depth, items = max(depth, d), items+n+1
	}
	return depth + 1, items
}

func FuzzJSON_DecodesNothingBeyondItsLimits(f *testing.F) {
	f.Add([]byte(`{"a\"":[1,"\\",{"b":null}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var got, want any
		err := tight.JSON(text, &got)
		depth, items := shape(got)
		require.NoError(t, tight.check(depth, items))
		if !errors.Is(err, ErrTooComplex) {
			require.Equal(t, json.Unmarshal(text, &want) == nil, err == nil)
		}
	})
}
