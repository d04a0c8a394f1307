package keyring

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// line returns an entry whose secret repeats a letter.
func line(name string, version int, letter string, tenants ...string) string {
	return fmt.Sprintf("- {name: %s, version: %d, tenants: %q, secret: %s}\n", name, version, tenants, secret(letter))
}

func secret(letter string) string {
	return base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32)))
}

var first, second = line("default", 1, "a"), line("default", 2, "b")

func TestParse_RejectsWithoutQuotingASecret(t *testing.T) {
	s := secret("a")
	for text, want := range map[string]string{
		"":                                   "has 0 keys",
		s:                                    "line 1: it must be a list",
		second + "- {" + s + "}":             "line 2: it must be a list",
		"- {name: a, version: " + s + "}":    "it must be a list",
		first + "---\n" + second:             "single YAML list",
		line(s, 1, "a"):                      "the name",
		line("a", 0, "a"):                    "the version",
		line("a", 1, "aa"):                   "32 bytes",
		line("a", 1, "a", s):                 "each tenant",
		line("default", 1, "a", "acme"):      "all tenants",
		first + line("default", 1, "b"):      "entry 2: the version",
		first + line("other", 1, "a", "lab"): "same secret",
	} {
		_, err := Parse([]byte(text))
		require.ErrorContains(t, err, want)
		assert.NotContains(t, err.Error(), s[:5])
	}
}

func TestAppend_KeepsEveryLine(t *testing.T) {
	old := first + "# " + strings.TrimSpace(second)
	text, ring, err := Append([]byte(old), "null", 1, []string{"acme", "*"})
	require.NoError(t, err)
	assert.True(t, strings.HasPrefix(string(text), old+"\n"))
	assert.Equal(t, []string{"acme", "*"}, ring.Newest("null").Tenants)
	assert.Equal(t, "41bfb5d55ea37a77", ring[0].ID.String(), "records store the fingerprint")
}

func TestRun_LimitsTheCommand(t *testing.T) {
	ring, err := Run(t.Context(), fmt.Sprintf(`echo '[{"name": "default", "version": 1, "secret": %q}]'`, secret("a")))
	require.NoError(t, err)
	assert.Len(t, ring, 1)
	_, err = Run(t.Context(), "echo '"+first+"'; exit 3")
	assert.ErrorContains(t, err, "exit status 3")
	_, err = Run(t.Context(), "yes")
	assert.ErrorContains(t, err, "larger than")
	ctx, cancel := context.WithTimeout(t.Context(), pollTimeout/100)
	defer cancel()
	_, err = Run(ctx, "tail -f /dev/null | cat")
	assert.ErrorContains(t, err, "in time")
}

// site is a cluster of the nodes a and b, which both act as the master.
type site struct {
	t      *testing.T
	status *messages.ClusterStatusReply
	texts  map[string]string
	nodes  map[string]*Live // without those that are down
}

func newSite(t *testing.T, a, b string) *site {
	s := &site{t, &messages.ClusterStatusReply{
		Cluster: &messages.ClusterRow{}, WorkerNodes: []string{"a", "b"}, Workers: []*messages.WorkerRow{{}, {}},
	}, map[string]string{}, map[string]*Live{}}
	s.start("a", a)
	s.start("b", b)
	return s
}

func (s *site) start(node, text string) *Live {
	s.texts[node] = text
	l, err := Open(env.Live{}, func() (Ring, error) {
		if text == "" {
			return nil, nil
		}
		return Parse([]byte(s.texts[node]))
	})
	require.NoError(s.t, err)
	l.Cluster, s.nodes[node] = s, l
	return l
}

func (s *site) Cluster(context.Context) (*messages.ClusterStatusReply, error) {
	return proto.CloneOf(s.status), nil
}

func (s *site) ListKeys(_ context.Context, node string) (*messages.ListKeysReply, error) {
	l := s.nodes[cmp.Or(node, "a")]
	if l == nil {
		return nil, errors.New("down")
	}
	return &messages.ListKeysReply{Held: l.Held(), Keys: s.status.Cluster.Keys, IsMaster: true}, nil
}

