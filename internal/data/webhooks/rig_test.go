package webhooks

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/httpapi/api"
	"tiercel/internal/data/changes"
	"tiercel/internal/env"
	"tiercel/messages"
	"tiercel/store/kv"
)

// rig is a real catalog, the services of two nodes, and their receivers. It needs the clock of package synctest.
type rig struct {
	t     *testing.T
	nodes [2]*node

	mu       sync.Mutex
	catalog  *catalog.Catalog
	index    uint64
	acks     int
	attempts map[string][]attempt                   // by the name of the webhook
	behavior map[string]func(context.Context) error // likewise; absent: it accepts
}

type attempt struct {
	Request
	node     int
	at       time.Time
	accepted bool
}

type node struct {
	*rig
	*Service
	number int
	frozen *messages.QueryReply // not nil: it is cut off, and still takes itself for the master
}

func withRig(t *testing.T, test func(t *testing.T, r *rig)) {
	index := kv.NewIndex() // its goroutine outlives Close, and so must begin outside of synctest
	defer index.Close()
	synctest.Test(t, func(t *testing.T) { test(t, newRig(t, index)) })
}

func newRig(t *testing.T, index kv.Index) *rig {
	r := &rig{
		t: t, catalog: catalog.New(index), attempts: map[string][]attempt{},
		behavior: map[string]func(context.Context) error{},
	}
	r.must(&messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
		ClusterId: "c-1", ReplicationFactor: 1, ClusterVersion: upgrade.Newest,
		Tiers: []*messages.TierRow{{Tier: 1}, {Tier: 2}, {Tier: 3}},
	}}})
	r.elect(0)
	for i := range r.nodes {
		n := &node{rig: r, number: i}
		reader := changes.NewReader(n, env.Live{})
		n.Service = New(Config{
			Catalog: n, Feeds: reader, Sealer: unsealed{}, Log: slog.New(slog.DiscardHandler),
			Connect:      func(url, _ string) Sender { return sender{n, url[len("http://"):]} },
			BucketEvents: twoEvents,
		})
		r.nodes[i] = n
		go func() { _ = reader.Run(t.Context(), env.Live{}) }()
		go func() { _ = n.Run(t.Context(), env.Live{}) }()
	}
	time.Sleep(pollEvery / 2) // the first poll must not run concurrently with the first steps of a test
	return r
}

func twoEvents(sub *messages.Subscription, c *messages.Change) [][]byte {
	if !strings.HasSuffix(c.Row.Path, sub.Row.Rules[0].KeySuffix) {
		return nil
	}
	return [][]byte{[]byte(c.Row.Path + " 1"), []byte(c.Row.Path + " 2")}
}

func (r *rig) apply(cmd *messages.Command) (*messages.CommandResult, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	cmd.ProposedUnixMs = time.Now().UnixMilli()
	if cmd.GetChangeWebhooks().GetAck() != nil {
		r.acks++
	}
	res, err := r.catalog.Apply(r.index, cmd)
	if err != nil {
		return nil, err
	}
	return res, res.Err("apply")
}

func (r *rig) must(cmd *messages.Command) {
	r.t.Helper()
	_, err := r.apply(cmd)
	require.NoError(r.t, err)
}

func nodeName(number int) string { return string(rune('a' + number)) }

func (r *rig) elect(number int) {
	r.mu.Lock()
	term := r.catalog.Cluster().Term + 1
	r.mu.Unlock()
	r.must(&messages.Command{Kind: &messages.Command_MasterStarted{
		MasterStarted: &messages.MasterStarted{Node: nodeName(number), Term: term},
	}})
}

func (r *rig) change(m *messages.ChangeWebhooks) {
	r.must(&messages.Command{Kind: &messages.Command_ChangeWebhooks{ChangeWebhooks: m}})
}

