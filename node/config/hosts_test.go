package config

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHosts_AreTheNamesThatTheSettingsGiveTheNode(t *testing.T) {
	s, err := load(t, "", nil, "--allowed-hosts", "A.example,*.b.example", "--s3-domain", "s3.example",
		"--advertise", "node.example:1")
	require.NoError(t, err)
	assert.Subset(t, s.Hosts(), []string{"a.example", "*.b.example", "s3.example", "*.s3.example", "node.example"})
	for _, bad := range []string{"a.example:80", "http://a.example", "*example.com"} {
		_, err := load(t, "", nil, "--allowed-hosts", bad)
		assert.ErrorContains(t, err, "is not a DNS name", bad)
	}
}

func TestBalancers_AreAddressesOrNetworks(t *testing.T) {
	s, err := load(t, "", nil, "--proxy-protocol-from", "10.0.0.9, 10.0.1.0/28,fd00::1")
	require.NoError(t, err)
	assert.Equal(t, "[10.0.0.9/32 10.0.1.0/28 fd00::1/128]", fmt.Sprint(s.Balancers))
	for _, bad := range []string{"balancer.example", "10.0.0.9:80", "::ffff:10.0.0.9", "0.0.0.0/0", "::/0"} {
		_, err := load(t, "", nil, "--proxy-protocol-from", bad)
		assert.ErrorContains(t, err, bad)
	}
}
