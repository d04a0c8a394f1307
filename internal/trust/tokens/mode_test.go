package tokens

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOthersAccess_OnlyRootMayShareASecretAndOnlyWithOurGroup(t *testing.T) {
	pod := ids{7, 7}
	assert.Zero(t, othersAccess(0o440, ids{0, 7}, pod))
	assert.NotZero(t, othersAccess(0o440, ids{0, 8}, pod), "another group")
	assert.NotZero(t, othersAccess(0o440, pod, pod), "our own file needs no group")
	assert.NotZero(t, othersAccess(0o440, ids{}, ids{}), "root needs no group")
	assert.NotZero(t, othersAccess(0o460, ids{0, 7}, pod), "the group writes")
	assert.NotZero(t, othersAccess(0o444, ids{0, 7}, pod), "everybody reads")
}