func (s *site) ChangeKey(_ context.Context, m *messages.ChangeKey) error {
	if c := s.status.Cluster; m.Activate != nil {
		c.Keys = append(c.Keys, m.Activate)
	} else {
		keys.Find(c.Keys, model.KeyID(m.Retire)).RetiredAt = 10
	}
	return nil
}

// active returns the letter of the secret that a node would encrypt with, or the reason of its error.
func (s *site) active(node, tenant, name string) string {
	key, err := s.nodes[node].Active(s.t.Context(), tenant, name)
	if err != nil {
		return model.ReasonOf(err)
	}
	return string(key.Secret[:1])
}

// follow returns a node's warnings after a call of Follow.
func (s *site) follow(node string) (text string) {
	require.NoError(s.t, s.nodes[node].Follow(s.t.Context()))
	for _, w := range s.nodes[node].Warnings() {
		text += w.Code + ": " + w.Text
	}
	return text
}

func TestActive_WorksFromTheStartForTheListedTenants(t *testing.T) {
	text := first + line("lab", 1, "c", "former") + line("lab", 2, "d", "acme")
	s := newSite(t, text, text)
	assert.Equal(t, "a", s.active("b", "any", ""))
	assert.Equal(t, "d", s.active("a", "acme", "lab"))
	assert.Equal(t, model.ReasonNoKey, s.active("a", "former", "lab"))
	assert.Equal(t, model.ReasonNoKey, s.active("a", "acme", "other"))
	assert.Equal(t, model.ReasonNoKey, newSite(t, "", "").active("a", "any", ""))
	assert.Equal(t, model.ReasonKeyMissing, newSite(t, first, "").active("a", "any", ""))
}

func TestFollow_ActivatesWhenAllReachableNodesHoldTheVersion(t *testing.T) {
	s := newSite(t, first, first)
	assert.Empty(t, s.follow("a"))
	s.start("a", first+second)
	assert.Regexp(t, "^key_pending: key default version 2 .* keyring of b$", s.follow("a"))
	assert.Equal(t, "a", s.active("a", "any", ""))
	assert.Error(t, s.nodes["a"].ActivateAll(t.Context()))
	delete(s.nodes, "b")
	assert.Empty(t, s.follow("a"))
	assert.Equal(t, "b", s.active("a", "any", ""))

	for text, want := range map[string]string{"": "lacks", first: "lacks", line("default", 2, "x"): "different"} {
		s.start("b", text)
		assert.Equal(t, model.ReasonKeyMissing, s.active("b", "any", ""))
		assert.Regexp(t, "^key_missing: .*"+want+".* version 2", s.follow("b"))
	}
}

func TestFollow_NeverActivatesTheKeysOfAnotherCluster(t *testing.T) {
	s := newSite(t, first, first)
	s.follow("a")
	s.start("a", line("default", 1, "x")+second)
	s.start("b", s.texts["a"])
	assert.Contains(t, s.follow("a"), "different secret")
	assert.Len(t, s.status.Cluster.Keys, 1)
}

func TestReload_KeepsTheKeysAfterAnError(t *testing.T) {
	s := newSite(t, first, first)
	s.texts["a"] = ""
	_, err := s.nodes["a"].Reload()
	require.Error(t, err)
	assert.Contains(t, s.follow("a"), "reload_failed")
	assert.Equal(t, "a", s.active("a", "any", ""))
}

