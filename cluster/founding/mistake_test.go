package founding

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestByMistake_OnlyALoneFounderThatIsNewOrEmpty(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Founder)
		want   bool
	}{
		"new, and already written to": {func(*Founder) {}, true},
		"old and empty":               {func(f *Founder) { f.Starts, f.Uptime, f.HasData = 3, NewFor, false }, true},
		"has run for a while":         {func(f *Founder) { f.Uptime = NewFor }, false},
		"restarted with its data":     {func(f *Founder) { f.Starts = 2 }, false},
		"has another worker":          {func(f *Founder) { f.Workers = 2 }, false},
		"restored from a backup":      {func(f *Founder) { f.Generation = 2 }, false},
		"founded by tiercel init":     {func(f *Founder) { f.Joins = true }, false},
	} {
		f := Founder{Generation: 1, Workers: 1, HasData: true, Starts: 1}
		c.change(&f)
		assert.Equal(t, c.want, f.ByMistake(), name)
	}
}
