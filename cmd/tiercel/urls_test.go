package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPaths_MayBeURLsOfThePythonClient(t *testing.T) {
	c := newShell(t)
	c.stdin = "content"
	c.must("put", "-", "tiercel://d/f")
	c.must("cp", "tiercel:///d/f", "tiercel://d/g")
	assert.Equal(t, "content", c.must("get", "tiercel://d/g", "-"))
	assert.Equal(t, "/d/f\n/d/g\n", c.must("ls", "tiercel://d/"))
	c.must("rm", "tiercel://d/f", "tiercel://d/g")
	assert.Empty(t, c.must("ls", "-r", "tiercel://"))
}
