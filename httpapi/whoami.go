package httpapi

import "tiercel/httpapi/api"

// whoami answers GET /whoami.
func (c *call) whoami() error {
	a := api.Identity{Authenticated: c.s.cfg.Tokens != nil, Name: c.who.Name, Role: string(c.who.Role)}
	if !c.who.Cluster() {
		a.Tenant = &c.who.Tenant
	}
	if !c.who.Expires.IsZero() {
		a.ExpiresAt = timeOf(c.who.Expires.UnixMilli())
	}
	return c.answerValue(a)
}
