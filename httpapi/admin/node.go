package admin

import (
	"cmp"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
)

// Health answers /healthz: the process is up.
func Health(c *request.Call) error {
	c.HTTP.Response.Header.Set(api.HeaderNode, c.Env.Config.NodeID)
	return c.AnswerValue(map[string]string{"status": "ok"})
}

// Ready answers /readyz: reads can be served, and with ?writes=true also writes. Unknown keys are ignored, because some
// load balancers add their own.
func Ready(c *request.Call) error {
	ok, reason := c.Env.Gateway.Ready()
	switch node := c.Env.Config.Node; {
	case c.Env.Stopping.Load():
		ok = false
		reason = "the node is stopping"
	// Without a master, a node that has a copy of the catalog still serves reads.
	case !ok && node != nil && !c.HTTP.QueryArgs().GetBool("writes"):
		ok = node.ReadsAlone()
	}
	// A node that cannot identify clients would reject them, so a load balancer must send them elsewhere.
	if check := c.Env.Config.TokensReady; ok && check != nil && check() != nil {
		ok = false
		reason = "the node cannot check the credentials of the cluster"
	}
	return answerProbe(c, "ready", ok, reason)
}

// Started answers /startedz: the node has caught up.
func Started(c *request.Call) error {
	ok, reason := c.Env.Gateway.Ready()
	if node := c.Env.Config.Node; node != nil {
		ok, reason = node.Started(c.Env.Base)
	}
	return answerProbe(c, "started", ok, reason)
}

func answerProbe(c *request.Call, state string, ok bool, reason string) error {
	if !ok {
		return model.Errorf(model.CodeUnavailable, state, "not %s: %s", state, reason)
	}
	return c.AnswerValue(map[string]bool{state: true})
}

// InitCluster answers POST /cluster/init.
func InitCluster(c *request.Call) error {
	if c.Env.Config.Node == nil {
		return request.NoRoute(c)
	}
	result, err := c.Env.Config.Node.Init(c.Context())
	if err != nil {
		return err
	}
	return c.AnswerValue(result)
}

// Whoami answers GET /whoami?can=&path=.
func Whoami(c *request.Call) (err error) {
	a := api.Identity{
		Authenticated: c.Env.Config.Tokens != nil, Name: c.Who.Name, Role: string(c.Who.Role), Grants: []api.Grant{},
		Source: string(c.Who.Source), Credential: c.Who.Credential, Subject: c.Who.Subject,
	}
	for _, g := range access.Rights(c.Who) {
		a.Grants = append(a.Grants, api.Grant{Prefix: g.Prefix, Actions: g.Actions.Names()})
	}
	if len(c.Params) > 0 {
		if a.Decision, err = explainAccess(c); err != nil {
			return err
		}
	}
	// A principal that is bound to the cluster has no tenant, which shows as null.
	if !c.Who.Cluster() {
		a.Tenant = &c.Who.Tenant
	}
	if !c.Who.Expires.IsZero() {
		a.ExpiresAt = timeOf(c.Who.Expires.UnixMilli())
	}
	return c.AnswerValue(a)
}

// explainAccess decides the actions of ?can on ?path. A path that ends with a slash stands for all files below it.
func explainAccess(c *request.Call) (*api.Decision, error) {
	path := cmp.Or(c.Params["path"], "/")
	actions, err := model.ParseActions(strings.Split(c.Params["can"], ",")...)
	if err != nil {
		return nil, err
	}
	if err := model.CheckStoredPrefix(path); err != nil {
		return nil, err
	}
	if err := c.ResolveTenant(); err != nil {
		return nil, err
	}
	// A bucket policy denies operations of S3, not actions. Typical supplies the usual operation for each action.
	r, d, err := c.Decide(access.Typical(actions), access.ScopeOf(path), path)
	if err != nil {
		return nil, err
	}
	return &api.Decision{Allowed: d.Allowed, Reason: d.Reason(&r)}, nil
}
