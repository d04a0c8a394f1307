package authority

import (
	"crypto/tls"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
	"tiercel/internal/trust/certs"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestExchange_TheTokenGoesOnlyToANodeOfThePinnedAuthority(t *testing.T) {
	now, key := time.Now(), must(certs.NewKey())
	ours, other := must(certs.NewAuthority()), must(certs.NewAuthority())
	leaf := func(a *certs.Authority, lifetime time.Duration) []byte {
		return must(a.SignNode("n-1", key.Public(), nil, now, lifetime))
	}
	genuine, foreign := leaf(ours, time.Hour), leaf(other, time.Hour)
	for name, c := range map[string]struct {
		chain [][]byte
		key   any
		sent  bool
	}{
		"a node":                        {[][]byte{genuine, ours.Cert.Raw}, key, true},
		"a node after a rotation":       {[][]byte{foreign, must(ours.CrossSign(other)), ours.Cert.Raw}, key, true},
		"another cluster":               {[][]byte{foreign, other.Cert.Raw}, key, false},
		"the pinned root is appended":   {[][]byte{foreign, other.Cert.Raw, ours.Cert.Raw}, key, false},
		"a forged cross-signature":      {[][]byte{foreign, must(other.CrossSign(ours)), other.Cert.Raw}, key, false},
		"a replayed chain":              {[][]byte{genuine, ours.Cert.Raw}, other.Key, false},
		"an expired certificate":        {[][]byte{leaf(ours, -time.Minute), ours.Cert.Raw}, key, false},
		"not the certificate of a node": {[][]byte{must(ours.CrossSign(other)), ours.Cert.Raw}, other.Key, false},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
				Certificates: []tls.Certificate{{Certificate: c.chain, PrivateKey: c.key}},
			})
			require.NoError(t, err)
			defer listener.Close()
			go func() {
				_, _ = exchange(t.Context(), env.Live{}, listener.Addr().String(), pinOf(ours.Cert),
					request{Token: "secret"})
			}()
			conn := must(listener.Accept())
			defer conn.Close()
			var r request
			err = json.NewDecoder(conn).Decode(&r)
			assert.Equal(t, c.sent, r.Token == "secret", "%v", err)
		})
	}
}
