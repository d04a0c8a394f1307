package release

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNextSpelling_AgreesWithASearchAmongAllSpellings(t *testing.T) {
	spellings := []string{"B/C", "B/c", "b/C", "b/c"}
	texts := []string{""}
	for i := 0; len(texts[i]) < 4; i++ {
		for _, b := range "\x00/ABC_bcd" {
			texts = append(texts, texts[i]+string(b))
		}
	}
	for _, from := range texts {
		i, _ := slices.BinarySearch(spellings, from)
		require.Equal(t, append(spellings, "")[i], NextSpelling("b/C", from), "%q", from)
	}
}
