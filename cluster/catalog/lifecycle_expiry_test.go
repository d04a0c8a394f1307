package catalog_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/settings"
	"tiercel/messages"
)

func expire() *messages.Command {
	return &messages.Command{Kind: &messages.Command_Expire{Expire: &messages.Expire{}}}
}

// pass logs what a master logs during this time.
func (r *rig) pass(d time.Duration) {
	for step := r.c.ExpireAfter(); step <= d; step = r.c.ExpireAfter() {
		r.mustDo(r.expire(step))
		d -= step
	}
	if d > 0 { // the next command would carry this time
		r.mustDo(r.expire(d))
	}
}

// expire returns the Expire that a master logs after this time.
func (r *rig) expire(elapsed time.Duration) *messages.Command {
	cmd := expire()
	cmd.RunningMs = r.c.Expiry().RunningMs + uint64(elapsed.Milliseconds())
	return cmd
}

func TestExpire_RemovesOldVersionsByTheirOwnRuleAndNeverEarly(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/", enabled))
	r.mustDo(versioning("/m/", enabled, 100))
	for _, path := range []string{"/a", "/m/deleted", "/m/replaced", "/z"} {
		r.mustDo(r.put(path, 1))
	}
	before := r.moment("/", math.MaxInt64).AtUnixUs
	r.pass(time.Hour)
	for _, path := range []string{"/a", "/m/replaced", "/z"} {
		r.mustDo(r.put(path, 2))
	}
	r.mustDo(deleteFile("/m/deleted", nil))
	r.mustDo(dated(1<<50, expire())) // on a wrong date
	r.pass(99 * time.Second)
	assert.Len(t, r.at("/", before), 4, "a version expired early")

	r.pass(30 * time.Second)
	assert.Equal(t, []string{"/a=2", "/a=1", "/m/replaced=2", "/z=2", "/z=1"}, r.versions())
	assert.Contains(t, r.moment("/", before).Error.GetMessage(), "/ has all versions only since")
	assert.Contains(t, r.moment("/m/", before).Error.GetMessage(), "/m/ has all versions only since")
}

func TestExpire_DoesBoundedWorkAndContinues(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/", enabled, 1))
	r.load(1502, func(i int) *messages.Command { return r.put(fmt.Sprint("/", i%2), 1) })
	r.mustDo(r.expire(2 * time.Second))
	assert.Greater(t, len(r.versions()), 2, "one entry has removed all versions")
	r.pass(time.Second)
	assert.Equal(t, []string{"/0=1", "/1=1"}, r.versions())
}

func TestExpire_AbortsIdleUploads(t *testing.T) {
	r := newRig(t)
	s := settings.Defaults()
	s.UploadExpirySeconds = 3600
	r.mustDo(withSettings(s))
	for _, name := range []string{"busy", "idle"} {
		r.mustDo(beginUpload(partOf(name, ""), "/f"))
		r.mustDo(r.putPart(partOf(name, "1"), 1))
	}
	r.pass(59 * time.Minute)
	assert.Len(t, r.multiparts(), 2)
	r.mustDo(r.putPart(partOf("busy", "2"), 1))
	r.pass(59 * time.Minute)
	assert.Equal(t, []string{"busy=2"}, r.multiparts())
	r.pass(10 * time.Minute)
	assert.Zero(t, r.ix.count("U/")+r.ix.count("P/"))
}

func TestExpire_WithoutALimitKeepsUploads(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/", enabled)) // its rule does not apply to uploads
	s := settings.Defaults()
	s.UploadExpirySeconds = 0
	r.mustDo(withSettings(s))
	r.part("1", 1)
	r.part("1", 1)
	r.pass(15 * time.Minute)
	assert.Equal(t, []string{"u=1"}, r.multiparts())
	assert.Empty(t, r.versions())
}

func TestExpire_GetsPastVersionsThatStay(t *testing.T) {
	r := newRig(t)
	r.mustDo(versioning("/always/", enabled))
	r.mustDo(versioning("/long/", enabled, 3600))
	r.mustDo(versioning("/short/", enabled, 3600))
	r.mustDo(versioning("/short/", enabled, 1))
	r.mustDo(r.put("/always/a"))
	r.mustDo(r.put("/always/a"))
	id := r.mustDo(r.put("/short/a")).Version
	r.mustDo(r.put("/short/a"))
	r.load(1100, func(int) *messages.Command { return r.put("/long/a") })
	r.pass(6 * time.Second)
	assert.Nil(t, r.c.Version("default", "/short/a", id), "the round never reaches this version")
}

func withSettings(s *messages.Settings) *messages.Command {
	return &messages.Command{Kind: &messages.Command_SetSettings{SetSettings: &messages.SetSettings{Settings: s}}}
}

func TestExpire_ACommandWithAnEarlierTimeDoesNotTurnTheClockBack(t *testing.T) {
	r := newRig(t)
	late := r.expire(time.Second)
	r.pass(time.Minute)
	before := r.c.Expiry().RunningMs
	r.mustDo(late)
	assert.Equal(t, before, r.c.Expiry().RunningMs)
}

func TestExpire_StampsTheMarkersOfEachTenant(t *testing.T) {
	r, tenants := newRig(t), []string{"a", "b"}
	for _, tenant := range tenants {
		r.mustDo(&messages.Command{Kind: &messages.Command_SetVersioning{
			SetVersioning: &messages.SetVersioning{Tenant: tenant, Prefix: "/m/", State: enabled},
		}})
		rule, put := setRule(&messages.LifecycleRule{Prefix: "/m/", ExpireAfterSeconds: 1}), r.put("/m/f", 1)
		rule.GetSetLifecycle().Tenant, put.GetPutFile().File.Tenant = tenant, tenant
		r.mustDo(rule)
		r.mustDo(put)
	}
	r.mustDo(r.expire(time.Minute))
	for _, tenant := range tenants {
		old := r.c.Page(&messages.List{Tenant: tenant, Of: messages.List_VERSIONS}).Files[1].Row
		assert.Greater(t, old.ReplacedStamp, old.StoredStamp, tenant)
	}
}
