package core

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Audit rows are part of the state hash, so a release of Go that writes other JSON would make voters diverge.
func TestAsJSON_GivesTheBytesOfReleasedCatalogs(t *testing.T) {
	assert.Equal(t,
		`{"a":[0.1,1e-7,1e+21,18446744073709551615,true],"z":"<&>ü\u2028\b\f\n\u0001\"\\`+"\x7f\"}",
		asJSON(object{"z": "<&>ü\u2028\b\f\n\x01\"\\\x7f", "a": []any{0.1, 1e-7, 1e21, ^uint64(0), true}}))
}
