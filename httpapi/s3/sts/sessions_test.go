package sts

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
)

func TestCache_IsBoundedAndServesTheNewestSession(t *testing.T) {
	s := &Sessions{} // without a sealer, so only the cache can open a token
	largest := &Opened{STSSession: access.STSSession{Policy: strings.Repeat("a", access.MaxSessionPolicyBytes)}}
	for i := range 2000 {
		s.remember(1, strconv.Itoa(i), largest)
		got, err := s.open(1, strconv.Itoa(i))
		require.NoError(t, err)
		require.Same(t, largest, got)
		require.LessOrEqual(t, len(s.cache)*largest.cost(""), maxCacheBytes)
	}
}