func (r *rig) hook(name, prefix string) {
	target, err := Edit{URL: "http://" + name, Secret: NewSecret()}.
		Apply(r.t.Context(), unsealed{}, &messages.AccessRow{Tenant: "t", Name: name})
	require.NoError(r.t, err)
	target.Id = access.RowDigest(target)
	r.change(&messages.ChangeWebhooks{
		Action: &messages.ChangeWebhooks_Set{Set: &messages.SetWebhook{Target: target, Prefix: prefix}},
	})
}

func (r *rig) put(paths ...string) {
	for _, path := range paths {
		r.must(&messages.Command{Kind: &messages.Command_PutFile{
			PutFile: &messages.PutFile{File: &messages.FileAttributes{Tenant: "t", Path: path, Tier: 2}},
		}})
	}
}

// behave sets how a receiver responds. With nil it accepts.
func (r *rig) behave(name string, respond func(context.Context) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.behavior[name] = respond
}

func (r *rig) attemptsOf(name string) []attempt {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.attempts[name])
}

// received returns the paths that a receiver has accepted, and "gap" for each expired cursor.
func (r *rig) received(name string) (paths []string) {
	for _, a := range r.attemptsOf(name) {
		var event api.WebhookEvent
		switch {
		case !a.accepted:
		case json.Unmarshal(a.Body, &event) != nil:
			paths = append(paths, string(a.Body))
		case event.Type == api.WebhookCursorExpired:
			paths = append(paths, "gap")
		}
		for _, c := range event.Data.Changes {
			paths = append(paths, c.Path)
		}
	}
	return paths
}

func (r *rig) query(q *messages.Query) *messages.QueryReply {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.catalog.Query(q)
}

func (r *rig) subscriptions() *messages.QueryReply {
	return r.query(messages.NewQuery("", &messages.SubscriptionsQuery{}))
}

// subscription returns the first one.
func (r *rig) subscription() *messages.Subscription {
	return r.subscriptions().Subscriptions.Subscriptions[0]
}

func (r *rig) assertWarnings(codes ...string) {
	r.t.Helper()
	var got []string
	for _, w := range slices.Concat(r.nodes[0].Warnings(), r.nodes[1].Warnings()) {
		got = append(got, w.Code)
	}
	assert.Equal(r.t, codes, got)
}

func (n *node) freeze() {
	reply := n.subscriptions()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.frozen = reply
}

func (n *node) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case !q.GetSubscriptions().GetAsMaster():
	case n.frozen != nil:
		return n.frozen, nil
	case n.catalog.Cluster().Master != nodeName(n.number):
		return nil, model.Errorf(model.CodeNoMaster, "read", "this node is not the master")
	}
	reply := n.catalog.Query(q)
	return reply, reply.Error.Err("query")
}

// Ask answers AwaitChanges.
func (n *node) Ask(ctx context.Context, request messages.Headed) (messages.Answer, error) {
	env.Live{}.Sleep(ctx, 200*time.Millisecond)
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.catalog.ChangedFeeds(request.(*messages.AwaitChanges).Since), nil
}

func (n *node) ChangeWebhooks(_ context.Context, m *messages.ChangeWebhooks) (*messages.CommandResult, error) {
	return n.apply(&messages.Command{Kind: &messages.Command_ChangeWebhooks{ChangeWebhooks: m}})
}

type sender struct {
	node *node
	name string
}

func (s sender) Send(ctx context.Context, req Request) (err error) {
	r := s.node.rig
	r.mu.Lock()
	respond := r.behavior[s.name]
	at := len(r.attempts[s.name])
	r.attempts[s.name] = append(r.attempts[s.name], attempt{Request: req, node: s.node.number, at: time.Now()})
	r.mu.Unlock()
	if respond != nil {
		err = respond(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.attempts[s.name][at].accepted = err == nil
	return err
}

func (sender) Close() {}

type unsealed struct{}

func (unsealed) Seal(_ context.Context, _ string, plain []byte) ([]byte, error) { return plain, nil }
func (unsealed) Open(_ string, sealed []byte) ([]byte, error)                   { return sealed, nil }
