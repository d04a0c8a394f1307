package feeds

import (
	"crypto/rand"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/internal/data/webhooks"
	"tiercel/messages"
)

// What the routes of webhooks need: rights on the cluster, although each concerns one tenant.
var (
	// A URL can reach the nodes' own network, and a webhook takes changes out of the cluster.
	NeedSetWebhook = ofTenant(request.NeedExport)
	NeedWebhooks   = ofTenant(request.NeedManage)
)

func ofTenant(need request.Need) request.Need {
	need.Tenant = true
	return need
}

// webhookState is the tenant's targets and subscriptions.
type webhookState struct {
	table         *access.Table
	subscriptions []*messages.Subscription
}

func readWebhooks(c *request.Call) (state webhookState, err error) {
	if c.Env.Config.Access == nil {
		return state, request.NoRoute(c)
	}
	page, err := messages.AskAll(c.Context(), c.Env.Gateway, "", &messages.SubscriptionsQuery{Tenant: c.Tenant()})
	if err != nil {
		return state, err
	}
	state.subscriptions = page.Subscriptions
	state.table, err = c.Env.Config.Access.Refresh(c.Context())
	return state, err
}

// ListWebhooks answers GET /webhooks.
func ListWebhooks(c *request.Call) error {
	state, err := readWebhooks(c)
	if err != nil {
		return err
	}
	out := api.Webhooks{Tenant: c.Tenant(), Webhooks: []api.Webhook{}}
	for _, row := range state.table.Rows(messages.AccessKind_ACCESS_WEBHOOK) {
		if row.Tenant == c.Tenant() {
			out.Webhooks = append(out.Webhooks, state.describe(row, c.Start))
		}
	}
	return c.AnswerValue(out)
}

func (s webhookState) describe(target *messages.AccessRow, now time.Time) api.Webhook {
	shown := api.Webhook{
		Name: target.Name, URL: target.GetWebhook().Url, CAPEM: target.GetWebhook().CaPem,
		CreatedAt: timeOrZero(target.CreatedUnixMs), Subscriptions: []api.WebhookSubscription{},
	}
	for _, sub := range s.subscriptions {
		if row := sub.Row; row.Target == target.Name {
			shown.Subscriptions = append(shown.Subscriptions, api.WebhookSubscription{
				Prefix: row.Prefix, Bucket: row.Bucket, Cursor: feed.FormatCursor(row.Position),
				LagChanges: sub.LagChanges, LagSeconds: webhooks.Lag(sub, now).Round(time.Millisecond).Seconds(),
				Error: row.Error, FailingSince: timeOrZero(row.FailingSinceUnixMs), GapAt: timeOrZero(row.GapUnixMs),
			})
		}
	}
	return shown
}

func timeOrZero(unixMs int64) time.Time {
	if unixMs == 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMs).UTC()
}

// SetWebhook answers PUT /webhooks with the webhook, and with its secret if the request has generated one.
func SetWebhook(c *request.Call) error {
	f := c.ReadObject("name", "url", "prefix", "ca_pem", "secret", "rotate_secret")
	// The secret and the URL must stay out of the audit log. The catalog records the other changes.
	c.OmitAuditBody()
	c.AuditTenant = c.Tenant()
	name := f.Text("name")
	prefix := f.Text("prefix")
	edit := webhooks.Edit{URL: f.Text("url"), Secret: f.Text("secret")}
	if f.Has("ca_pem") {
		edit.CA = new(f.Text("ca_pem"))
	}
	generate := f.Flag("rotate_secret")
	f.Require(!generate || edit.Secret == "", `pass either "secret" or "rotate_secret"`)
	f.Check(feed.CheckWebhookName(name))
	if f.Err != nil {
		return f.Err
	}
	c.AuditDetail = "webhook " + name
	state, err := readWebhooks(c)
	if err != nil {
		return err
	}
	old := state.table.Row(messages.AccessKind_ACCESS_WEBHOOK, c.Tenant(), name)
	if old == nil {
		generate = edit.Secret == ""
		old = &messages.AccessRow{Tenant: c.Tenant(), Name: name, CreatedUnixMs: c.Start.UnixMilli()}
		if old.Id, err = access.NewID(rand.Reader); err != nil {
			return err
		}
	}
	if generate {
		edit.Secret = webhooks.NewSecret()
	}
	set := &messages.SetWebhook{Prefix: prefix}
	if !f.Has("prefix") {
		set.Prefix = state.ownPrefix(name)
	} else if prefix != "" && prefix[0] == '/' {
		set.Prefix = model.AsDirectory(prefix)
	}
	if set.Target, err = edit.Apply(c.Context(), c.Env.Config.Access, old); err != nil {
		return err
	}
	change := &messages.ChangeWebhooks{Action: &messages.ChangeWebhooks_Set{Set: set}}
	if _, err := c.Env.Gateway.ChangeWebhooks(c.Context(), change); err != nil {
		return err
	}
	// The change is committed, so the caller must get the secret even if the subscriptions cannot be read.
	if after, err := readWebhooks(c); err == nil {
		state = after
	}
	shown := state.describe(set.Target, c.Start)
	if generate {
		shown.Secret = edit.Secret
	}
	return c.AnswerValue(shown)
}

// ownPrefix returns the prefix of a target's own subscription, or "".
func (s webhookState) ownPrefix(name string) string {
	for _, sub := range s.subscriptions {
		if sub.Row.Target == name && sub.Row.Bucket == "" {
			return sub.Row.Prefix
		}
	}
	return ""
}

// RemoveWebhook answers DELETE /webhooks?name= with 204.
func RemoveWebhook(c *request.Call) error {
	c.AuditTenant = c.Tenant()
	remove := &messages.RemoveWebhook{Tenant: c.Tenant(), Name: c.Params["name"]}
	_, err := c.Env.Gateway.ChangeWebhooks(c.Context(), &messages.ChangeWebhooks{
		Action: &messages.ChangeWebhooks_Remove{Remove: remove},
	})
	return c.AnswerEmpty(err)
}
