package model

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCheckReleaseRef_SaysThatMainIsCalledLatest(t *testing.T) {
	assert.NoError(t, CheckReleaseRef(LatestRelease))
	err := CheckReleaseRef("main")
	assert.Equal(t, CodeInvalidArgument, CodeOf(err))
	assert.ErrorContains(t, err, `calls the current release "main"; use "latest"`)
}
