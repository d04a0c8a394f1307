package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestJoinToken_AHolderCannotChangeItsKindOrPin(t *testing.T) {
	now := time.Unix(1000, 0)
	token, err := NewJoinToken(strings.NewReader(strings.Repeat("x", 32)), Hash{1}, false)
	require.NoError(t, err)
	table, rejoin, repinned := TableOf(token.Row("a", now.Add(time.Hour))), token, token
	rejoin.Rejoin, repinned.Pin = true, Hash{2}
	for i, given := range []JoinToken{token, rejoin, repinned} {
		read, err := ParseJoinToken(given.Text())
		require.NoError(t, err)
		_, err = table.JoinToken(read, now)
		assert.Equal(t, i == 0, err == nil, "%d: %v", i, err)
	}
}

func TestCreateJoinToken_NeedsAllRightsAndEndsWithTheCaller(t *testing.T) {
	now := time.Unix(1000, 0)
	end := now.Add(time.Hour)
	partial := []model.Grant{{Prefix: "/", Actions: model.ActionAdmin | model.ActionManage}}
	for _, c := range []struct {
		who      model.Principal
		lifetime time.Duration
		allowed  bool
	}{
		{model.Principal{Role: model.RoleAdmin, Expires: end}, 0, true},
		{model.Principal{Role: model.RoleAdmin, Expires: end}, 2 * time.Hour, false},
		{model.Principal{Role: model.RoleAdmin, Tenant: "acme"}, 0, false},
		{model.Principal{Grants: partial}, 0, false},
	} {
		d, err := NewDelegator(TableOf(), &c.who, now)
		require.NoError(t, err)
		change, err := d.CreateJoinToken(JoinToken{}, "a", now, c.lifetime)
		require.Equal(t, c.allowed, err == nil, "%+v: %v", c, err)
		if c.allowed {
			assert.Equal(t, end.UnixMilli(), change.Put[0].ExpiresUnixMs)
		}
	}
}

func TestCreateJoinToken_LastsADayByDefaultAndTheirNumberIsLimited(t *testing.T) {
	now := time.Unix(1000, 0)
	d := &Delegator{table: TableOf(), who: &model.Principal{Role: model.RoleAdmin}}
	change, err := d.CreateJoinToken(JoinToken{}, "a", now, 0)
	require.NoError(t, err)
	assert.Equal(t, now.Add(JoinTokenLifetime).UnixMilli(), change.Put[0].ExpiresUnixMs)

	var rows []*messages.AccessRow
	for i := range maxJoinTokens {
		rows = append(rows, &messages.AccessRow{Name: fmt.Sprint(i), Kind: &messages.AccessRow_JoinToken{}})
	}
	d.table = TableOf(rows...)
	_, err = d.CreateJoinToken(JoinToken{}, "a", now, 0)
	assert.ErrorContains(t, err, "revoke some")
}

func TestParseJoinToken_RejectsAnIncompleteText(t *testing.T) {
	text := JoinToken{}.Text()
	for _, part := range []string{text[:len(text)-2], strings.TrimPrefix(text, joinPrefix)} {
		_, err := ParseJoinToken(part)
		assert.Error(t, err, part)
	}
}

func TestJoinToken_AdmitsAMemberOnlyToRejoinWhileItIsNotRunning(t *testing.T) {
	member, removed := &messages.WorkerRow{}, &messages.WorkerRow{State: messages.WorkerState_LEFT}
	for name, c := range map[string]struct {
		worker                    *messages.WorkerRow
		rejoin, running, admitted bool
	}{
		"a new node":                   {nil, false, false, true},
		"a member with a plain token":  {member, false, false, false},
		"a member with a rejoin token": {member, true, false, true},
		"a copy of a running member":   {member, true, true, false},
		"a removed node":               {removed, true, false, false},
	} {
		assert.Equal(t, c.admitted, JoinToken{Rejoin: c.rejoin}.Admits("n", c.worker, c.running) == nil, name)
	}
}

func TestFormerHolders_AreTheNodesThatLeftAfterAnAuthorityWasCreated(t *testing.T) {
	at := func(unixMs int64) []*messages.WorkerTransition {
		return []*messages.WorkerTransition{{AtUnixMs: unixMs}}
	}
	const left = messages.WorkerState_LEFT
	status := &messages.ClusterStatusReply{
		WorkerNodes: []string{"left later", "left earlier", "stays", "has no history"},
		Workers: []*messages.WorkerRow{
			{State: left, Transitions: at(6)}, {State: left, Transitions: at(4)}, {Transitions: at(6)}, {State: left},
		},
	}
	assert.Equal(t, []string{"left later"}, FormerHolders([]*messages.AccessRow{{CreatedUnixMs: 5}}, status))
}
