package authority

import (
	"crypto/x509"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/certs"
	"tiercel/messages"
	"tiercel/store/datadir"
)

type stoppedClock struct {
	env.Live
	now time.Time
}

func (c *stoppedClock) Now() time.Time { return c.now }

func TestRenew_GivesAValidCertificateAfterAnyStepOfTheClock(t *testing.T) {
	const day = 24 * time.Hour
	a, clock := must(certs.NewAuthority()), &stoppedClock{}
	rows := []*messages.AccessRow{{Name: "ca-1", Kind: &messages.AccessRow_Authority{
		Authority: &messages.AuthorityRow{CertificateDer: a.Cert.Raw, Signs: true},
	}}}
	unseal := func(*messages.AccessRow) ([]byte, error) { return x509.MarshalECPrivateKey(a.Key) }
	n := &Node{Certs: certs.NewManaged(clock.Now), cfg: Config{
		Env: clock, Identity: datadir.NodeFile{NodeID: "n-0123456789abcdef"},
		Records: audit.Open(env.Live{}, t.TempDir(), "n", slog.New(slog.DiscardHandler)),
	}}
	for name, c := range map[string]struct{ lifetime, step time.Duration }{
		"off for a year":                        {90 * day, 365 * day},
		"off for a century":                     {90 * day, 36500 * day},
		"the clock was two hours ahead":         {90 * day, -2 * time.Hour},
		"the clock was decades ahead":           {90 * day, -50 * 365 * day},
		"it was ahead, with a shorter lifetime": {10 * day, -70 * day},
	} {
		s := state{Roots: rootsOf(rows)}
		clock.now, n.cfg.TLSLifetime = time.Date(2030, time.June, 1, 0, 0, 0, 0, time.UTC), c.lifetime
		require.NoError(t, n.sign(&s, a))
		clock.now, n.cfg.TLSLifetime = clock.now.Add(c.step), 90*day
		require.NoError(t, n.renew(&s, rows, unseal), name)
		require.NoError(t, n.use(s), name)
	}
}
