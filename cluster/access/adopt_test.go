package access

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCheckPair_AcceptsOnlyKeysThatCanSignARequest(t *testing.T) {
	secret := strings.Repeat("s", minAdoptedSecret)
	assert.NoError(t, CheckPair("ann@example.org", secret))
	for name, pair := range map[string][2]string{
		"a separator of signatures": {"a/b", secret},
		"a default key":             {DefaultKeys[0], secret},
		"a short secret":            {"ann", secret[1:]},
		"a long secret":             {"ann", strings.Repeat("s", maxKeyBytes+1)},
		"a line break":              {"ann", secret + "\n"},
	} {
		assert.Error(t, CheckPair(pair[0], pair[1]), name)
	}
}

func TestMayAdopt_OnlyAnAdminOfTheCluster(t *testing.T) {
	assert.NoError(t, (&Delegator{who: &model.Principal{Role: model.RoleAdmin}}).MayAdopt())
	assert.Error(t, (&Delegator{who: &model.Principal{Role: model.RoleAdmin, Tenant: "acme"}}).MayAdopt())
}

func TestCheckRepeat_AcceptsOnlyTheSameAdoptionOfAUsableKey(t *testing.T) {
	now := time.Unix(1e9, 0)
	inADay := now.Add(day)
	team := newParty(20, &model.Principal{Tenant: "acme", Role: model.RoleReadWrite})
	type repeat struct {
		Adoption
		row    *messages.AccessRow
		caller model.Principal
	}
	role := func(role model.Role) func(*repeat) {
		return func(r *repeat) { r.Rights = &model.Principal{Tenant: "acme", Role: role} }
	}
	// The zero time means never.
	expiries := func(stored, wanted, ofCaller time.Time) func(*repeat) {
		return func(r *repeat) {
			if !stored.IsZero() {
				r.row.ExpiresUnixMs = stored.UnixMilli()
			}
			r.Expires = wanted
			r.caller.Expires = ofCaller
		}
	}
	var never time.Time
	for name, c := range map[string]struct {
		edit    func(*repeat)
		differs string
	}{
		"nothing differs":       {func(*repeat) {}, ""},
		"another tenant":        {func(r *repeat) { r.Tenant = "other" }, "already"},
		"another name":          {func(r *repeat) { r.Name = "other" }, "already"},
		"the principal is gone": {func(r *repeat) { r.row.GetKey().Principal = "gone" }, "already"},
		"another principal":     {func(r *repeat) { r.Principal = "other" }, "with another principal"},
		"more rights":           {role(model.RoleAdmin), "with other rights"},
		"fewer rights":          {role(model.RoleReadOnly), "with other rights"},
		"another secret":        {func(r *repeat) { r.Secret = "other" }, "with another secret key"},
		"the key is suspended":  {func(r *repeat) { r.row.Suspended = true }, "is suspended"},

		"the key has expired":                  {expiries(now, inADay, never), "has expired"},
		"the same expiry":                      {expiries(inADay, inADay, never), ""},
		"an earlier expiry is wanted":          {expiries(inADay, now.Add(time.Hour), never), "another expiry"},
		"an expiry is wanted, but not stored":  {expiries(never, inADay, never), "another expiry"},
		"an expiry is stored, but not wanted":  {expiries(inADay, never, never), "another expiry"},
		"the caller's expiry has been applied": {expiries(inADay, never, inADay), ""},
	} {
		r := &repeat{
			Adoption: Adoption{Tenant: "acme", Name: "key", Principal: team.Name, Secret: "secret"},
			row:      keyOf(team, 30), caller: model.Principal{Role: model.RoleAdmin},
		}
		c.edit(r)
		d := &Delegator{table: TableOf(team.row), who: &r.caller}
		err := d.CheckRepeat(r.Adoption, r.row, []byte("secret"), now)
		assertOutcome(t, c.differs, err, name)
	}
}
