package identity

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// emptyCluster has no rows, and answers a read after a millisecond.
type emptyCluster struct {
	Cluster
	reads atomic.Int64
}

func (c *emptyCluster) ReadAccess(context.Context, uint64) (*messages.AccessPage, error) {
	c.reads.Add(1)
	<-time.After(time.Millisecond)
	return &messages.AccessPage{}, nil
}

func withDirectory(t *testing.T, test func(*testing.T, *Directory, *emptyCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &emptyCluster{}
		d := New(Config{Cluster: c, Env: env.Live{}})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx, env.Live{}) })
		defer running.Wait()
		defer stop()
		<-time.After(time.Second / 2)
		test(t, d, c)
	})
}

func tryUnknownKey(d *Directory) (model.Code, time.Duration) {
	began := time.Now()
	_, _, err := d.Key("unknown", began)
	return model.CodeOf(err), time.Since(began)
}

func TestUnknownCredentials_CauseFewReadsButEachGetsANewOne(t *testing.T) {
	withDirectory(t, func(t *testing.T, d *Directory, c *emptyCluster) {
		_, waited := tryUnknownKey(d)
		assert.Equal(t, time.Millisecond, waited, "the first is not delayed")
		for began := time.Now(); time.Since(began) < 10*time.Second; {
			before := c.reads.Load()
			code, waited := tryUnknownKey(d)
			assert.Equal(t, model.CodeUnauthenticated, code)
			assert.Greater(t, c.reads.Load(), before)
			assert.Less(t, waited, 110*time.Millisecond)
		}
		assert.Less(t, c.reads.Load(), int64(130))

		began := time.Now()
		_, err := d.Refresh(t.Context())
		assert.NoError(t, err)
		assert.LessOrEqual(t, time.Since(began), minInterval, "an admin is not delayed")
	})
}

func TestUnknownCredentials_OnlySomeWaitAndTheOthersAreToldToRetry(t *testing.T) {
	withDirectory(t, func(t *testing.T, d *Directory, _ *emptyCluster) {
		for range 2 {
			var all sync.WaitGroup
			var waiters atomic.Int64
			for range 1000 {
				all.Go(func() {
					if code, waited := tryUnknownKey(d); waited > 0 {
						waiters.Add(1)
					} else {
						assert.Equal(t, model.CodeUnavailable, code)
					}
				})
			}
			all.Wait()
			assert.EqualValues(t, 256, waiters.Load())
		}
	})
}

func TestAStaleTokenFile_MakesOnlyItsOwnCredentialsUnavailable(t *testing.T) {
	secret, _ := access.NewSecret(rand.Reader)
	hash, _ := access.HashOf(secret)
	key := access.Key{Entry: access.Entry{Name: "job", Role: model.RoleReadWrite, Tenant: "acme"}}
	key.Access, key.Secret, _ = access.NewKey(rand.Reader)
	file, problems := access.NewTable([]access.Entry{{Name: "ops", Hash: hash, Role: key.Role, Tenant: "acme"}}, key)
	require.Empty(t, problems)
	withDirectory(t, func(t *testing.T, d *Directory, _ *emptyCluster) {
		for _, stale := range []bool{true, false} {
			d.cfg.File, d.cfg.FileStale = func() *access.Table { return file }, func() bool { return stale }
			_, ofToken := d.Identify(secret, time.Now())
			_, _, ofKey := d.Key(key.Access, time.Now())
			for _, err := range []error{ofToken, ofKey} {
				assert.Equal(t, stale, model.CodeOf(err) == model.CodeUnavailable)
				assert.Equal(t, stale, err != nil)
			}
			code, _ := tryUnknownKey(d)
			assert.Equal(t, model.CodeUnauthenticated, code, "the cluster's table still decides the others")
		}
	})
}