func TestRetireUnused_SparesWhatContentNodesOrBackupsNeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := first + line("lab", 1, "c", "*")
		s := newSite(t, text, text)
		s.follow("a")
		a := s.start("a", first+second)
		s.start("b", text+second)
		require.NoError(t, a.ActivateAll(t.Context()))
		expect := func(want ...keys.State) {
			t.Helper()
			require.NoError(t, a.RetireUnused(t.Context()))
			got := keys.AccountOf(s.status).Versions
			assert.True(t, slices.EqualFunc(got, want, func(u keys.Use, w keys.State) bool { return u.State == w }),
				got)
		}
		s.status.VolumeTotals = &messages.VolumeTotals{
			ByKey: []*messages.ContentByKey{{Key: a.Held()[0], ContentBytes: 1}, {Key: 99, ContentBytes: 1}},
		}
		expect("unknown", "replaced", "active", "active")
		s.status.VolumeTotals, s.status.Cluster.Pins = nil, []*messages.BackupPin{{Id: 9}, {Id: 11}}
		expect("in_backups", "active", "active")
		s.status.Cluster.Pins = s.status.Cluster.Pins[1:]
		s.start("b", second)
		expect("retired", "active", "retired")
		assert.Empty(t, s.follow("b"))
	})
}

// cancelledPoll is a site whose caller gives up during the poll. Like the edge, it still sends later changes.
type cancelledPoll struct {
	*site
	cancel context.CancelFunc
}

func (c cancelledPoll) ListKeys(context.Context, string) (*messages.ListKeysReply, error) {
	c.cancel()
	return nil, context.Canceled
}

func TestPoll_DecidesNothingIfItIsCancelled(t *testing.T) {
	for name, decide := range map[string]func(*Live, context.Context) error{
		"b lacks the new version": (*Live).ActivateAll,
		"b still holds lab":       (*Live).RetireUnused,
	} {
		text := first + line("lab", 1, "c", "*")
		s := newSite(t, text, text)
		s.follow("a")
		a, before := s.start("a", first+second), proto.CloneOf(s.status.Cluster)
		ctx, cancel := context.WithCancel(t.Context())
		a.Cluster = cancelledPoll{s, cancel}
		assert.Error(t, decide(a, ctx), name)
		assert.True(t, proto.Equal(before, s.status.Cluster), "%s: %v", name, s.status.Cluster)
	}
}

func TestActivateAll_RejectsAWrongKeyring(t *testing.T) {
	for text, want := range map[string]string{
		line("default", 1, "x"):          "different secret for key default version 1",
		line("default", 1, "x") + second: "different secret for key default version 1",
		"damaged":                        "must be a list",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, first, first)
			s.follow("a")
			s.texts["a"] = text
			err := s.nodes["a"].ActivateAll(t.Context())
			assert.Equal(t, model.CodeUnavailable, model.CodeOf(err))
			assert.ErrorContains(t, err, want)
			assert.Len(t, s.status.Cluster.Keys, 1)
		})
	}
}

func TestActivateAll_WaitsOnceForAnActivationToSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newSite(t, first, first), time.Now()
		for range 2 {
			require.NoError(t, s.nodes["a"].ActivateAll(t.Context()))
			assert.Equal(t, spreadTime, time.Since(began))
		}
	})
}

// rejectingLog is a site that rejects all changes.
type rejectingLog struct {
	*site
	code model.Code
}

func (r rejectingLog) ChangeKey(context.Context, *messages.ChangeKey) error {
	return model.Errorf(r.code, "change key", "rejected")
}

func TestChange_IsReportedIfItFails(t *testing.T) {
	s := newSite(t, first, first+second)
	s.follow("a")
	a := s.start("a", first+second)
	a.Cluster = rejectingLog{s, model.CodeNoMaster}
	assert.ErrorContains(t, a.ActivateAll(t.Context()), "rejected")
	s.follow("b")
	assert.ErrorContains(t, a.RetireUnused(t.Context()), "rejected")
	a.Cluster = rejectingLog{s, model.CodeConflict}
	assert.NoError(t, a.RetireUnused(t.Context()), "a version that is in use again merely stays")
}

func TestActive_DoesNotShareARoundThatActivatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, first, first)
		turn := s.nodes["a"].turn
		<-turn // both requests queue behind a running round
		go func() { assert.Equal(t, model.ReasonNoKey, s.active("a", "any", "unknown")) }()
		synctest.Wait()
		go func() { assert.Equal(t, "a", s.active("a", "any", "")) }()
		synctest.Wait()
		turn <- struct{}{}
		synctest.Wait()
	})
}
