package credentials

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestS3Endpoint_HasTheHostOfTheRequestIfS3ListensThere(t *testing.T) {
	at := func(ip string) *net.TCPAddr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 9000} }
	local := &net.TCPAddr{IP: net.ParseIP("10.0.0.1"), Port: 8880}
	assert.Equal(t, "https://store.example:9000", s3Endpoint(at("::"), local, "store.example", true))
	assert.Equal(t, "http://[fd00::1]:9000", s3Endpoint(at("0.0.0.0"), local, "[fd00::1]:8880", false))
	assert.Equal(t, "https://node-1:9000", s3Endpoint(at("10.0.0.1"), local, "node-1:8880", true))
	assert.Equal(t, "https://10.0.1.1:9000", s3Endpoint(at("10.0.1.1"), local, "node-1:8880", true))
	assert.Empty(t, s3Endpoint(nil, local, "node-1:8880", true))
}
